/**
 * A hash, list, set, sorted set or stream as one command sees it. The commands of a type use it through a class that knows what
 * the records of that type mean (`types/hash.ts`, `member-set.ts`):
 *
 *   const set = openOrCreateCollection(keyspace, key, 'set')   the existing one, or a new one
 *   const members = set.section(1)                     its records of one kind, in order
 *   if (members.put(name, value)) set.count++          the command sees each change at once
 *   set.save()                                         last: writes the metadata, so that the key gets a new version
 *
 * A collection begins inline (`inline-records.ts`), and *spills* into one record per element when it outgrows that form or a field
 * gets an expiry. As in Redis, it does not go back when it shrinks, so a size near the limit costs nothing. Streams are never
 * inline.
 *
 * Invariant: a command that has changed records saves the collection, also when it is empty: then its key is removed, unless it is
 * a stream. The consumer groups of a stream change without a write of its metadata (`stream-group.ts`).
 */

import { concatBytes } from '../../base/encoding/short-bytes.js';
import { SPREAD } from '../../base/key-mapping.js';
import { rebuildsCollections, storesInline } from '../../base/legacy/entry-rules.js';
import { getLevel } from '../../base/levels.js';
import { LIMITS } from '../../base/limits.js';
import { formatWholeKey } from '../../engine/repair/damage.js';
import { type CollectionId, collectionPrefix, ownerKey, sectionPrefix } from '../../keyspace/element-keys.js';
import type { Elements } from '../../keyspace/elements.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { CommandRejection, NAME_TOO_LONG, NO_COLLECTIONS, WRONG_TYPE } from './command-rejection.js';
import { ELEMENTS, findCountedRange } from './element-count.js';
import { InlineRecords } from './inline-records.js';
import { Section } from './section.js';
import {
  type AnyMetadata,
  decodeMetadata,
  encodeInline,
  encodeMetadata,
  type StoredCollectionType,
} from './stored-value.js';

/** Up to this many elements are always removed one by one, which leaves no garbage. */
const FEW_REMOVALS = 256;
/** Sorting fewer new elements than this gains nothing. */
const MIN_BATCH = 64;
const NO_DETAILS = Buffer.alloc(0);
const NO_RECORDS = Buffer.alloc(0);

/** Returns whether adding the elements that stay to a new collection is cheaper than removing the others one by one. */
export function isRebuildCheaper(removedCount: number, count: number): boolean {
  return removedCount > FEW_REMOVALS && removedCount * 2 > count;
}

/** Rejects members or fields that are too long, before a command has changed anything. */
export function checkNameLengths(members: readonly Buffer[]): ErrorReply | undefined {
  return members.some(({ length }) => length > LIMITS.maxKeyBytes) ? NAME_TOO_LONG.reply : undefined;
}

/** Returns undefined if the key does not exist. Throws `CommandRejection` if it holds a value of another type. */
export function findCollection(
  keyspace: KeySpace,
  key: Buffer,
  type: StoredCollectionType,
): Collection | undefined {
  const record = keyspace.find(key);
  if (record === undefined) return undefined;
  const metadata = decodeMetadata(record.value);
  if (metadata?.type !== type) throw WRONG_TYPE;
  return new Collection(keyspace, key, metadata, record.expiresAtMs);
}

/** Returns the existing collection under a key, or a new one. */
export function openOrCreateCollection(
  keyspace: KeySpace,
  key: Buffer,
  type: StoredCollectionType,
): Collection {
  return findCollection(keyspace, key, type) ?? newCollection(keyspace, key, type);
}

/** Removes whatever the key holds and returns a new collection. */
export function replaceCollection(keyspace: KeySpace, key: Buffer, type: StoredCollectionType): Collection {
  keyspace.remove(key);
  return newCollection(keyspace, key, type);
}

function newCollection(keyspace: KeySpace, key: Buffer, type: StoredCollectionType): Collection {
  return new Collection(keyspace, key, createMetadata(keyspace, key, type), keyspace.defaultExpiryMs());
}

function createMetadata(keyspace: KeySpace, key: Buffer, type: StoredCollectionType): AnyMetadata {
  if (type !== 'stream' && storesInline(getLevel(keyspace))) return { type, count: 0, records: NO_RECORDS };
  const id = requireElements(keyspace).newId((keyspace.keyMapping ?? SPREAD).computeSlot(key));
  return { type, id, count: 0, details: NO_DETAILS };
}

function requireElements(keyspace: KeySpace): Elements {
  const elements = keyspace.openElements?.();
  if (elements === undefined) throw NO_COLLECTIONS;
  return elements;
}

