/**
 * An application that blocks its event loop beside embedded nodes changes no leadership. The election timeout outlasts the delays of
 * a busy machine, and the disturbance outlasts the timeout.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';
import { afterEach, describe, expect, onTestFinished, test } from 'vitest';
import { cleanUp, connect, end, run, TIMEOUT_MS } from '../../support/processes/applications.js';
import {
  ELECTION_TIMEOUT_MS,
  Fleet,
  SLOW_ELECTIONS,
  waitForPreferredLeaders,
} from '../../support/processes/fleet.js';

/** Followers whose heartbeats were late wait for up to two election timeouts. */
const DISTURBANCE_MS = 2 * ELECTION_TIMEOUT_MS + 1000;

afterEach(cleanUp);

describe('an application that blocks its event loop', () => {
  /** Starts a cluster, then blocks its loop whenever it is told to, and says when. It stays blocked until `releasePath` exists. */
  const writeApplication = (options: readonly object[], releasePath: string): string => `
    import { existsSync } from 'node:fs';
    import { startNode } from 'quoin';
    const nodes = await Promise.all(${JSON.stringify(options)}.map((one) => startNode(one)));
    console.log(JSON.stringify({ http: nodes.map((node) => node.addresses.http) }));
    process.stdin.on('data', async (word) => {
      if (String(word).trim() !== 'block') return Promise.all(nodes.map((node) => node.close())).then(() => process.stdin.destroy());
      const until = Date.now() + ${DISTURBANCE_MS};
      process.stdout.write('blocked\\n');
      let turns = 0;
      while (Date.now() < until || !existsSync(${JSON.stringify(releasePath)})) {
        Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 100);
        turns++;
      }
      await nodes[0].bucket().set('after', String(turns));
      process.stdout.write('unblocked\\n');
    });`;

  interface Status {
    readonly groups: readonly {
      readonly id: number;
      readonly leader: string | null;
      readonly members: readonly string[];
      readonly local: { readonly term: number; readonly role: string } | null;
    }[];
  }

  interface Leadership extends Status {
    readonly http: string;
    readonly elections: number;
  }

  /** Leader and term of every group as every node sees them, and how many elections each has won. */
  async function leadership(nodes: readonly string[]): Promise<Leadership[]> {
    return Promise.all(
      nodes.map(async (http) => {
        const cluster = (await (await fetch(`http://${http}/v1/cluster`)).json()) as Status;
        const { counters } = (await (await fetch(`http://${http}/v1/nodes`)).json()) as {
          readonly counters: { readonly elections: number };
        };
        const groups = cluster.groups.map(({ id, leader, members, local }) => ({
          id,
          leader,
          members,
          local: local && { term: local.term, role: local.role },
        }));
        return { http, groups, elections: counters.elections };
      }),
    );
  }

  test('causes no leader change, and its nodes keep serving other clients', async () => {
    const fleet = await Fleet.prepare({ cluster: SLOW_ELECTIONS });
    onTestFinished(() => fleet.stop());
    const options = fleet.nodes.map(({ configuration: { node, listen, cluster } }) => ({
      node,
      listen,
      cluster,
    }));
    const releasePath = join(fleet.directory, 'release');
    const application = await run(writeApplication(options, releasePath));
    const line = await application.line((text) => text.startsWith('{'), TIMEOUT_MS);
    const { http } = JSON.parse(line) as { readonly http: readonly string[] };
    await waitForPreferredLeaders(fleet.nodes);
    const before = await leadership(http);

    let unblocked = false;
    application.onLine((text) => {
      if (text === 'unblocked') unblocked = true;
    });
    application.write('block\n');
    await application.line((text) => text === 'blocked', TIMEOUT_MS);
    const client = connect({ nodes: http.map((address) => `http://${address}`) });
    for (let count = 0; !unblocked; count++) {
      const bucket = client.bucket();
      await bucket.set(`meanwhile:${count}`, String(count));
      expect(await bucket.getText(`meanwhile:${count}`)).toBe(String(count));
      await delay(300);
      if (count === 10) writeFileSync(releasePath, '');
    }
    expect(await leadership(http)).toEqual(before);
    expect(Number(await client.bucket().getText('after'))).toBeGreaterThan(0);
    client.close();

    application.write('stop\n');
    expect(await end(application)).toBe(0);
  });
});
