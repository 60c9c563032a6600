/**
 * The buckets that one group's log has opened, on one node: their descriptions, the keys in the group's slots, and the
 * `RetentionEnforcer` of each bucket with retention limits. The engines are shared with the node's other groups, each with slots of
 * its own.
 *
 * Invariants:
 * - every described bucket is open, and every open one is described, except for those with the elements of collections. These open
 *   with their first record on the node;
 * - all groups of a node that have a bucket have its elements open, or none has. A slot that migrates between them brings along
 *   the records that the other group wrote, and these must be cleared, counted and copied with the slot;
 * - keys that a snapshot brings before the log has opened their bucket are kept separately, and commands cannot see them.
 */

import {
  getKeyMapping,
  isElementsBucket,
  type KeyMapping,
  SPREAD,
  toElementsBucketId,
  toOwnerBucketId,
} from '../../base/key-mapping.js';
import { FIRST_LEVEL } from '../../base/levels.js';
import { keyHashToSlot, slotToFirstKeyHash } from '../../base/slots.js';
import type { ExecutionContext, GroupControl } from '../../commands/definition.js';
import type { Engine } from '../../engine/types.js';
import type { BucketDescription, LogEngineProvider, MovedRecord } from '../../keyspace/types.js';
import { isBounded, RetentionEnforcer } from '../expiry/retention.js';
import type { ChangeFeed } from '../feed/change-feed.js';
import type { RecordCopies } from '../machine/record-copies.js';
import type { Scripts } from '../scripts/scripts.js';
import type { RemovalNotes } from '../slots/removed-versions.js';
import type { SlotSet } from '../slots/slot-ranges.js';
import { BucketKeySpace, type ElementKeySpace, type KeySpaceParts } from './bucket-key-space.js';
import { ElementSpace } from './element-space.js';
import type { WriteRollback } from './write-rollback.js';

/** The execution context for a bucket's commands. One object is reused and reset for each command. */
export interface CommandContext extends ExecutionContext {
  nowMs: number;
  seed: number;
  level: number;
}

export interface OpenBucket {
  readonly keyspace: BucketKeySpace;
  readonly context: CommandContext;
}

export interface OpenBucketsHost {
  readonly group: number;
  readonly logNumber?: number | undefined;
  readonly slots: SlotSet;
  readonly engines: Pick<LogEngineProvider, 'open' | 'has'>;
  readonly control: GroupControl;
  readonly scripts: Scripts;
  /** Returns whether a snapshot of this slot already reflects the entry that is being applied. */
  readonly isReflected: (slot: number) => boolean;
  /** Returns true only if the group has all slots, and `isReflected` is false for each. */
  readonly isEverySlotCurrent?: () => boolean;
  readonly removed: RemovalNotes;
  readonly copies: RecordCopies;
  readonly feed: ChangeFeed;
  readonly rollback?: WriteRollback;
  readonly isTrial?: boolean;
  /** The slots that the node's engines hold for this group. */
  heldSlots(): readonly number[];
}

/** The groups of each node, by the engines that they share. */
const GROUPS_BY_ENGINES = new WeakMap<OpenBucketsHost['engines'], Set<OpenBuckets>>();

export class OpenBuckets {
  readonly #host: OpenBucketsHost;
  readonly #open = new Map<number, OpenBucket>();
  readonly #descriptions = new Map<number, BucketDescription>();
  readonly #enforcers = new Map<number, RetentionEnforcer>();
  /** Buckets with keys from a snapshot that the log has not opened yet: commands cannot see them. */
  readonly #installed = new Map<number, BucketKeySpace>();
  /** The timestamp recorded for key accesses, or 0 if none has been set yet. */
  #useTimeMs = 0;

  constructor(host: OpenBucketsHost) {
    this.#host = host;
    const { engines, isTrial } = host;
    if (isTrial !== true)
      GROUPS_BY_ENGINES.set(engines, (GROUPS_BY_ENGINES.get(engines) ?? new Set()).add(this));
  }

