/**
 * The binary encoding of changes to the stored hints, for the journal. After a restart they are replayed, oldest first.
 *
 * Changes are idempotent, and a removal never removes anything newer, so a checkpoint may already include changes that are
 * replayed.
 */
import { buffer, type Codec, listOf, record, text, variants, varint } from '../../base/encoding/codec.js';
import { mutationBatch } from '../quorum/codec.js';
import type { HintChange, HintStore } from './types.js';

export const hintChange: Codec<HintChange> = variants('kind', {
  add: [1, { target: text, batch: mutationBatch }],
  remove: [2, { target: text, names: listOf(record({ bucketId: varint, version: varint, key: buffer })) }],
  drop: [3, { target: text }],
});

/** Applies a change that was read from the journal. */
export function applyHintChange(store: HintStore, change: HintChange): void {
  if (change.kind === 'add') store.add(change.target, change.batch);
  else if (change.kind === 'remove') store.remove(change.target, change.names);
  else store.dropTarget(change.target);
}
