/**
 * The definition of a command. Each command is one file in `commands/` that exports one `CommandDefinition`; the registry lists
 * them. Adding a command touches its file, the registry's list and its test.
 *
 * A command runs as part of the replicated state machine: `execute` is deterministic, depends only on its context and arguments,
 * and never throws for invalid input (it answers an `ErrorReply`).
 */

import type { KeyPlaces } from '../base/key-places.js';
import type { KeyRange } from '../base/key-range.js';
import type { EngineRecord } from '../engine/types.js';
import type { CollectionSizes } from './collections/collection-sizes.js';
import type { Elements } from './collections/elements.js';
import type { EncodingLimits } from './collections/encoding-limits.js';
import type { KeyShape } from './command-keys.js';
import type { ErrorReply, Reply } from './reply.js';
import type { Scripts } from './scripts/scripts.js';
import type { BucketDescription } from './types.js';
import type { UndoList } from './undo-list.js';
import type { Waiting } from './waiting.js';

/** When and how often a key was used, according to the answering node. */
export interface KeyUse {
  readonly idleMs: number;
  /** Logarithmic count, 0 to 255, that decays with time. */
  readonly frequency: number;
}

/** Gets a key of a walk, whose value is not read. Returns false to stop. */
export type KeyVisitor = (token: number, key: Buffer, version: number, expiresAtMs?: number) => boolean;

/** One bucket's keys from a command's point of view: expired keys are absent. The state machine assigns versions. */
export interface KeySpace {
  /** The live record of a string, or undefined. Throws `Refusal` when the key has a collection. */
  get(key: Buffer): EngineRecord | undefined;
  /** The live record of any type, with its value as it is stored (`collections/stored-value.ts`), or undefined. */
  find(key: Buffer): EngineRecord | undefined;
  /** Writes a string; `expiresAtMs` 0 = never. The command itself applies the bucket's default TTL (`defaultExpiryMs`). */
  put(key: Buffer, value: Buffer, expiresAtMs: number): void;
  /** Writes a value in its stored form. A collection that the key has must be the same. */
  putStored(key: Buffer, stored: Buffer, expiresAtMs: number): void;
  /** Gives what a key has to another key of its slot, whatever that has. */
  rename(key: Buffer, newKey: Buffer): void;
  /** Removes a key; false when there was no live one. */
  remove(key: Buffer): boolean;
  /** Changes the expiry of a live key (0 = never), which counts as a write; false: there is no live key. */
  setExpiry(key: Buffer, expiresAtMs: number): boolean;
  /** Absolute expiry for a key that is written without one: now + the bucket's TTL, or 0. */
  defaultExpiryMs(): number;
  /** Visits live keys from a token on, in token order, until the visitor returns false. Only slots of this group are included. */
  scan(fromToken: number, toToken: number, visitor: KeyVisitor): void;
  /**
   * Visits the keys of a range in the order of their bytes; `isReverse`: the last one first; version 0: the key has expired. False: the
   * order is not known here, and what was visited does not count. Absent: it never is.
   */
  scanInOrder?(
    range: KeyRange,
    isReverse: boolean,
    visitor: (key: Buffer, version: number) => boolean,
  ): boolean;
  /** Number of keys in this group, including expired ones that are not removed yet, as in Redis. */
  keyCount(): number;
  keyCountInSlot(slot: number): number;
  /** Removes every key of this group. */
  clear(): void;
  /** Like `clear`, but each key is removed as by DEL, which takes longer and can be undone. */
  removeEachKey?(): void;
  /** The version for the command's writes. */
  readonly version: number;
  /** The level of the command's entry, which decides how new collections are stored. Absent: the first. */
  readonly level?: number;
  /** The command that runs, for clients that are told of changes. */
  commandId?: number;
  /** Where the keys live; absent: spread over all slots. */
  readonly places?: KeyPlaces;
  /** When and how often a live key was used, if that is recorded (buckets with bounds). This call does not count as a use. */
  useOf?(key: Buffer): KeyUse | undefined;
  /** First token after the run of adjacent slots of this group that includes `token`; absent: one run to the end. */
  endOfRun?(token: number): number;
  /** The elements of collections; absent where there can be none. */
  openElements?(): Elements;
  /** From now on the list gets all that is replaced; undefined: not any more. Returns the former list. Absent: what is written here is not kept. */
  keepUndo?(undo: UndoList | undefined): UndoList | undefined;
}