  /** Called when the group has left this node. */
  release(): void {
    GROUPS_BY_ENGINES.get(this.#host.engines)?.delete(this);
  }

  get descriptions(): ReadonlyMap<number, BucketDescription> {
    return this.#descriptions;
  }

  get enforcers(): ReadonlyMap<number, RetentionEnforcer> {
    return this.#enforcers;
  }

  get count(): number {
    return this.#open.size;
  }

  get useTimeMs(): number {
    return this.#useTimeMs;
  }

  has(bucketId: number): boolean {
    return this.#open.has(bucketId);
  }

  get(bucketId: number): OpenBucket | undefined {
    return this.#open.get(bucketId);
  }

  /** Returns how a bucket's keys map to slots. For a bucket that is not open any mapping will do, because its commands are rejected. */
  getKeyMapping(bucketId: number): KeyMapping {
    if (isElementsBucket(bucketId)) return getKeyMapping({ id: bucketId });
    return this.#open.get(bucketId)?.keyspace.keyMapping ?? SPREAD;
  }

  /** Returns the ids of the open buckets, including the hidden buckets that hold collection elements. */
  ids(): IterableIterator<number> {
    return this.#open.keys();
  }

  /** Returns whether one of the bucket's engines has almost no capacity left for more records. */
  isFull(bucketId: number): boolean {
    return this.#isEngineFull(bucketId) || this.#isEngineFull(toElementsBucketId(bucketId));
  }

  #isEngineFull(id: number): boolean {
    return this.#open.get(id)?.keyspace.engine.access?.isFull === true;
  }

  entries(): IterableIterator<[number, OpenBucket]> {
    return this.#open.entries();
  }

  values(): IterableIterator<OpenBucket> {
    return this.#open.values();
  }

