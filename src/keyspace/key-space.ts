/** The keys of a bucket as commands and collections use them. `bucket-key-space.ts` implements this contract over an engine. */
import type { KeyMapping } from '../base/key-mapping.js';
import type { KeyRange } from '../base/key-range.js';
import type { EngineRecord } from '../engine/record.js';
import type { Elements } from './elements.js';
import type { PrefixPage, PrefixQuery } from './prefix-reads.js';
import type { ErrorReply } from './reply.js';
import type { Undoable } from './undo-list.js';

/** When and how often a key was used, as seen by the node that serves the request. */
export interface KeyUse {
  readonly idleMs: number;
  /** Logarithmic count, 0 to 255, that decays with time. */
  readonly frequency: number;
}

/** Called for each key of a scan, without its value. Returns false to stop. */
export type KeyVisitor = (keyHash: number, key: Buffer, version: number, expiresAtMs?: number) => boolean;

/** Called for each record that a scan skips: one that is expired, idle for too long, or a tombstone. Returns false to stop. */
export type DeadKeyVisitor = (keyHash: number) => boolean;

/** One bucket's keys from a command's point of view: expired keys are absent. The state machine assigns versions. */
export interface KeySpace extends Undoable {
  /** The live record of a string, or undefined. Throws `CommandRejection` when the key has a collection. */
  get(key: Buffer): EngineRecord | undefined;
  /** The live record of any type, with its value as it is stored (`types/collections/stored-value.ts`), or undefined. */
  find(key: Buffer): EngineRecord | undefined;
  /** Returns whether the key's value has this element or chunk. It changes nothing, and does not count as a use. */
  ownsElement?(key: Buffer, elementKey: Buffer): boolean;
  /** Writes a string; `expiresAtMs` 0 = never. The command itself applies the bucket's default TTL (`defaultExpiryMs`). */
  put(key: Buffer, value: Buffer, expiresAtMs: number): void;
  /** Writes a value in its stored form. If the key holds a collection, the value must describe that same collection. */
  putStored(key: Buffer, stored: Buffer, expiresAtMs: number): void;
  /** Moves a key's value to another key of the same slot, overwriting whatever that key holds. */
  rename(key: Buffer, newKey: Buffer): void;
  /** Removes a key. Returns whether a live key existed. */
  remove(key: Buffer): boolean;
  /** Changes the expiry of a live key (0 = never), which counts as a write. Returns false if there is no live key. */
  setExpiry(key: Buffer, expiresAtMs: number): boolean;
  /** Absolute expiry for a key that is written without one: now + the bucket's TTL, or 0. */
  defaultExpiryMs(): number;
  /** Visits live keys from a key hash on, in key hash order, until the visitor returns false. Only slots of this group are included. */
  scan(fromKeyHash: number, toKeyHash: number, visitor: KeyVisitor, onDead?: DeadKeyVisitor): void;
  /**
   * Visits the keys of a range in byte order, or in reverse with `isReverse`. An expired key is visited with version 0. Returns
   * false if the order is not available on this node; the caller must then discard what was visited. Absent: the order is never
   * available.
   */
  scanInOrder?(
    range: KeyRange,
    isReverse: boolean,
    visitor: (key: Buffer, version: number) => boolean,
  ): boolean;
  /** Whether any records are damaged or lost. */
  readonly hasDamage?: boolean;
  /**
   * Works like `scanInOrder`, for a caller that needs the values too. An expired key is visited without its record. Unlike a scan,
   * it throws at a lost record.
   */
  readInOrder?(
    range: KeyRange,
    isReverse: boolean,
    visitor: (key: Buffer, record: EngineRecord | undefined) => boolean,
  ): boolean;
  /** Works like `scanInOrder`, for a caller that looks up the records itself. */
  walkOrder?(range: KeyRange, isReverse: boolean, visitor: (key: Buffer) => boolean): boolean;
  /**
   * Walks the order of the keys without looking at their records, so it may visit keys that do not exist. Returns false, and the
   * caller must discard what was visited, unless the order is built and the command is a read outside log entries and scripts.
   */
  walkBuiltOrder?(range: KeyRange, visitor: (key: Buffer) => boolean): boolean;
  /** Returns the number of live keys in a range if the ranks of the order prove it. With `prepares`, it computes more of them. */
  countRange?(range: KeyRange, prepares: boolean): number | undefined;
  /** Reads a page in a bucket whose keys live together. Snapshots belong to this node, and are no part of the replicated state. */
  readPrefixes?(query: PrefixQuery): PrefixPage | ErrorReply;
  /** Finishes building the order of the keys, which `scanInOrder` only advances by one step. */
  buildOrder?(): void;
  /** Number of keys in this group, including expired ones that are not removed yet, as in Redis. */
  keyCount(): number;
  keyCountInSlot(slot: number): number;
  /** Eventual buckets lack this method, because their replicas differ. */
  computeTotals?(): KeySpaceTotals;
  /** Removes every key of this group. */
  clear(): void;
  /** Like `clear`, but each key is removed as by DEL, which takes longer and can be undone. */
  removeEachKey?(): void;
  /** The version for the command's writes. */
  readonly version: number;
  /** The level of the command's entry, which decides how new collections are stored. Absent: the first. */
  readonly level?: number;
  /** The id of the running command, which change notifications to clients include. */
  commandId?: number;
  /** How keys map to slots. Absent: they are spread over all slots. */
  readonly keyMapping?: KeyMapping;
  /** When and how often a live key was used, if that is recorded (buckets with bounds). This call does not count as a use. */
  getKeyUse?(key: Buffer): KeyUse | undefined;
  /**
   * Returns the first key hash after the run of adjacent slots of this group that includes `keyHash`. Absent: there is one run to
   * the end.
   */
  findRunEnd?(keyHash: number): number;
  /** The elements of collections; absent where there can be none. */
  openElements?(): Elements;
}

/** What a group holds of a bucket. */
export interface KeySpaceTotals {
  readonly keys: number;
  /** The digest includes the elements of collections. */
  readonly digest: number;
  readonly damagedSlots: number;
  /** Whether `keys` may include expired or idle keys, which readers do not see. */
  readonly mayCountExpired: boolean;
}
