/**
 * The definition of a command. Each command is one file in `commands/` that passes its fields to `defineCommand`; the
 * registry lists them. Adding a command touches its file, the registry's list and its test.
 *
 * A command runs as part of the replicated state machine: `execute` is deterministic, depends only on its context and arguments,
 * and never throws for invalid input (it returns an `ErrorReply`).
 */

import { invariant } from '../base/errors.js';
import type { KeySpace } from '../keyspace/key-space.js';
import type { ErrorReply, Reply } from '../keyspace/reply.js';
import type { ReplyDestination } from '../keyspace/reply-builder.js';
import type { BucketDescription } from '../keyspace/types.js';
import type { CollectionSizes } from '../types/collections/collection-sizes.js';
import type { EncodingLimits } from '../types/collections/encoding-limits.js';
import type { ValueSizes } from '../types/collections/value-sizes.js';
import type { KeyShape } from './command-keys.js';

/** How commands can change the state of their group beyond one bucket's keys. */
export interface GroupControl {
  /** Opens a bucket for commands, or changes the policy of an open one. */
  openBucket(bucket: BucketDescription): void;
  /** Drops a bucket and removes this group's keys in it. Returns false if it was not open. */
  dropBucket(bucketId: number): boolean;
  isBucketOpen(bucketId: number): boolean;
  /** Removes every key of this group in every bucket. */
  clearAllBuckets(): void;
  /** Makes the log continue above this version, from its next entry on. */
  raiseVersion(version: number): void;
  getBucketName(bucketId: number): string | undefined;
  /** Makes this run of a restore the bucket's current one, unless that has a higher id. */
  beginRestoreRun(bucketId: number, runId: number): void;
  /** Returns the id of the last run of a restore into the bucket that began before the current command, or 0. */
  findRestoreRun(bucketId: number): number;
  /** Removes a key if it has expired according to the group's time and still has this version. */
  removeExpired(bucketId: number, key: Buffer, version: number): boolean;
  /** Removes a key if it still has this version. */
  evict(bucketId: number, key: Buffer, version: number): boolean;
  /** Version of a live key, 0 when there is none; undefined when the bucket is not open. */
  getVersion(bucketId: number, key: Buffer): number | undefined;
  /**
   * Returns whether the key is absent and has been ever since the log was at `position`. May return false if another key of its
   * slot has been written and removed since.
   */
  isAbsentSince(bucketId: number, key: Buffer, position: number): boolean;
  /** Runs the command in the arguments of `quoin.with-pieces`. */
  executeWithChunks(bucketId: number, args: readonly Buffer[]): Reply;
  /** Applies the effects in the arguments of `quoin.effects`. */
  applyEffects(effects: Buffer): void;
  /** Runs another command at the same point of the log. `position` is its index in a transaction. */
  execute(bucketId: number, commandId: number, args: readonly Buffer[], position?: number): Reply;
  /** Runs a read as a part of the running read of this bucket, on the same state and at the same time. */
  read(bucketId: number, commandId: number, args: readonly Buffer[]): Reply;
}

/** What commands need of the scripts of their group (`store/scripts/scripts.ts`). */
export interface ScriptRunner {
  run(context: ExecutionContext, args: readonly Buffer[], isReading: boolean): Reply;
  /** Returns whether the group has the source with this hash. */
  knows(hash: string): boolean;
  /** Runs the commands of a transaction, whose scripts share one budget. */
  shareBudget<Result>(run: () => Result): Result;
}

export interface ExecutionContext extends ReplyDestination {
  readonly keyspace: KeySpace;
  /** The group's time: the leader's clock as recorded in the log (writes), or the leader's current clock (reads). */
  readonly nowMs: number;
  readonly bucketId?: number | undefined;
  /**
   * The level that selects between old and new behaviour: that of the command's log entry, or of the node outside a log. Absent:
   * the first.
   */
  readonly level?: number;
  /** Seed for commands with random results. It differs between reads, and is their only source of randomness. */
  readonly seed?: number | undefined;
  /** Absent where commands run on a key space without a group. */
  readonly control?: GroupControl;
  /** Runs scripts; absent where none can run. */
  readonly scripts?: ScriptRunner;
}

