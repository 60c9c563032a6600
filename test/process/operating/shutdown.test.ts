/** SHUTDOWN, typed by a client: the node ends cleanly, what it has acknowledged is kept, and the others go on. */
import { existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { type Fleet, portOf, TIMEOUT_MS, withFleet } from '../../support/processes/fleet.js';
import { connectRealClient, type RealClient } from '../../support/processes/real-clients.js';

const BUCKETS = [
  { name: 'default', replication: 'raft', engine: 'lmdb', keys: 'spread' },
  { name: 'sessions', replication: 'quorum', engine: 'memory', hintedHandoff: false, antiEntropy: false },
];
const WRITES = 200;

async function connect(fleet: Fleet, id: string, bucket = 'default'): Promise<RealClient> {
  const client = await connectRealClient('ioredis', portOf(fleet.node(id).resp));
  await client.call('SELECT', bucket);
  return client;
}

describe('SHUTDOWN', () => {
  test('ends a node cleanly, loses nothing that was acknowledged, and stops nobody else', async () => {
    await withFleet({ hasElections: true, sections: { buckets: BUCKETS } }, async (fleet) => {
      const leader = await fleet.leaderOf(1, 'n1');
      const [linearizable, eventual] = [
        await connect(fleet, leader),
        await connect(fleet, leader, 'sessions'),
      ];
      // Writes are acknowledged by one in-memory copy, so those that the other replicas lack must reach the disk before the node
      // exits.
      await eventual.call('CLIENT', 'QUORUM', 'w', '1');
      const writes: Promise<unknown>[] = [];
      for (let i = 0; i < WRITES; i++)
        for (const client of [linearizable, eventual]) writes.push(client.call('SET', `k${i}`, `v${i}`));
      expect(new Set(await Promise.all(writes))).toEqual(new Set(['OK']));
      await expect(linearizable.call('SHUTDOWN', 'LATER')).rejects.toThrow('syntax error');
      await expect(linearizable.call('SHUTDOWN', 'ABORT')).rejects.toThrow('No shutdown in progress');
      expect(await linearizable.call('PING')).toBe('PONG');
      // As in Redis there is no reply: the connection closes.
      await expect(linearizable.call('SHUTDOWN', 'NOSAVE')).rejects.toThrow();
      expect(await fleet.process(leader).end()).toEqual({ code: 0, signal: null });
      expect(existsSync(join(fleet.node(leader).dataDirectory, 'LOCK'))).toBe(false);
      for (const client of [linearizable, eventual]) client.close();

      const other = fleet.running()[0]!.id;
      for (const bucket of ['default', 'sessions']) {
        const client = await connect(fleet, other, bucket);
        expect(
          await waitFor(`writes to ${bucket}`, TIMEOUT_MS, async () =>
            (await client.call('SET', 'while-away', '1').catch(() => undefined)) === 'OK' ? 'OK' : undefined,
          ),
        ).toBe('OK');
        client.close();
      }

      fleet.startNode(leader);
      await fleet.untilReady();
      for (const bucket of ['default', 'sessions']) {
        const client = await connect(fleet, leader, bucket);
        if (bucket === 'sessions') await client.call('CLIENT', 'QUORUM', 'r', '1');
        const values = await Promise.all(
          Array.from({ length: WRITES }, (_, i) => client.call('GET', `k${i}`)),
        );
        expect(values).toEqual(Array.from({ length: WRITES }, (_, i) => `v${i}`));
        client.close();
      }
    });
  });

  test('ends its connection with the process: the directory can be removed, and the node started again', async () => {
    const bucket = { name: 'large', replication: 'raft', engine: 'rocksdb' };
    await withFleet({ nodes: 1, sections: { buckets: [...BUCKETS, bucket] } }, async (fleet) => {
      const client = await connect(fleet, 'n1', bucket.name);
      await Promise.all(Array.from({ length: WRITES }, (_, i) => client.call('SET', `k${i}`, `v${i}`)));
      const { dataDirectory } = fleet.node('n1');
      await expect(client.call('SHUTDOWN', 'NOSAVE')).rejects.toThrow();
      const isLocked = existsSync(join(dataDirectory, 'LOCK'));
      rmSync(dataDirectory, { recursive: true });
      expect(isLocked).toBe(false);
      expect(await fleet.process('n1').end()).toEqual({ code: 0, signal: null });
      fleet.startNode('n1');
      await fleet.untilReady();
      client.close();
    });
  });
});