export class Collection {
  readonly type: StoredCollectionType;
  /** The id in the keys of the element records. It is undefined while the elements are inline. */
  id: CollectionId | undefined;
  inline: InlineRecords | undefined;
  /** The number of elements, as clients see it. */
  count: number;
  /** Type-specific metadata. An inline collection has none. */
  details: Buffer;
  expiresAtMs: number;
  readonly elements: Elements;
  readonly slot: number;
  readonly #keyspace: KeySpace;
  readonly #key: Buffer;

  constructor(keyspace: KeySpace, key: Buffer, metadata: AnyMetadata, expiresAtMs: number) {
    this.elements = requireElements(keyspace);
    this.slot = (keyspace.keyMapping ?? SPREAD).computeSlot(key);
    this.#keyspace = keyspace;
    this.#key = key;
    this.type = metadata.type;
    this.count = metadata.count;
    this.details = metadata.id === undefined ? NO_DETAILS : metadata.details;
    this.expiresAtMs = expiresAtMs;
    this.#useElements(metadata);
  }

  #useElements(metadata: AnyMetadata): void {
    this.id = metadata.id;
    this.inline = metadata.id === undefined ? new InlineRecords(metadata.type, metadata.records) : undefined;
  }

  /** The level of the current command. */
  get level(): number {
    return getLevel(this.#keyspace);
  }

  /** Returns a section: the records of one kind. `number` is from 1 to 254. */
  section(number: number): Section {
    return new Section(this, number);
  }

  /** Turns inline elements into records of their own, unless they already are. Returns the id that names them. */
  spill(): CollectionId {
    if (this.id !== undefined) return this.id;
    const id = this.elements.newId(this.slot);
    for (const { section, name, value } of this.inline!.list())
      this.elements.write(concatBytes(sectionPrefix(this.slot, id, section), name), value, 0);
    this.id = id;
    this.inline = undefined;
    return id;
  }

  /** Writes the owner record, which leads from elements that expire on their own back to the collection's key. */
  noteOwner(): void {
    const name = ownerKey(this.slot, this.spill());
    if (!this.elements.has(name)) this.elements.write(name, this.#key, 0);
  }

  /** Returns the number of stored elements, which `count` equals unless elements were lost (`recount.ts`). */
  countElements(): number {
    if (this.id === undefined) return this.inline!.countSection(ELEMENTS);
    const prefix = collectionPrefix(this.slot, this.id);
    const { from, to } = findCountedRange(this);
    return (
      this.elements.findRank(Buffer.concat([prefix, to])) -
      this.elements.findRank(Buffer.concat([prefix, from]))
    );
  }

  /**
   * Rejects a read by order or rank if damage has destroyed elements, because it would pass the rest off as the whole collection.
   * Writes go on: a node that replays its log must repeat those that it has acknowledged.
   */
  requireComplete(section: number): void {
    const { elements, slot, id } = this;
    if (id === undefined || !elements.hasLoss(slot) || !elements.isLocalRead) return;
    const findStart = (number: number): number => elements.findRank(sectionPrefix(slot, id, number));
    // Each section of a sorted set has one record for each member.
    const foundCount =
      this.type === 'zset' ? findStart(section + 1) - findStart(section) : this.countElements();
    if (foundCount >= this.count) return;
    throw new CommandRejection(
      ErrorReply.of(
        'VALUE_DAMAGED',
        `a part of key ${formatWholeKey(this.#key)} is damaged on every replica; delete the key, or keep the rest with QUOIN.RECOUNT`,
      ),
    );
  }

  /** Runs work that adds up to `count` elements. */
  addMany(count: number, work: () => void): void {
    if (count < MIN_BATCH) work();
    else this.elements.batch(work);
  }

  /** Returns whether a command that removes this many elements should call `clear`, and add those that stay. */
  shouldRebuild(removedCount: number, level: number): boolean {
    if (!rebuildsCollections(level) || !isRebuildCheaper(removedCount, this.count)) return false;
    // Ranks are unreliable in a collection that has lost elements.
    return this.count === this.countElements();
  }

  /**
   * Removes all elements in constant time by starting a new collection. The key keeps its expiry, and watchers see only the
   * write of `save`.
   */
  clear(): void {
    this.elements.removeElements(this.slot, this.#encode());
    this.#useElements(createMetadata(this.#keyspace, this.#key, this.type));
    this.count = 0;
  }

  /** To be called once, after all changes. */
  save(): void {
    // The count was too low, and a negative one cannot be stored.
    if (this.count < 0) this.count = this.countElements();
    if (this.count === 0 && this.type !== 'stream') this.#keyspace.remove(this.#key);
    else this.#keyspace.putStored(this.#key, this.#encode(), this.expiresAtMs);
  }

  #encode(): Buffer {
    const { type, id, count, details } = this;
    return id === undefined
      ? encodeInline(type, count, this.inline!.bytes)
      : encodeMetadata({ type, id, count, details });
  }
}
