/**
 * Compares the count of each collection with its elements, in the last checkpoint of a stopped node. The store must be undamaged.
 *
 * Only slots that a group held completely at the checkpoint are compared. Memory grows with the collections of one slot.
 */
import { toElementsBucketId } from '../base/key-mapping.js';
import type { KeyRange } from '../base/key-range.js';
import { keyHashToSlot } from '../base/slots.js';
import { formatTableName } from '../engine/disk/table-names.js';
import { MemoryEngine } from '../engine/memory/memory-engine.js';
import type { ClosedStore, ClosedStoreRecord } from '../engine/repair/closed-store.js';
import { formatKey } from '../engine/repair/damage.js';
import { getCollectionId, SECTION_AT } from '../keyspace/element-keys.js';
import type { BucketDescription } from '../keyspace/types.js';
import { decodeGroupNote } from '../replication/group-note.js';
import { toGroupId } from '../replication/log/log-protocol.js';
import { JOURNAL_LOG } from '../replication/quorum/journal.js';
import { createStateMachine } from '../store/machine/state-machine.js';
import { ELEMENTS, findCountedRange, isCounted } from '../types/collections/element-count.js';
import { InlineRecords } from '../types/collections/inline-records.js';
import {
  decodeMetadata,
  type InlineMetadata,
  type StoredCollectionType,
} from '../types/collections/stored-value.js';
import { ORDER } from '../types/sorted-set.js';

interface Counted {
  readonly key: Buffer;
  readonly type: StoredCollectionType;
  readonly count: number;
  foundCount: number;
  /** Number of members found in the ordered index of a sorted set. */
  orderedCount: number;
}

interface HeldBucket {
  readonly bucket: BucketDescription;
  readonly slots: Set<number>;
}

/** Returns the linearizable buckets with the slots that were complete, by restoring the state machines without their records. */
function findHeldBuckets(store: ClosedStore): Iterable<HeldBucket> {
  const held = new Map<number, HeldBucket>();
  const open = (): MemoryEngine => new MemoryEngine();
  const engines = { has: () => false, open, drop: () => {}, openStage: open };
  for (const [name, bytes] of store.notes) {
    const logNumber = Number(/^group\/(\d+)$/.exec(name)?.[1]);
    // Group 0 holds the cluster map, and the journal belongs to eventual buckets.
    if (Number.isNaN(logNumber) || toGroupId(logNumber) === 0 || logNumber === JOURNAL_LOG) continue;
    const { metadata, stateMissing } = decodeGroupNote(logNumber, bytes);
    if (stateMissing || metadata.length === 0) continue;
    const machine = createStateMachine({ group: toGroupId(logNumber), logNumber, slots: [], engines });
    machine.restoreMetadata(metadata);
    const slots = machine.slotTable.ownedHere().filter((slot) => !machine.missingSlots.has(slot));
    for (const bucket of machine.buckets.values()) {
      const entry = held.get(bucket.id) ?? { bucket, slots: new Set() };
      for (const slot of slots) entry.slots.add(slot);
      held.set(bucket.id, entry);
    }
  }
  return held.values();
}

/** Returns a function that yields the records of one slot. It must be called with ascending slots. */
function readBySlot(
  records: Iterator<ClosedStoreRecord>,
): (slot: number) => Generator<ClosedStoreRecord, void> {
  let next = records.next();
  return function* (slot) {
    for (; next.done !== true && keyHashToSlot(next.value.keyHash) <= slot; next = records.next())
      if (keyHashToSlot(next.value.keyHash) === slot) yield next.value;
  };
}

function describeMiscount({ type, count, foundCount, orderedCount }: Counted): string | undefined {
  if (count !== foundCount) return `counts ${count} elements and has ${foundCount}`;
  return type === 'zset' && orderedCount !== count
    ? `has ${count} members, and ${orderedCount} in its order`
    : undefined;
}

function countInline(key: Buffer, { type, count, records }: InlineMetadata): Counted {
  const inline = new InlineRecords(type, records);
  return {
    key,
    type,
    count,
    foundCount: inline.countSection(ELEMENTS),
    orderedCount: inline.countSection(ORDER),
  };
}

function* report(bucket: BucketDescription, counted: Counted): Generator<string, void> {
  const problem = describeMiscount(counted);
  if (problem !== undefined)
    yield `bucket ${bucket.name}: the ${counted.type} of key ${formatKey(counted.key)} ${problem}`;
}

function* compareBucket(store: ClosedStore, { bucket, slots }: HeldBucket): Generator<string, void> {
  const tables = [formatTableName(bucket), formatTableName({ id: toElementsBucketId(bucket.id) })] as const;
  if (tables.some((table) => store.hasMissingRecords(table))) return;
  const readKeys = readBySlot(store.records(tables[0]));
  const readElements = readBySlot(store.records(tables[1]));
  for (const slot of [...slots].sort((left, right) => left - right)) {
    const collections = new Map<string, Counted & { readonly range: KeyRange }>();
    for (const { key, value } of readKeys(slot)) {
      const metadata = decodeMetadata(value);
      if (metadata === undefined) continue;
      if (metadata.id === undefined) {
        yield* report(bucket, countInline(key, metadata));
        continue;
      }
      const { type, id, count } = metadata;
      const range = findCountedRange(metadata);
      collections.set(id.toString('latin1'), {
        key: Buffer.from(key),
        type,
        count,
        range,
        foundCount: 0,
        orderedCount: 0,
      });
    }
    if (collections.size === 0) continue;
    for (const { key } of readElements(slot)) {
      const counted = collections.get(getCollectionId(key).toString('latin1'));
      if (counted === undefined) continue;
      if (isCounted(counted.range, key)) counted.foundCount++;
      else if (key[SECTION_AT] === ORDER) counted.orderedCount++;
    }
    for (const counted of collections.values()) yield* report(bucket, counted);
  }
}

/** Returns one text for each collection that disagrees with its elements. */
export function findMiscounts(store: ClosedStore): string[] {
  if (!store.isConsistent) return [];
  return [...findHeldBuckets(store)].flatMap((held) => [...compareBucket(store, held)]);
}
