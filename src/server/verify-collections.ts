/**
 * Compares the count of each collection with its elements, in the last checkpoint of a stopped node. The store must be undamaged.
 *
 * Only slots that a group held completely at the checkpoint are compared. Memory grows with the collections of one slot.
 */
import { elementsIdOf } from '../base/key-places.js';
import type { KeyRange } from '../base/key-range.js';
import { slotOfToken } from '../base/slots.js';
import type { ClosedStore, StoredRecord } from '../engine/closed-store.js';
import { shownKey } from '../engine/damage.js';
import { MemoryEngine } from '../engine/memory/memory-engine.js';
import { tableOfBucket } from '../engine/table-names.js';
import { decodeGroupNote } from '../replication/group-note.js';
import { groupOfLog } from '../replication/log/log-protocol.js';
import { JOURNAL_LOG } from '../replication/quorum/journal.js';
import { ELEMENTS, findCountedRange, isCounted } from '../store/collections/element-count.js';
import { collectionOf, SECTION_AT } from '../store/collections/element-keys.js';
import { InlineRecords } from '../store/collections/inline-records.js';
import { ORDER } from '../store/collections/sorted-set.js';
import { type CollectionType, headIn, type InlineHead } from '../store/collections/stored-value.js';
import { createStateMachine } from '../store/state-machine.js';
import type { BucketDescription } from '../store/types.js';

interface Counted {
  readonly key: Buffer;
  readonly type: CollectionType;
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
    if (Number.isNaN(logNumber) || groupOfLog(logNumber) === 0 || logNumber === JOURNAL_LOG) continue;
    const { head, stateMissing } = decodeGroupNote(logNumber, bytes);
    if (stateMissing || head.length === 0) continue;
    const machine = createStateMachine({ group: groupOfLog(logNumber), logNumber, slots: [], engines });
    machine.restoreHead(head);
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
function readBySlot(records: Iterator<StoredRecord>): (slot: number) => Generator<StoredRecord, void> {
  let next = records.next();
  return function* (slot) {
    for (; next.done !== true && slotOfToken(next.value.token) <= slot; next = records.next())
      if (slotOfToken(next.value.token) === slot) yield next.value;
  };
}

function describeMiscount({ type, count, foundCount, orderedCount }: Counted): string | undefined {
  if (count !== foundCount) return `counts ${count} elements and has ${foundCount}`;
  return type === 'zset' && orderedCount !== count
    ? `has ${count} members, and ${orderedCount} in its order`
    : undefined;
}

function countInline(key: Buffer, { type, count, records }: InlineHead): Counted {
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
    yield `bucket ${bucket.name}: the ${counted.type} of key ${shownKey(counted.key)} ${problem}`;
}

function* compareBucket(store: ClosedStore, { bucket, slots }: HeldBucket): Generator<string, void> {
  const tables = [tableOfBucket(bucket), tableOfBucket({ id: elementsIdOf(bucket.id) })] as const;
  if (tables.some((table) => store.lacksRecords(table))) return;
  const readKeys = readBySlot(store.records(tables[0]));
  const readElements = readBySlot(store.records(tables[1]));
  for (const slot of [...slots].sort((left, right) => left - right)) {
    const collections = new Map<string, Counted & { readonly range: KeyRange }>();
    for (const { key, value } of readKeys(slot)) {
      const head = headIn(value);
      if (head === undefined) continue;
      if (head.id === undefined) {
        yield* report(bucket, countInline(key, head));
        continue;
      }
      const { type, id, count } = head;
      const range = findCountedRange(head);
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
      const counted = collections.get(collectionOf(key).toString('latin1'));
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