  noteUseTime(nowMs: number): void {
    this.#useTimeMs = nowMs;
    for (const { access } of this.#enforcers.values()) access.timeMs = nowMs;
  }

  createContext(keyspace: ExecutionContext['keyspace'], bucketId: number): CommandContext {
    const { control, scripts } = this.#host;
    return {
      keyspace,
      bucketId,
      control,
      scripts,
      nowMs: 0,
      seed: 0,
      level: FIRST_LEVEL,
      repliesToClient: true,
    };
  }

  /** Opens a bucket with the keys in its engine, or changes its description. */
  open(bucket: BucketDescription): void {
    this.#descriptions.set(bucket.id, bucket);
    let open = this.#open.get(bucket.id);
    if (open === undefined) {
      const keyspace = this.#newKeySpace(bucket);
      open = { keyspace, context: this.createContext(keyspace, bucket.id) };
      this.#open.set(bucket.id, open);
      this.#openStoredElements(keyspace);
    }
    open.keyspace.bucket = bucket;
    this.#updateEnforcer(bucket, open.keyspace);
  }

  /**
   * Applies this policy to the next writes, even if the bucket's policy has changed since. Used to replay earlier commands for
   * slots that arrive late.
   */
  describeFor(bucket: BucketDescription): void {
    const open = this.#open.get(bucket.id);
    if (open !== undefined) open.keyspace.bucket = bucket;
  }

  /** A new bucket is empty, except for slots that came with a snapshot taken after it was opened. */
  openFromLog(bucket: BucketDescription): void {
    const isNew = !this.#open.has(bucket.id);
    this.open(bucket);
    this.#host.feed.store(bucket);
    this.#installed.delete(bucket.id);
    this.#installed.delete(toElementsBucketId(bucket.id));
    if (isNew) this.#open.get(bucket.id)?.keyspace.clear(this.#host.isEverySlotCurrent?.());
  }

  drop(bucketId: number): boolean {
    const open = this.#open.get(bucketId);
    if (open === undefined) return false;
    // Other groups of this node share the engine, so only this group's slots are cleared.
    open.keyspace.clear();
    const { keyMapping } = open.keyspace;
    if (keyMapping.areTogether) this.#host.removed.forgetKeys(keyHashToSlot(keyMapping.firstKeyHash));
    this.#open.delete(bucketId);
    this.#open.delete(toElementsBucketId(bucketId));
    this.#descriptions.delete(bucketId);
    this.#enforcers.delete(bucketId);
    this.#host.feed.dropStored(bucketId);
    return true;
  }

  /** Prepares a bucket for keys of a snapshot or a migration. The records of `keptSlots` stay. */
  install(bucket: BucketDescription, keptSlots?: ReadonlySet<number>): void {
    if (this.#open.has(bucket.id) || this.#installed.has(bucket.id)) return;
    const keyspace = this.#newKeySpace(bucket);
    this.#installed.set(bucket.id, keyspace);
    // Discard leftovers of an earlier, interrupted snapshot.
    const slots = this.#host.heldSlots().filter((slot) => keptSlots?.has(slot) !== true);
    keyspace.discard(slots);
    this.#openStoredElements(keyspace)?.discard(slots);
  }

  /** Opens the elements of a bucket's collections if this node has any. */
  #openStoredElements(owner: BucketKeySpace): ElementKeySpace | undefined {
    const { bucket } = owner;
    if (isElementsBucket(bucket.id) || !this.#host.engines.has(toElementsBucket(bucket))) return undefined;
    return owner.openElements();
  }

  /** The key space for keys of a snapshot. */
  target(bucketId: number): BucketKeySpace | undefined {
    const found = this.#open.get(bucketId)?.keyspace ?? this.#installed.get(bucketId);
    return (
      found ??
      (isElementsBucket(bucketId) ? this.target(toOwnerBucketId(bucketId))?.openElements() : undefined)
    );
  }

  openElementSpace(owner: BucketKeySpace): ElementSpace {
    const bucket = toElementsBucket(owner.bucket);
    const elements = new ElementSpace(bucket, owner, this.#createParts(bucket));
    const isOpen = this.#open.get(owner.bucket.id)?.keyspace === owner;
    if (isOpen)
      this.#open.set(bucket.id, { keyspace: elements, context: this.createContext(elements, bucket.id) });
    else this.#installed.set(bucket.id, elements);
    if (owner.enforcer !== undefined) owner.enforcer.elements = elements;
    return elements;
  }

  /** Opens a bucket's elements in all groups of the node that have the bucket. */
  shareElements(bucketId: number): void {
    for (const group of GROUPS_BY_ENGINES.get(this.#host.engines) ?? [])
      group.target(bucketId)?.openElements();
  }

  clearKeys(): void {
    for (const { keyspace } of this.#open.values()) keyspace.clear();
  }

  /** Removes keys that the engines still hold but that are not part of the current state. */
  discardKeys(): void {
    const held = this.#host.heldSlots();
    for (const { keyspace } of this.#open.values()) keyspace.discard(held);
  }

  /** Removes the records that the node stores of these slots in a bucket, which need be neither open nor installed. */
  discardStored(bucket: BucketDescription, slots: readonly number[]): void {
    const { engines } = this.#host;
    for (const table of [bucket, toElementsBucket(bucket)]) {
      if (!engines.has(table)) continue;
      const engine = engines.open(table);
      for (const slot of slots) if (engine.keyCountInSlot(slot) > 0) engine.clearSlot(slot);
    }
  }

  /** Removes the keys of a slot, including those that wait for their bucket. */
  clearSlot(slot: number): void {
    for (const { keyspace } of this.#open.values()) keyspace.clearSlot(slot);
    for (const keyspace of this.#installed.values()) keyspace.clearSlot(slot);
  }

  /** Removes all records with key hashes in [fromKeyHash, toKeyHash). */
  clearRange(fromKeyHash: number, toKeyHash: number): void {
    for (const { keyspace } of this.#open.values()) keyspace.clearRange(fromKeyHash, toKeyHash);
    for (const keyspace of this.#installed.values()) keyspace.clearRange(fromKeyHash, toKeyHash);
  }

  /** Returns whether the command with this version changed any record. */
  haveChangedAt(version: number): boolean {
    for (const { keyspace } of this.#open.values()) if (keyspace.changedAt === version) return true;
    return false;
  }

  /**
   * Replaces all records of these slots, which have come from another group. When that group's replica on this node has left the
   * same records, little is written.
   */
  replaceSlots(contents: ReadonlyMap<number, readonly MovedRecord[]>): void {
    if (contents.size === 0) return;
    this.beginSlots([...contents.keys()]);
    for (const [slot, records] of contents)
      this.replaceRange(slotToFirstKeyHash(slot), slotToFirstKeyHash(slot + 1), records);
  }

  /** Prepares for slots from another group, whose records follow. */
  beginSlots(slots: readonly number[]): void {
    for (const { keyspace } of this.#open.values()) {
      if (keyspace.enforcer === undefined) continue;
      // The order of use is kept for each group: arriving keys count as used now.
      for (const slot of slots) keyspace.clearSlot(slot);
      keyspace.enforcer.access.separate(this.#host.group, slots);
    }
  }

  /** Makes these slots, whose records were imported from another group, part of this group. */
  join(slots: readonly number[]): void {
    for (const { keyspace } of this.#open.values()) keyspace.enforcer?.access.join(this.#host.group, slots);
  }

  /** Makes the search for expired records cover a slot of which another group may have written records. */
  searchExpired(slot: number): void {
    for (const { keyspace } of this.#open.values())
      if (keyspace.engine.keyCountInSlot(slot) > 0) keyspace.expiry.addSlot(slot);
  }

  /** Replaces all records with key hashes in [fromKeyHash, toKeyHash) with `records`. */
  replaceRange(fromKeyHash: number, toKeyHash: number, records: readonly MovedRecord[]): void {
    this.#openFor(records);
    for (const [bucketId, { keyspace }] of this.#open)
      keyspace.replaceRange(
        fromKeyHash,
        toKeyHash,
        records.filter((record) => record.bucketId === bucketId),
      );
  }

  /** Opens the buckets with elements that these records need. */
  #openFor(records: readonly MovedRecord[]): void {
    for (const { bucketId } of records) if (isElementsBucket(bucketId)) this.target(bucketId);
  }

  /** Drops all buckets, and all keys that wait for one. */
  dropAll(): void {
    for (const bucketId of [...this.#open.keys()]) this.drop(bucketId);
    for (const keyspace of this.#installed.values()) keyspace.discard(this.#host.heldSlots());
    this.#installed.clear();
  }

  /** The engines of the buckets that commands see. */
  *enginesByBucket(): Generator<[number, Engine]> {
    for (const [bucketId, { keyspace }] of this.#open) yield [bucketId, keyspace.engine];
  }

  /** Number of keys of a slot in all buckets, including those that wait for their bucket. */
  keyCountInSlot(slot: number): number {
    let keyCount = 0;
    for (const { keyspace } of this.#open.values()) keyCount += keyspace.engine.keyCountInSlot(slot);
    for (const { engine } of this.#installed.values()) keyCount += engine.keyCountInSlot(slot);
    return keyCount;
  }

  /** All engines that hold keys of this group. */
  engines(): Map<number, Engine> {
    const keyspaces = [...this.#open].map(([id, { keyspace }]) => [id, keyspace] as const);
    return new Map([...keyspaces, ...this.#installed].map(([id, { engine }]) => [id, engine]));
  }

  /** Forgets all buckets, but leaves their keys in the engines. */
  forgetAll(): void {
    this.#descriptions.clear();
    this.#open.clear();
    this.#installed.clear();
    this.#enforcers.clear();
  }

  #newKeySpace(bucket: BucketDescription): BucketKeySpace {
    return new BucketKeySpace(bucket, this.#createParts(bucket));
  }

  #createParts(bucket: BucketDescription): KeySpaceParts {
    // Each trial gets here, and a spread with further properties is slow.
    const { engines, slots, isReflected, removed, copies, feed, rollback, isTrial = false } = this.#host;
    return {
      engine: engines.open(bucket),
      logNumber: this.#host.logNumber,
      slots,
      isReflected,
      removed,
      copies,
      feed,
      rollback,
      isTrial,
      buckets: this,
    };
  }

  /** Creates, updates or removes the `RetentionEnforcer` that enforces a bucket's limits. */
  #updateEnforcer(bucket: BucketDescription, keyspace: BucketKeySpace): void {
    const policy = bucket.retention;
    if (!isBounded(policy)) {
      keyspace.enforcer = undefined;
      this.#enforcers.delete(bucket.id);
      return;
    }
    if (keyspace.enforcer !== undefined) {
      keyspace.enforcer.policy = policy;
      return;
    }
    const part = { order: this.#host.group, slots: this.#host.slots.members };
    const enforcer = RetentionEnforcer.of({
      engine: keyspace.engine,
      keyMapping: keyspace.keyMapping,
      policy,
      part,
    });
    if (enforcer === undefined) return;
    keyspace.enforcer = enforcer;
    enforcer.expiry = keyspace.expiry;
    if (this.#open.has(toElementsBucketId(bucket.id))) enforcer.elements = keyspace.openElements();
    if (this.#useTimeMs > 0) enforcer.access.timeMs = this.#useTimeMs;
    this.#enforcers.set(bucket.id, enforcer);
  }
}

/** The hidden bucket with the elements of a bucket's collections. */
function toElementsBucket({ id, name, replication, engine }: BucketDescription): BucketDescription {
  return { id: toElementsBucketId(id), name, replication, engine, ttlMs: 0 };
}
