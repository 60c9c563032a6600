import { expect, onTestFinished, test, vi } from 'vitest';
import { getKeyMapping, toElementsBucketId } from '../../src/base/key-mapping.js';
import { KEY_HASH_END } from '../../src/base/slots.js';
import { StoredTable } from '../../src/engine/disk/stored-table.js';
import { ENGINES, isSideEngine } from '../../src/engine/engines.js';
import { effort } from '../support/effort.js';
import { seededRandom } from '../support/seeded-random.js';
import { testEngine } from './support/conformance.js';
import { hosted, simulatedStores, storesOnFiles } from './support/hosted-engine.js';

for (const [engine, replication] of [
  ...ENGINES.map((engine) => [engine, 'raft'] as const),
  ['memory', 'quorum'] as const,
]) {
  const bucket = { id: 3, name: 'bucket', engine, replication, hasArbitraryKeyHashes: true };
  testEngine(
    `a hosted ${engine} engine of a ${replication} bucket over the simulated store`,
    async () => hosted(bucket, simulatedStores()),
    effort(50, 15),
  );
  testEngine(
    `a hosted ${engine} engine of a ${replication} bucket over real files`,
    async () => hosted(bucket, storesOnFiles()),
    effort(isSideEngine(engine) ? 5 : 10, 3),
  );
}

const ELEMENTS = { id: toElementsBucketId(3), name: 'bucket', engine: 'lmdb', replication: 'raft' } as const;

function locateElement(number: number): [keyHash: number, key: Buffer] {
  const key = Buffer.from(`\0\0collection ${number}`);
  return [getKeyMapping(ELEMENTS).computeKeyHash(key), key];
}

test('a new element without a value comes and goes without a look-up on the disk', async () => {
  const harness = hosted(ELEMENTS, storesOnFiles());
  harness.engine().put(...locateElement(0), Buffer.alloc(0), 1, 0);
  await harness.restart();
  const engine = harness.engine();
  const summary = vi.spyOn(StoredTable.prototype, 'summary');
  onTestFinished(() => summary.mockRestore());
  engine.put(...locateElement(1), Buffer.alloc(0), 2, 2 ** 53 - 1);
  expect(engine.get(...locateElement(1))).toEqual({
    value: Buffer.alloc(0),
    version: 2,
    expiresAtMs: 2 ** 53 - 1,
  });
  expect(engine.remove(...locateElement(1))).toBe(true);
  expect(summary).not.toHaveBeenCalled();
  await harness.close();
});

test('each element is counted once and stays removed, whichever layer has its last record', async () => {
  const harness = hosted(ELEMENTS, simulatedStores());
  const random = seededRandom(1);
  const pick = (count: number): number => Math.floor(random() * count);
  const present = new Set<number>();
  for (let version = 1; version <= 1500; version++) {
    const [engine, number] = [harness.engine(), pick(12)];
    if (pick(2) === 0) expect(engine.remove(...locateElement(number))).toBe(present.delete(number));
    else {
      engine.put(...locateElement(number), Buffer.alloc(pick(4) === 0 ? 1 : 0), version, 0);
      present.add(number);
    }
    expect(engine.keyCount()).toBe(present.size);
    expect(engine.digestOfRange(0, KEY_HASH_END)).toEqual({
      count: present.size,
      digest: engine.digestOfSlot(0),
    });
    if (version % 100 === 0) await harness.restart();
    else if (version % 20 === 5) harness.beginCheckpoint();
    else if (version % 20 === 15) await harness.endCheckpoint();
  }
  await harness.close();
});
