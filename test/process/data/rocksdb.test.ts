/** Buckets of the engine rocksdb on real nodes that are killed: nothing acknowledged is lost, and nothing is applied twice. */
import { expect, test } from 'vitest';
import { portOf, QuoinProcess, withFleet } from '../../support/processes/fleet.js';
import { connectRealClient, type RealClient } from '../../support/processes/real-clients.js';
import { RecordedLoad } from '../../support/recorded-load.js';

const SECTIONS = {
  storage: { checkpointInterval: '200ms' },
  buckets: [
    { name: 'default', replication: 'raft', engine: 'rocksdb' },
    { name: 'tree', replication: 'raft', engine: 'lmdb' },
    { name: 'quorum', replication: 'quorum' },
  ],
};
const EVERYBODY = ['n1', 'n2', 'n3'];

test('under load, and beside buckets of other engines, with everybody killed at once', async () => {
  await withFleet({ hasElections: true, sections: SECTIONS }, async (fleet) => {
    const url = `redis://${fleet.node('n1').resp}`;
    for (const replication of ['raft', 'quorum']) {
      const words = ['bucket', 'create', `lsm-${replication}`, '--replication', replication];
      const created = new QuoinProcess([...words, '--engine', 'rocksdb', '--url', url]);
      expect({ ...(await created.end()), said: created.stderr }).toEqual({ code: 0, signal: null, said: '' });
    }
    const numbers = Array.from({ length: 300 }, (_, i) => i);
    const names = ['tree', 'quorum', 'lsm-raft', 'lsm-quorum'];
    const inEach = async (work: (client: RealClient, name: string) => Promise<void>): Promise<void> => {
      const client = await connectRealClient('ioredis', portOf(fleet.node('n2').resp));
      for (const name of names) {
        await expect.poll(() => client.call('SELECT', name)).toBe('OK');
        await work(client, name);
      }
      client.close();
    };
    const load = await RecordedLoad.start(fleet, 'rocksdb');
    await load.untilWritesFlow();
    await inEach(async (client, name) => {
      await Promise.all(numbers.map((i) => client.call('SET', `key${i}`, `${name} ${i}`)));
      await client.call('DEL', 'key7');
    });
    await fleet.kill(...EVERYBODY);
    for (const id of EVERYBODY) fleet.startNode(id);
    await fleet.untilReady();
    await load.untilWritesFlow();
    await load.stop();
    await load.check();
    await inEach(async (client, name) => {
      const found = await Promise.all(numbers.map((i) => client.call('GET', `key${i}`)));
      expect(found).toEqual(numbers.map((i) => (i === 7 ? null : `${name} ${i}`)));
      // An eventual bucket is counted on single replicas, which may have missed the last writes before the kill.
      await expect.poll(() => client.call('DBSIZE')).toBe(299);
    });
  });
});
