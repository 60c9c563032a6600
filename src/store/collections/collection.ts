/**
 * A hash, list, set, sorted set or stream as one command sees it. The commands of a type use it through a class that knows what the records
 * of that type mean (`hash.ts`, `member-set.ts`):
 *
 *   const set = openCollection(keyspace, key, 'set')   the present one, or a new one
 *   const members = set.section(1)                     its records of one kind, in order
 *   if (members.put(name, value)) set.count++          each change is made at once
 *   set.save()                                         last: writes the head, so that the key gets a new version
 *
 * Invariant: a command that has changed records saves the collection, also when it is empty: then its key is removed, unless it is a
 * stream. The groups of a stream change without its head (`stream-group.ts`).
 */

import { SPREAD } from '../../base/key-places.js';
import { endOfPrefix, type KeyRange } from '../../base/key-range.js';
import { LIMITS } from '../../base/limits.js';
import { concatBytes, countSharedBytes } from '../../base/short-bytes.js';
import type { EngineRecord, OrderVisitor } from '../../engine/types.js';
import type { KeySpace } from '../command.js';
import type { JoinedStrings } from '../pieces/joined-strings.js';
import type { ErrorReply } from '../reply.js';
import { findCountedRange } from './element-count.js';
import { type CollectionId, collectionPrefix, ownerKey, sectionPrefix } from './element-keys.js';
import { NAME_TOO_LONG, NO_COLLECTIONS, WRONG_TYPE } from './refusal.js';
import { type CollectionHead, type CollectionType, headIn, storedHead } from './stored-value.js';

/** The records of all collections of a bucket, by key (`element-keys.ts`). */
export interface Elements {
  readonly joined: JoinedStrings;
  /** Does the present command pay for what it reads, as a script does? */
  readonly isMetered: boolean;
  newId(slot: number): CollectionId;
  read(key: Buffer): EngineRecord | undefined;
  has(key: Buffer): boolean;
  write(key: Buffer, value: Buffer, expiresAtMs: number): void;
  /** False: there was none. */
  erase(key: Buffer): boolean;
  /**
   * Removes the keys from `from` to before `to`, of which there are `count`. Many are removed later, in slices: the caller must not look at that
   * range or write to it again.
   */
  discardRange(slot: number, from: Buffer, to: Buffer, count: number): void;
  /** Removes all elements of the collection with this stored metadata. Many are removed later, in slices. */
  leave(slot: number, stored: Buffer): void;
  /** The ranges of a collection that `discardRange` has not emptied yet, in the order of their beginnings. */
  discardedRanges(slot: number, id: CollectionId): KeyRange[];
  /** Has an element with this expiry expired? Elements are there until they are erased. */
  isExpiredAt(expiresAtMs: number): boolean;
  /** Runs work that writes many new elements. It has the same result as without a batch, and is faster. */
  batch<Result>(work: () => Result): Result;
  /** Number of keys before this one. */
  rankOf(key: Buffer): number;
  keyAt(slot: number, rank: number): Buffer | undefined;
  walkKeys(
    slot: number,
    from: Buffer,
    to: Buffer | undefined,
    isReverse: boolean,
    visitor: OrderVisitor,
  ): void;
}

/** What a type may put in front of a member, so that names are in its order. */
const ORDER_BYTES = 16;
/** From this level on a command that removes most of a collection rebuilds it from the elements that stay. */
const REBUILD_LEVEL = 2;
/** Up to this many elements are always removed one by one, which leaves no garbage. */
const FEW_REMOVALS = 256;
/** Sorting fewer new elements than this gains nothing. */
const MIN_BATCH = 64;
const NO_DETAILS = Buffer.alloc(0);
const NOTHING = Buffer.alloc(0);

function isTooLong(name: Buffer): boolean {
  return name.length > LIMITS.maxKeyBytes + ORDER_BYTES;
}

/** Refuses members or fields that are too long, before a command has changed anything. */
export function refusalOfNames(members: readonly Buffer[]): ErrorReply | undefined {
  return members.some(({ length }) => length > LIMITS.maxKeyBytes) ? NAME_TOO_LONG.reply : undefined;
}

