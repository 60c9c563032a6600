/**
 * A process to be killed: commits numbered batches to the store in its first argument for as long as it lives, and prints the
 * number of each once it is durable. Each batch writes its number to every key of two tables, clears a slot and writes it again,
 * and notes the number. The second argument is the engine of the second table.
 */
import { computeKeyHash, keyHashToSlot, slotToFirstKeyHash } from '../../../src/base/slots.js';
import type { EngineKind } from '../../../src/engine/types.js';
import { commit, writeOf } from './disk-writes.js';
import { openStoresFor } from './stores.js';

const KEYS = 1500;
const directory = process.argv[2]!;
const store = await openStoresFor(directory, 'lmdb');
store.openTable('a');
store.openTable('b', process.argv[3] as EngineKind);
const slot = keyHashToSlot(computeKeyHash(Buffer.from('{s}')));
const range = { fromKeyHash: slotToFirstKeyHash(slot), toKeyHash: slotToFirstKeyHash(slot + 1) };
for (let batch = Number(store.note('batch') ?? 0) + 1; ; batch++) {
  const writes = Array.from({ length: KEYS }, (_, i) => writeOf(`key ${i}`, `${batch}`.repeat(20), batch));
  // Each batch uses a different key, so an earlier batch's key would remain without the clear.
  const tagged = writeOf(`{s}${batch}`, `${batch}`.repeat(20), batch);
  await commit(store, {
    cleared: new Map([['b', [range]]]),
    tables: new Map([
      ['a', writes],
      ['b', [...writes.filter(({ keyHash }) => keyHashToSlot(keyHash) !== slot), tagged]],
    ]),
    notes: new Map([['batch', Buffer.from(String(batch))]]),
    // Pretends that the batch is large, so that every engine writes redo.
    throttle: { writeCount: 100 * KEYS, dueShare: () => 1 },
  });
  process.stdout.write(`${batch}\n`);
}
