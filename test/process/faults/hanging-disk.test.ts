/** A node whose syncs hang is still alive and connected, so another node must take over leadership until the disk works again. */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { Fleet, portOf, TIMEOUT_MS } from '../../support/processes/fleet.js';
import { connectRealClient, type RealClient } from '../../support/processes/real-clients.js';

const HOLD_SYNCS = fileURLToPath(new URL('../../support/processes/hold-syncs.cjs', import.meta.url));
const KEY = 'key';

function holdFileOf(fleet: Fleet, id: string): string {
  return join(fleet.directory, `hold-${id}`);
}

async function startFleet(): Promise<Fleet> {
  const fleet = await Fleet.prepare({
    // A leader hands over after four of these timeouts, and a node that stalls for 1.5 of them closes its connections.
    cluster: { electionTimeout: '2s' },
    sections: {
      storage: { syncStrategy: 'background' },
      buckets: [
        { name: 'default', replication: 'raft', engine: 'lmdb', keys: 'together' },
        { name: 'eventual', replication: 'quorum', engine: 'memory', n: 3, r: 2, w: 2 },
      ],
    },
  });
  for (const { id } of fleet.nodes)
    fleet.startNode(id, {
      wrapper: ['env', `NODE_OPTIONS=--require=${HOLD_SYNCS}`, `HOLD_SYNCS=${holdFileOf(fleet, id)}`],
    });
  return fleet;
}

/** Writes until it is acknowledged; an attempt may end without a known outcome, but it ends. */
async function write(client: RealClient, value: string): Promise<void> {
  await waitFor('the write to be acknowledged', TIMEOUT_MS, async () => {
    try {
      return (await client.call('SET', KEY, value)) === 'OK' ? true : undefined;
    } catch (error) {
      expect(String(error)).toMatch(/UNKNOWN|TRYAGAIN|CLUSTERDOWN/);
      return undefined;
    }
  });
}

test('while the disk of a leader hangs, every node serves reads and writes of its keys', async () => {
  const fleet = await startFleet();
  try {
    await fleet.untilReady();
    await fleet.untilPreferredLeaders();
    const group = await fleet.findGroup(KEY);
    const hung = await fleet.leaderOf(group, 'n1');
    const clients = await Promise.all(
      fleet.nodes.map(({ resp }) => connectRealClient('ioredis', portOf(resp))),
    );
    for (const client of clients) await write(client, 'before');
    writeFileSync(holdFileOf(fleet, hung), '');
    // An eventual bucket needs two of the three replicas, whichever node coordinates.
    for (const client of clients) {
      await client.call('SELECT', 'eventual');
      expect(await client.call('SET', KEY, 'eventual')).toBe('OK');
      expect(String(await client.call('GET', KEY))).toBe('eventual');
      await client.call('SELECT', 'default');
    }
    for (const [index, client] of clients.entries()) {
      await write(client, `during ${index}`);
      expect(String(await client.call('GET', KEY))).toBe(`during ${index}`);
    }
    // The disk still hangs, so the acknowledged writes are on the other two nodes.
    for (const { id } of fleet.nodes) await fleet.leaderOf(group, id, (leader) => leader !== hung);
    rmSync(holdFileOf(fleet, hung));
    for (const client of clients) await write(client, 'after');
    await fleet.untilReady();
    for (const client of clients) client.close();
  } catch (error) {
    process.stderr.write(`the nodes' output:\n${fleet.output()}\n`);
    throw error;
  } finally {
    await fleet.stop();
  }
});