/** How commands can change the state of their group beyond one bucket's keys. */
export interface GroupControl {
  /** Opens a bucket for commands, or changes the policy of an open one. */
  openBucket(bucket: BucketDescription): void;
  /** Drops a bucket and removes the group's keys of it; false when it was not open. */
  dropBucket(bucketId: number): boolean;
  isBucketOpen(bucketId: number): boolean;
  /** Removes every key of this group in every bucket. */
  clearAllBuckets(): void;
  /** Removes a key if it has expired according to the group's time and still has this version. */
  removeExpired(bucketId: number, key: Buffer, version: number): boolean;
  /** Removes a key if it still has this version. */
  evict(bucketId: number, key: Buffer, version: number): boolean;
  /** Version of a live key, 0 when there is none; undefined when the bucket is not open. */
  versionOf(bucketId: number, key: Buffer): number | undefined;
  /**
   * Is a key absent, and has it been so ever since the log was at `position`? May return false when another key of its slot has
   * been written and removed since.
   */
  isAbsentSince(bucketId: number, key: Buffer, position: number): boolean;
  /** Runs the command in the arguments of `quoin.with-pieces`. */
  executeWithPieces(bucketId: number, args: readonly Buffer[]): Reply;
  /** Applies the effects in the arguments of `quoin.effects`. */
  applyEffects(effects: Buffer): void;
  /** Runs another command at the same point of the log. `position` is its index in a transaction. */
  execute(bucketId: number, commandId: number, args: readonly Buffer[], position?: number): Reply;
}

export interface ExecutionContext {
  readonly keyspace: KeySpace;
  /** The group's time: the leader's clock as recorded in the log (writes), or the leader's present clock (reads). */
  readonly nowMs: number;
  readonly bucketId?: number;
  /** Behaviour that has changed depends on it: the level of the command's entry, or outside a log that of the node. Absent: the first. */
  readonly level?: number;
  /** A number that differs between reads: the only randomness for a read. */
  readonly seed?: number;
  /** Absent where commands run on a key space without a group. */
  readonly control?: GroupControl;
  /** Runs scripts; absent where none can run. */
  readonly scripts?: Scripts;
}

/** A command that has the same meaning on another clock, and a function that converts its answer back. */
export interface TranslatedCommand {
  readonly definition: CommandDefinition;
  readonly args: readonly Buffer[];
  readonly restore?: (reply: Reply) => Reply;
}

/** Redis's flags, as `COMMAND` shows them. */
export type CommandFlag =
  | 'write'
  | 'readonly'
  | 'denyoom'
  | 'admin'
  | 'fast'
  | 'loading'
  | 'stale'
  | 'noscript'
  | 'movablekeys'
  | 'no_auth'
  | 'blocking'
  | 'pubsub'
  | 'skip_monitor';

/**
 * Where a command runs: with its keys; in the group that holds the slot of its cursor; in every group (answers are merged); or at
 * the connection, without the store.
 */
export type CommandScope = 'keys' | 'cursor' | 'all-groups' | 'connection';

/**
 * How a command behaves in an eventual bucket. `read`: of one key (parts of MGET and similar commands are answered one by one).
 * `write`: blind, unless its options make it read first. `scan`: over many keys, answered by one replica. `flush`: through the
 * cluster map. `read-modify-write`: refused. `joint-read`: of several keys at one moment, refused. `control`: only for the logs
 * of groups.
 */
export type EventualUse =
  | 'read'
  | 'write'
  | 'scan'
  | 'flush'
  | 'read-modify-write'
  | 'joint-read'
  | 'collection'
  | 'control';

/** What a user's key pattern must allow: `%R~` allows reading, `%W~` writing. `none`: the reply does not depend on the value. */
export type KeyAccess = 'none' | 'read' | 'write' | 'both';