/** An equivalent command for another clock, and a function that converts its reply back. */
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
 * Where a command runs: with its keys; in the group that holds the slot of its cursor; in every group (replies are merged); or at
 * the connection, without the store.
 */
export type CommandScope = 'keys' | 'cursor' | 'all-groups' | 'connection';

/**
 * How a command behaves in an eventual bucket:
 * - `read`: reads one key (MGET and similar commands are served key by key);
 * - `write`: a blind write, unless its options make it read first;
 * - `scan`: covers many keys, and is served by one replica;
 * - `flush`: goes through the cluster map;
 * - `read-modify-write`: rejected;
 * - `joint-read`: reads several keys at one instant, and is rejected;
 * - `control`: only for the logs of groups.
 */
export type EventualUse =
  'read' | 'write' | 'scan' | 'flush' | 'read-modify-write' | 'joint-read' | 'collection' | 'control';

/** What a user's key pattern must allow: `%R~` allows reading, `%W~` writing. `none`: the reply does not depend on the value. */
export type KeyAccess = 'none' | 'read' | 'write' | 'both';

/** What a blocking command needs from one of its keys. */
export interface Demand {
  readonly key: Buffer;
  /** Names the wait queue. Demands on one key with the same `waitQueue` compete for the same available elements. */
  readonly waitQueue: string;
  /** The maximum number of elements that the command removes, or 0 if it only reads them. */
  readonly maxCount: number;
  /** The arguments of the same command for this key alone. */
  readonly args: readonly Buffer[];
  /** Number of elements that the command could get now. Throws `CommandRejection` when the key has another type. */
  countAvailable(keyspace: KeySpace): number;
}

export interface Waiting {
  /** 0 means no limit. */
  readonly timeoutMs: number;
  readonly demands: readonly Demand[];
  /** A read with the same arguments that must run first. Its reply contains the arguments to wait with. */
  readonly preparation?: CommandDefinition | undefined;
  /** The command that runs with the arguments of a demand once the client has waited. Default: the same one. */
  readonly woken?: CommandDefinition;
}

/** A command sees this much of its bucket while its keys are preloaded. It may find expired records. */
export type PreloadView = Pick<KeySpace, 'find' | 'walkOrder'>;