/** Undefined: there is no such key. Throws `Refusal` when it has a value of another type. */
export function findCollection(
  keyspace: KeySpace,
  key: Buffer,
  type: CollectionType,
): Collection | undefined {
  const record = keyspace.find(key);
  if (record === undefined) return undefined;
  const head = headIn(record.value);
  if (head?.type !== type) throw WRONG_TYPE;
  return new Collection(keyspace, key, head, record.expiresAtMs);
}

/** The present collection under a key, or a new one. */
export function openCollection(keyspace: KeySpace, key: Buffer, type: CollectionType): Collection {
  return findCollection(keyspace, key, type) ?? newCollection(keyspace, key, type);
}

/** A new collection in place of whatever the key has. */
export function replaceCollection(keyspace: KeySpace, key: Buffer, type: CollectionType): Collection {
  keyspace.remove(key);
  return newCollection(keyspace, key, type);
}

function newCollection(keyspace: KeySpace, key: Buffer, type: CollectionType): Collection {
  const id = elementsIn(keyspace).newId((keyspace.places ?? SPREAD).slotOf(key));
  const head = { type, id, count: 0, details: NO_DETAILS };
  return new Collection(keyspace, key, head, keyspace.defaultExpiryMs());
}

function elementsIn(keyspace: KeySpace): Elements {
  const elements = keyspace.openElements?.();
  if (elements === undefined) throw NO_COLLECTIONS;
  return elements;
}

export class Collection implements CollectionHead {
  readonly type: CollectionType;
  id: CollectionId;
  /** As clients count the elements. */
  count: number;
  details: Buffer;
  expiresAtMs: number;
  readonly elements: Elements;
  readonly slot: number;
  readonly #keyspace: KeySpace;
  readonly #key: Buffer;

  constructor(
    keyspace: KeySpace,
    key: Buffer,
    { type, id, count, details }: CollectionHead,
    expiresAtMs: number,
  ) {
    this.elements = elementsIn(keyspace);
    this.slot = (keyspace.places ?? SPREAD).slotOf(key);
    this.#keyspace = keyspace;
    this.#key = key;
    this.type = type;
    this.id = id;
    this.count = count;
    this.details = details;
    this.expiresAtMs = expiresAtMs;
  }

  /** The records of one kind; `number`: 1 to 254. */
  section(number: number): Section {
    return new Section(this.elements, this.slot, sectionPrefix(this.slot, this.id, number));
  }

  /** Notes to which key the elements belong, because some of them expire by themselves. */
  noteOwner(): void {
    const name = ownerKey(this.slot, this.id);
    if (!this.elements.has(name)) this.elements.write(name, this.#key, 0);
  }

  /** Returns the number of stored elements, which `count` equals unless elements were lost (`recount.ts`). */
  countElements(): number {
    const prefix = collectionPrefix(this.slot, this.id);
    const { from, to } = findCountedRange(this);
    return (
      this.elements.rankOf(Buffer.concat([prefix, to])) - this.elements.rankOf(Buffer.concat([prefix, from]))
    );
  }

  /** Runs work that adds up to `count` elements. */
  addMany(count: number, work: () => void): void {
    if (count < MIN_BATCH) work();
    else this.elements.batch(work);
  }

  /** Returns whether `clear` and adding the elements that stay is cheaper than removing `removedCount` elements one by one. */
  shouldRebuild(removedCount: number, level: number): boolean {
    if (level < REBUILD_LEVEL || removedCount <= FEW_REMOVALS || removedCount * 2 <= this.count) return false;
    // Ranks are unreliable in a collection that has lost elements.
    return this.count === this.countElements();
  }

  /**
   * Removes all elements in constant time by taking a new id, so sections must be opened again. The key keeps its expiry, and
   * watchers see only the write of `save`.
   */
  clear(): void {
    this.elements.leave(this.slot, storedHead(this));
    this.id = this.elements.newId(this.slot);
    this.count = 0;
  }

  /** To be called once, after all changes. */
  save(): void {
    // The count was too low, and a negative one cannot be stored.
    if (this.count < 0) this.count = this.countElements();
    if (this.count === 0 && this.type !== 'stream') this.#keyspace.remove(this.#key);
    else this.#keyspace.putStored(this.#key, storedHead(this), this.expiresAtMs);
  }
}

/** One kind of records of a collection, in the order of the bytes of their names. */
export class Section {
  readonly #elements: Elements;
  readonly #slot: number;
  readonly #prefix: Buffer;

