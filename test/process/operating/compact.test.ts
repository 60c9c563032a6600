/** `quoin compact` on real nodes. `test/recovery/compaction.full.test.ts` has the crashes and the errors of each step. */

import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { LAST_RELEASE, unpackRelease } from '../../../bench/support/releases.js';
import { getKeyMapping, toElementsBucketId } from '../../../src/base/key-mapping.js';
import { EngineHost } from '../../../src/engine/engine-host.js';
import { RealClock } from '../../../src/env/real/clock.js';
import { collectionPrefix, newCollectionId, removalMarkerKey } from '../../../src/keyspace/element-keys.js';
import { expectFailure, quoin } from '../../cli/memory-io.js';
import { openLmdb } from '../../engine/support/lmdb.js';
import { Fleet, fetchMetric, portOf } from '../../support/processes/fleet.js';
import { connectRealClient } from '../../support/processes/real-clients.js';
import { requireTools } from '../../support/tools.js';

requireTools('tar');

const VALUE = 'x'.repeat(500_000);

test('compact shrinks the file of a running and of a stopped node, and 0.9 opens the result', async () => {
  const fleet = await Fleet.prepare({ nodes: 1, cluster: { raiseLevelAfter: 'never' } });
  onTestFinished(() => fleet.stop());
  const { http, resp, dataDirectory } = fleet.node('n1');
  const released = unpackRelease(LAST_RELEASE, join(fleet.directory, 'released'));
  const compact = (...words: string[]) =>
    quoin(['compact', ...words, '--url', `http://${http}`, '--timeout', '2m']);
  const start = async (options = {}) => {
    fleet.startNode('n1', options);
    await fleet.untilReady();
    const client = await connectRealClient('ioredis', portOf(resp));
    onTestFinished(() => client.close());
    return client;
  };

  let client = await start(released);
  for (const key of 'abcdef') await client.call('SET', key, VALUE);
  client.close();
  await fleet.kill('n1');

  client = await start();
  expectFailure(await compact('n9'), 2, 'USAGE');
  expectFailure(await quoin(['compact', '--dir', dataDirectory]), 1, 'DIRECTORY_IN_USE');
  expectFailure(await quoin(['compact', '--dir', fleet.directory]), 1, 'FOREIGN_DIRECTORY');
  expect(await client.call('DBSIZE')).toBe(6);
  expect((await compact('n1')).out).toMatch(/^n1: compacted from /);
  await client.call('DEL', 'a', 'b', 'c', 'd');
  const [{ beforeBytes, afterBytes }] = JSON.parse((await compact('--json')).out).nodes;
  expect(beforeBytes - afterBytes).toBeGreaterThan(3 * VALUE.length);
  expect(await fetchMetric(http, 'quoin_store_file_bytes')).toBeLessThan(4 * VALUE.length);
  expect(await fetchMetric(http, 'quoin_store_reclaimable_bytes')).toBeLessThan(VALUE.length);
  await client.call('SET', 'e', 'new');
  client.close();
  await fleet.kill('n1');

  expect(await quoin(['compact', '--dir', dataDirectory])).toMatchObject({ code: 0 });
  expect(await quoin(['verify', dataDirectory])).toMatchObject({ code: 0 });
  client = await start(released);
  expect(await client.call('MGET', 'a', 'e', 'f')).toEqual([null, 'new', VALUE]);
});

/** A node would delete the elements before a test can stop it, so the marker that DEL leaves is written here. */
async function writeRemovalMarker(directory: string): Promise<void> {
  const engines = new EngineHost({
    openDiskStore: () => openLmdb(join(directory, 'store')),
    clock: new RealClock(),
  });
  const bucket = { id: toElementsBucketId(0), name: 'elements', engine: 'lmdb' } as const;
  const key = removalMarkerKey(collectionPrefix(0, newCollectionId(1, 0, 0)));
  engines.open(bucket).put(getKeyMapping(bucket).computeKeyHash(key), key, Buffer.alloc(0), 1, 1);
  await new Promise((resolve) => engines.checkpoint(new Map(), resolve));
  await engines.close();
}

test('compact frees a just-deleted hash on a running node, and says to rerun on a stopped one', async () => {
  const fleet = await Fleet.start({ nodes: 1 });
  onTestFinished(() => fleet.stop());
  const { http, resp, dataDirectory } = fleet.node('n1');
  const compact = async () =>
    JSON.parse((await quoin(['compact', '--json', '--url', `http://${http}`, '--timeout', '2m'])).out)
      .nodes[0];
  const client = await connectRealClient('ioredis', portOf(resp));
  onTestFinished(() => client.close());
  const fields = Array.from({ length: 30_000 }, (_, number) => [`field-${number}`, 'v'.repeat(100)]).flat();
  await client.call('HSET', 'large', ...fields);
  const filled = await compact();
  await client.call('DEL', 'large');
  const emptied = await compact();
  expect(emptied.hasPendingDeletions).toBe(false);
  expect(emptied.afterBytes).toBeLessThan(filled.afterBytes / 4);
  await client.call('HSET', 'kept', ...fields.slice(0, 2000));
  await compact();
  client.close();
  await fleet.kill('n1');

  expect((await quoin(['compact', '--dir', dataDirectory])).out).toMatch(/compacted from [^;]+$/);
  expect(await quoin(['verify', dataDirectory])).toMatchObject({ code: 0 });
  await writeRemovalMarker(dataDirectory);
  expect((await quoin(['compact', '--dir', dataDirectory])).out).toContain('compact again');
});