export interface CommandDefinition {
  /** Lower case. */
  readonly name: string;
  /** Identifies the command in the log: never changed, never reused. */
  readonly id: number;
  /** The level of the cluster from which it may be used (`base/levels.ts`). Absent: the first. */
  readonly level?: number;
  /** Number of arguments including the command name; negative means at least this many. As in Redis. */
  readonly arity: number;
  /** The arity at level 1, for a command that has gained arguments since. */
  readonly firstLevelArity?: number;
  /** `movablekeys` is added for a command with `getKeyShape`. */
  readonly flags: readonly CommandFlag[];
  /**
   * Positions of the keys, where the command name is 0. `lastKey` may count from the end (-1 is the last argument). A `firstKey`
   * of 0 means no keys.
   */
  readonly firstKey: number;
  readonly lastKey: number;
  readonly keyStep: number;
  /** Returns the key positions, for commands where they depend on the arguments. */
  readonly getKeyShape?: (args: readonly Buffer[]) => KeyShape;
  readonly scope: CommandScope;
  /** Redis's category: `string`, `generic`, `transactions`, `connection`, `server`, `cluster`. */
  readonly category: string;
  /** The Redis version that introduced the command, or the Quoin version for Quoin's own commands. Absent: the command is internal. */
  readonly since?: string;
  /** ACL categories (`+@dangerous`) that cannot be derived from `category` and `flags`. */
  readonly rightsCategories?: readonly string[];
  /** The command reveals or affects all keys of its bucket, which no key pattern can restrict. A flush implies `write`. */
  readonly allKeysAccess?: 'read' | 'write';
  readonly summary: string;
  /** Subcommand names, in lower case. Each is a separate ACL permission (`+object|freq`). */
  readonly subcommands?: readonly string[];
  /**
   * Access to each key; the last one applies to all further keys. Default: `write` for commands that write, `read` for others.
   */
  readonly keyAccess?: readonly KeyAccess[] | ((args: readonly Buffer[]) => readonly KeyAccess[]);
  /**
   * If the arguments make the command read keys that they do not name (SORT ... BY), returns the error message for a user who may
   * not read all keys.
   */
  readonly readsAnyKey?: (args: readonly Buffer[]) => string | undefined;
  /**
   * The syntax after the name, in the notation of `src/api/resp/commands/command-syntax.ts`; `redis-cli` shows it. Absent: the command is
   * internal or has subcommands.
   */
  readonly syntax?: string;
  /** The complexity, as in `COMMAND DOCS`. */
  readonly complexity?: string;
  /** True: reading a key with this command does not count as a use. */
  readonly peeks?: boolean;
  /** True: the reply is the number of removed keys that existed. */
  readonly countsRemovals?: boolean;
  /** Whether the command is hidden from clients: HTTP, embedding and the node itself use it. Derived: it has no `since`. */
  readonly internal: boolean;
  /**
   * For a command that stores values without inspecting them: the offset from each key to its value in the arguments
   * (`store/machine/chunked-run.ts`).
   */
  readonly valueAfterKey?: number;
  /** Overrides the flag `denyoom` where it depends on the arguments or the level (`needsSpace`). The arguments may be invalid. */
  readonly mayGrow?: (args: readonly Buffer[], level: number) => boolean;
  /** Returns the bytes that follow-up commands will write, for which there must already be free space. */
  readonly announcedBytes?: (args: readonly Buffer[]) => number;
  /**
   * For commands whose work grows with a collection: about how many elements it will read or write (`work-estimate.ts`).
   * The number of arguments has been checked, but they may be invalid.
   */
  readonly estimateElements?: (sizes: CollectionSizes, args: readonly Buffer[]) => number;
  /**
   * For commands that hold stored data all at once, or write more than their arguments: how many bytes. `elementCount` is the
   * result of `estimateElements`. A reply from a `ReplyBuilder` does not count, since it can be dropped.
   */
  readonly estimateBytes?: (sizes: ValueSizes, args: readonly Buffer[], elementCount: number) => number;
  /** Yields the keys that the command will read without naming them. A cold store loads each list before it takes the next. */
  readonly listPreloadStages?: (view: PreloadView, args: readonly Buffer[]) => Iterator<readonly Buffer[]>;
  /** Whether the command changes the state and must pass through the log. Derived: it has the flag `write`. */
  readonly isWrite: boolean;
  /** Derived for the categories of collections, where it is `collection`. */
  readonly inEventualBuckets: EventualUse;
  /**
   * For a multi-key command that may be split by key when its keys are in different slots (each part is atomic, the whole is
   * not): how to merge the parts' replies, which come in the order of the parts. A part has `keyStep` arguments.
   */
  readonly split?: { readonly merge: (replies: readonly Reply[]) => Reply };
  /** For scope `all-groups`: merges the groups' replies. */
  readonly merge?: (replies: readonly Reply[], args: readonly Buffer[]) => Reply;
  /** For scope `cursor`: the key hash at which the command continues. */
  readonly cursorKeyHash?: (args: readonly Buffer[]) => number;
  /**
   * For scope `cursor`, where the reply is a cursor and a list: returns the arguments for continuing at a cursor in the next
   * group, after `found` results. Absent: one group serves the whole request.
   */
  readonly resume?: (args: readonly Buffer[], cursor: Buffer, found: number) => readonly Buffer[];
  /**
   * Rejects invalid arguments before they reach the log. Called when a request arrives; `args` excludes the command name. A
   * script passes its level.
   */
  readonly validate?: (args: readonly Buffer[], level?: number) => ErrorReply | undefined;
  /** Rewrites the arguments for `execute` on a node where CONFIG SET has changed these limits. The arguments have passed `validate`. */
  readonly withLimits?: (args: readonly Buffer[], limits: EncodingLimits) => readonly Buffer[];
  /** Rejects an unknown subcommand, or one with a wrong number of arguments. As in Redis, MULTI does not queue these. */
  readonly checkSubcommand?: (args: readonly Buffer[]) => ErrorReply | undefined;
  /** Returns the reply for arguments that pass `validate` but have no key (`OBJECT HELP`). Without this function they are rejected. */
  readonly withoutKey?: (args: readonly Buffer[]) => Reply;
  /**
   * For commands with absolute times in their arguments or replies: returns the equivalent command for a clock that is `aheadMs`
   * ahead, or undefined if nothing changes. See `times-of-day.ts`.
   */
  readonly onOtherClock?: (args: readonly Buffer[], aheadMs: number) => TranslatedCommand | undefined;
  /**
   * With fewer arguments than this, the command cannot have an option with an absolute time, so `onOtherClock` is not needed.
   * Default: 0.
   */
  readonly timedFromArguments?: number;
  /** For blocking commands: returns what the command waits for, or undefined if it does not block with these arguments. */
  readonly getBlockingRequest?: (args: readonly Buffer[]) => Waiting | undefined;
  /** Executes the command. `args` excludes the command name. */
  readonly execute: (context: ExecutionContext, args: readonly Buffer[]) => Reply;
}