  constructor(elements: Elements, slot: number, prefix: Buffer) {
    this.#elements = elements;
    this.#slot = slot;
    this.#prefix = prefix;
  }

  /** The first key behind the section. Every prefix has one, because it begins with a slot. */
  get #end(): Buffer {
    return endOfPrefix(this.#prefix)!;
  }

  #keyOf(name: Buffer): Buffer {
    return name.length === 0 ? this.#prefix : concatBytes(this.#prefix, name);
  }

  /** The records whose names begin with this, named without it. */
  part(beginning: Buffer): Section {
    return new Section(this.#elements, this.#slot, this.#keyOf(beginning));
  }

  /** Also of an element that has expired. */
  get(name: Buffer): EngineRecord | undefined {
    return isTooLong(name) ? undefined : this.#elements.read(this.#keyOf(name));
  }

  has(name: Buffer): boolean {
    return !isTooLong(name) && this.#elements.has(this.#keyOf(name));
  }

  /** Names have a greatest length, which `validate` of the command must check (`refusalOfNames`). */
  put(name: Buffer, value: Buffer = NOTHING, expiresAtMs = 0): void {
    if (isTooLong(name)) throw NAME_TOO_LONG;
    this.#elements.write(this.#keyOf(name), value, expiresAtMs);
  }

  /** False: there was none. */
  remove(name: Buffer): boolean {
    return !isTooLong(name) && this.#elements.erase(this.#keyOf(name));
  }

  /** Removes the records from `from` to before `to`, or all, in a time that does not grow with their number. These names must not be used again. */
  discard(from: Buffer = NOTHING, to?: Buffer): void {
    const [start, end] = [this.#keyOf(from), to === undefined ? this.#end : this.#keyOf(to)];
    this.#elements.discardRange(
      this.#slot,
      start,
      end,
      this.#elements.rankOf(end) - this.#elements.rankOf(start),
    );
  }

  /** Number of records. */
  get size(): number {
    return this.#elements.rankOf(this.#end) - this.#elements.rankOf(this.#prefix);
  }

  /** Number of names before this one, which need not be there. */
  rankOf(name: Buffer): number {
    return this.#elements.rankOf(this.#keyOf(name)) - this.#elements.rankOf(this.#prefix);
  }

  /** Returns the name that has this number of others between `from` and itself, or undefined when there are fewer names. */
  nameAt(rank: number, from: Buffer = NOTHING): Buffer | undefined {
    const key = this.#elements.keyAt(this.#slot, this.#elements.rankOf(this.#keyOf(from)) + rank);
    return key !== undefined && countSharedBytes(key, this.#prefix) === this.#prefix.length
      ? this.#nameIn(key)
      : undefined;
  }

  #nameIn(key: Buffer): Buffer {
    return key.subarray(this.#prefix.length);
  }

  /**
   * Visits names from `from` on to before `to`, or to the end; `isReverse`: the last one first. The visitor returns false to stop, and must not
   * change the collection.
   */
  walk(
    visitor: (name: Buffer) => boolean,
    { from = NOTHING, to, isReverse = false }: WalkOptions = {},
  ): void {
    const end = to === undefined ? this.#end : this.#keyOf(to);
    this.#elements.walkKeys(this.#slot, this.#keyOf(from), end, isReverse, (key) =>
      visitor(this.#nameIn(key)),
    );
  }

  /** Up to `limit` names. */
  names(limit = Number.POSITIVE_INFINITY, options: WalkOptions = {}): Buffer[] {
    const names: Buffer[] = [];
    if (limit > 0) this.walk((name) => names.push(name) < limit, options);
    return names;
  }
}

export interface WalkOptions {
  readonly from?: Buffer;
  readonly to?: Buffer | undefined;
  readonly isReverse?: boolean;
}
