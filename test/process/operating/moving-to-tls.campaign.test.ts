/**
 * A running cluster moves to TLS one node after the other, under load.
 * It varies `peers.test.ts` and `client-ports.full.test.ts` of `test/security`.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { type Client, connect } from '../../../src/client/index.js';
import { TestAuthority } from '../../support/certificates.js';
import { TIMEOUT_MS, withFleet } from '../../support/processes/fleet.js';

test('a running cluster moves to TLS node by node, without client errors', async () => {
  await withFleet({ hasElections: true }, async (fleet) => {
    const authority = new TestAuthority();
    const restart = async (id: string, isOptional: boolean): Promise<void> => {
      const { cert, key, ca } = authority.node(id);
      const tls = JSON.stringify({ cert, key, ca, optional: isOptional });
      fleet.process(id).signal('SIGTERM');
      await fleet.process(id).end();
      fleet.startNode(id, { words: ['--set', `security.tls=${tls}`] });
    };
    const untilConnected = async (client: Client, ask: () => Promise<unknown>): Promise<void> => {
      await waitFor('all nodes to reach each other', TIMEOUT_MS, async () => {
        const { nodes = [], ready } = (await ask()) as { nodes?: { connected: boolean }[]; ready?: boolean };
        return ready === true && nodes.every(({ connected }) => connected) ? true : undefined;
      });
      await client.bucket().set('step', 'done');
    };
    const plainly = (id: string) => async () =>
      await (await fetch(`http://${fleet.node(id).http}/v1/cluster`)).json();
    const writing = async (client: Client, isOver: () => boolean): Promise<void> => {
      for (let number = 0; !isOver(); number++) {
        await client.bucket().set(`key:${number % 100}`, `${number}`);
        await delay(20);
      }
    };
    const plain = connect({ nodes: fleet.nodes.map(({ http }) => `http://${http}`), timeoutMs: 60_000 });
    const tls = { ca: authority.certificate };
    const secure = connect({
      ...{ nodes: fleet.nodes.map(({ http }) => `https://${http}`), tls, timeoutMs: 60_000 },
    });
    let isOver = false;
    const load = [writing(plain, () => isOver)];
    try {
      await restart('n1', true);
      await untilConnected(plain, plainly('n1'));
      // Halfway: one node accepts both TLS and plain connections, and the others have no TLS yet.
      await secure.bucket().set('greeting', 'hello');
      await restart('n2', true);
      await untilConnected(plain, plainly('n2'));
      await restart('n3', true);
      await untilConnected(plain, plainly('n3'));
      isOver = true;
      await Promise.all(load);
      isOver = false;
      load.push(writing(secure, () => isOver));
      await restart('n1', false);
      await untilConnected(secure, plainly('n2'));
      expect(String(await secure.bucket().get('greeting'))).toBe('hello');
      const rejection = await waitFor('n1 to listen', TIMEOUT_MS, () =>
        fetch(`http://${fleet.node('n1').http}/healthz`),
      );
      expect([rejection.status, await rejection.text()]).toEqual([400, expect.stringContaining('needs TLS')]);
    } finally {
      isOver = true;
      await Promise.all(load).finally(() => {
        plain.close();
        secure.close();
        authority.remove();
      });
    }
  });
});