/** A command on a bucket. */
export interface BucketCommand {
  readonly bucketId: number;
  readonly definition: CommandDefinition;
  readonly args: readonly Buffer[];
}

/** The fields that the author of a command writes. `defineCommand` derives the others. */
interface CommandFields extends Omit<CommandDefinition, 'isWrite' | 'internal' | 'inEventualBuckets'> {
  readonly inEventualBuckets?: EventualUse;
}

const COLLECTION_CATEGORIES = new Set(['hash', 'list', 'set', 'sorted-set', 'stream', 'geo']);

/** Every definition starts from these fields, so all share one hidden class and V8 reads them quickly on the path of each request. */
const ALL_FIELDS: object = {
  name: undefined,
  id: undefined,
  level: undefined,
  arity: undefined,
  firstLevelArity: undefined,
  flags: undefined,
  firstKey: undefined,
  lastKey: undefined,
  keyStep: undefined,
  getKeyShape: undefined,
  scope: undefined,
  category: undefined,
  since: undefined,
  rightsCategories: undefined,
  allKeysAccess: undefined,
  summary: undefined,
  subcommands: undefined,
  keyAccess: undefined,
  readsAnyKey: undefined,
  syntax: undefined,
  complexity: undefined,
  peeks: undefined,
  countsRemovals: undefined,
  internal: undefined,
  valueAfterKey: undefined,
  mayGrow: undefined,
  announcedBytes: undefined,
  estimateElements: undefined,
  estimateBytes: undefined,
  listPreloadStages: undefined,
  isWrite: undefined,
  inEventualBuckets: undefined,
  split: undefined,
  merge: undefined,
  cursorKeyHash: undefined,
  resume: undefined,
  validate: undefined,
  withLimits: undefined,
  checkSubcommand: undefined,
  withoutKey: undefined,
  onOtherClock: undefined,
  timedFromArguments: undefined,
  getBlockingRequest: undefined,
  execute: undefined,
} satisfies Record<keyof CommandDefinition, undefined>;

/** Completes a definition with the fields that follow from the others. */
export function defineCommand(fields: CommandFields): CommandDefinition {
  const { name, flags, category, since, getKeyShape } = fields;
  const inEventualBuckets = COLLECTION_CATEGORIES.has(category) ? 'collection' : fields.inEventualBuckets;
  invariant(inEventualBuckets !== undefined, `command ${name} says how it behaves in eventual buckets`);
  return {
    ...ALL_FIELDS,
    ...fields,
    flags: getKeyShape === undefined || flags.includes('movablekeys') ? flags : [...flags, 'movablekeys'],
    isWrite: flags.includes('write'),
    internal: since === undefined,
    inEventualBuckets,
  };
}

/** Returns whether a full bucket or disk rejects the command. */
export function needsSpace(definition: CommandDefinition, args: readonly Buffer[], level: number): boolean {
  return definition.mayGrow?.(args, level) ?? definition.flags.includes('denyoom');
}