export interface CommandDefinition {
  /** Lower case. */
  readonly name: string;
  /** Identifies the command in the log: never changed, never reused. */
  readonly id: number;
  /** The level of the cluster from which it may be used (`base/levels.ts`). Absent: the first. */
  readonly level?: number;
  /** Number of words including the name; negative = at least this many. As in Redis. */
  readonly arity: number;
  /** The arity at level 1, for a command that has gained arguments since. */
  readonly firstLevelArity?: number;
  readonly flags: readonly CommandFlag[];
  /** Positions of keys among the words (name = 0); `last` may count from the end (-1 = last). Zero `first`: no keys. */
  readonly firstKey: number;
  readonly lastKey: number;
  readonly keyStep: number;
  /** Where the keys are, if the arguments say it. */
  readonly keysOf?: (args: readonly Buffer[]) => KeyShape;
  readonly scope: CommandScope;
  /** Redis's category: `string`, `generic`, `transactions`, `connection`, `server`, `cluster`. */
  readonly category: string;
  /** The version of Redis that has it first, or of Quoin for a command of its own. Absent: the command is internal. */
  readonly since?: string;
  /** Categories of its right (`+@dangerous`) that do not follow from its category and flags. */
  readonly rightsCategories?: readonly string[];
  readonly summary: string;
  /** Lower case. Each is a right of its own (`+object|freq`). */
  readonly subcommands?: readonly string[];
  /**
   * Access to each key; the last one applies to all further keys. Default: `write` for commands that write, `read` for others.
   */
  readonly keyAccess?: readonly KeyAccess[] | ((args: readonly Buffer[]) => readonly KeyAccess[]);
  /** When the arguments make it read keys that they do not name (SORT ... BY): the error for a user who may not read all keys. */
  readonly readsAnyKey?: (args: readonly Buffer[]) => string | undefined;
  /**
   * The syntax after the name, in the notation of `src/api/resp/command-syntax.ts`; `redis-cli` shows it. Absent: the command is
   * internal or has subcommands.
   */
  readonly syntax?: string;
  /** The complexity, as in `COMMAND DOCS`. */
  readonly complexity?: string;
  /** True: reading a key with this command does not count as a use. */
  readonly peeks?: boolean;
  /** Not available to clients: used by HTTP, embedding and the node itself. */
  readonly internal?: boolean;
  /** For a command that stores values without looking at them: how many words after each key its value is (`pieces/pieced-run.ts`). */
  readonly valueAfterKey?: number;
  /** Bytes that further commands will write, for which there must be room now. */
  readonly announcedBytes?: (args: readonly Buffer[]) => number;
  /**
   * For commands whose work grows with a collection: about how many elements it will read or write (`work-estimate.ts`).
   * The arguments have the right number, but may be invalid.
   */
  readonly estimateElements?: (sizes: CollectionSizes, args: readonly Buffer[]) => number;
  /** True when it changes the state and must pass through the log. */
  readonly isWrite: boolean;
  readonly inEventualBuckets: EventualUse;
  /**
   * For a command over several keys that may be answered key by key when they are in different slots (each part is atomic, the
   * whole is not): the number of words in one part, and how the parts' answers (in the order of the parts) are merged.
   */
  readonly split?: { readonly wordsPerPart: number; readonly merge: (replies: readonly Reply[]) => Reply };
  /** For scope `all-groups`: merges the groups' answers. */
  readonly merge?: (replies: readonly Reply[], args: readonly Buffer[]) => Reply;
  /** For scope `cursor`: the token at which the command continues. */
  readonly cursorToken?: (args: readonly Buffer[]) => number;
  /**
   * For scope `cursor`, where the answer is a cursor and a list: the arguments for continuing at a cursor in the next group,
   * after `found` results. Absent: one group answers.
   */
  readonly resume?: (args: readonly Buffer[], cursor: Buffer, found: number) => readonly Buffer[];
  /** Refuses invalid arguments before they reach the log. Called when a request arrives, with the words after the name. A script passes its level. */
  readonly validate?: (args: readonly Buffer[], level?: number) => ErrorReply | undefined;
  /** The arguments for `execute` at a node where CONFIG SET has changed these limits. They have passed `validate`. */
  readonly withLimits?: (args: readonly Buffer[], limits: EncodingLimits) => readonly Buffer[];
  /** Refuses an unknown subcommand, or one with a wrong number of words: MULTI does not queue these, as in Redis. */
  readonly checkSubcommand?: (args: readonly Buffer[]) => ErrorReply | undefined;
  /** The answer to words that pass `validate` and have no key (`OBJECT HELP`); without it these are refused. */
  readonly withoutKey?: (args: readonly Buffer[]) => Reply;
  /**
   * For commands with times of day in their arguments or answers: the same command for a clock that is `aheadMs` ahead; undefined
   * when nothing changes. See `times-of-day.ts`.
   */
  readonly onOtherClock?: (args: readonly Buffer[], aheadMs: number) => TranslatedCommand | undefined;
  /** Such a command with fewer arguments than this has no time of day, because it lacks the options with one. Default: 0. */
  readonly timedFromArguments?: number;
  /** For commands that can wait: what they wait for; undefined: with these arguments they do not. */
  readonly waitingOf?: (args: readonly Buffer[]) => Waiting | undefined;
  /** `args`: the words after the name. */
  readonly execute: (context: ExecutionContext, args: readonly Buffer[]) => Reply;
}
