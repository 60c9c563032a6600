/** A store with collections that have lost elements: `quoin verify` names them, and scrubbing corrects them. */
import { readFileSync, writeFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { stringify } from 'yaml';
import { waitFor } from '../../../bench/support/wait.js';
import { encodeMetadata } from '../../../src/types/collections/stored-value.js';
import { quoin } from '../../cli/memory-io.js';
import { portOf, TIMEOUT_MS, withFleet } from '../../support/processes/fleet.js';
import { RespClient } from '../../support/resp-client.js';

const BUCKETS = [
  { name: 'default', replication: 'raft', engine: 'lmdb', keys: 'together' },
  { name: 'in-memory', replication: 'primary', engine: 'memory', acks: 0, keys: 'spread' },
  { name: 'rocks', replication: 'raft', engine: 'rocksdb', keys: 'spread' },
];
const ID = Buffer.alloc(10, 1);
/** A list whose metadata counts three elements, and the only element that it has. */
const LIST = encodeMetadata({ type: 'list', id: ID, count: 3, details: Buffer.alloc(0) });
const ELEMENT = Buffer.concat([ID, Buffer.of(1), Buffer.alloc(8, 1)]);

test('verify reports collections that have lost elements, and scrubbing corrects them', async () => {
  await withFleet(
    { nodes: 1, sections: { buckets: BUCKETS, storage: { checkpointInterval: '200ms' } } },
    async (fleet) => {
      const node = fleet.node('n1');
      let client = await RespClient.open(portOf(node.resp));
      const stopAndVerify = async (): Promise<[number, string[]]> => {
        // Verify reads the last checkpoint. One that has this key has all earlier writes.
        const marker = `marker ${fleet.process('n1').pid}`;
        await client.call('SELECT', 'default');
        await client.call('SET', 'marker', marker);
        client.close();
        const file = `${node.dataDirectory}/store/data.mdb`;
        await waitFor('a checkpoint', TIMEOUT_MS, () => readFileSync(file).includes(marker) || undefined);
        fleet.process('n1').signal('SIGTERM');
        await fleet.process('n1').end();
        const { code, out } = await quoin(['verify', node.dataDirectory]);
        return [code, out.replaceAll(node.dataDirectory, '').trimEnd().split('\n').sort()];
      };
      for (const { name } of BUCKETS) {
        await client.call('SELECT', name);
        await client.call('ZADD', 'inline', 1, 'a', 2, 'b');
        await client.call('ZADD', 'sound', 1, 'a', 2, 'too long to be inline'.repeat(30));
        await Promise.all(
          Array.from({ length: 5 }, () => client.call('XADD', 'stream', 'MAXLEN', 2, '*', 'f', 'v')),
        );
        await client.call('QUOIN.PLACE', 'wrong', ELEMENT, 'left', 0);
        await client.call('QUOIN.PLACE', 'wrong', '', LIST, 0);
      }
      expect(await stopAndVerify()).toEqual([
        1,
        BUCKETS.map(
          ({ name }) => `/store: bucket ${name}: the list of key "wrong" counts 3 elements and has 1`,
        ),
      ]);

      writeFileSync(
        node.configurationPath,
        stringify({ ...node.configuration, storage: { checkpointInterval: '200ms', scrubInterval: '1s' } }),
      );
      fleet.startNode('n1');
      await fleet.untilReady();
      client = await RespClient.open(portOf(node.resp));
      for (const { name } of BUCKETS) {
        await client.call('SELECT', name);
        await waitFor(
          `the correction in ${name}`,
          TIMEOUT_MS,
          async () => (await client.call('LLEN', 'wrong')) === 1 || undefined,
        );
        expect([await client.call('ZCARD', 'sound'), await client.call('QUOIN.RECOUNT', 'wrong')]).toEqual([
          2, 0,
        ]);
      }
      expect(await stopAndVerify()).toEqual([0, [': no damage found']]);
      expect(fleet.output().match(/disagreed with its elements/g)).toHaveLength(BUCKETS.length);
    },
  );
});
