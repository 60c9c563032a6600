/**
 * Which commands eventual buckets support, and how these are executed there.
 *
 * Reads of one key run on the record that a quorum has found. Writes must be blind: the stored record depends only on their
 * arguments and the clock, so that any coordinator can assign a version and the newest wins. Commands whose result depends on the
 * current record (INCR, SET NX, GETDEL, ...) are refused: two coordinators would silently overwrite each other's result. Whether
 * a write is blind is found out by running it on a key space that records every read.
 *
 * A command's definition says what it may do here (`inEventualBuckets`).
 */

import { invariant } from '../../base/errors.js';
import { FIRST_LEVEL } from '../../base/levels.js';
import type { CommandDefinition, ExecutionContext } from '../../commands/definition.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import { ErrorReply, OK, type Reply } from '../../keyspace/reply.js';
import type { BucketDescription } from '../../keyspace/types.js';
import {
  DELETED_MS,
  type QuorumFailure,
  type QuorumRecord,
  type WriteOutcome,
} from '../../protocol/quorum/types.js';
import { SingleRecordKeySpace } from './single-record-key-space.js';

/** Returns the error for a command that eventual buckets do not support. */
export function unsupportedCommandError(
  definition: CommandDefinition,
  bucket: Pick<BucketDescription, 'name'>,
): ErrorReply {
  // The clients' put and delete are internal commands with the prefix `quoin.`.
  const command = definition.name.replace('quoin.', '');
  const use = definition.inEventualBuckets;
  if (use === 'joint-read') {
    return ErrorReply.of(
      'NOT_SUPPORTED',
      `'${command}' compares several keys, but bucket '${bucket.name}' with quorum replication reads them one by one; read them and compare them yourself`,
    );
  }
  if (use === 'collection') {
    return ErrorReply.of(
      'NOT_SUPPORTED',
      `'${command}' needs a hash, list, set, sorted set or stream, and bucket '${bucket.name}' with quorum replication holds strings alone; buckets of raft replication hold them all`,
    );
  }
  if (use === 'control' || use === 'flush') {
    return ErrorReply.of(
      'NOT_SUPPORTED',
      `'${command}' is not carried out by the replicas of bucket '${bucket.name}', whose replication is quorum`,
    );
  }
  const options = use === 'write' ? ' with these options' : '';
  return ErrorReply.of(
    'READ_MODIFY_WRITE',
    `'${command}'${options} reads before it writes, which bucket '${bucket.name}' of quorum replication cannot do safely; buckets of raft replication can`,
  );
}

/** One key's part of a blind write. */
export interface KeyWrite {
  readonly key: Buffer;
  readonly value: Buffer;
  readonly expiresAtMs: number;
}

const NO_VALUE = Buffer.alloc(0);

/** Records a command's writes, and whether it reads anything. A single recorder is reused, because commands run synchronously. */
class WriteRecorder implements KeySpace, ExecutionContext {
  readonly version = 0;
  readonly keyspace = this;
  nowMs = 0;
  level = FIRST_LEVEL;
  #ttlMs = 0;
  #write: KeyWrite | undefined;
  hasRead = false;

  begin(ttlMs: number, nowMs: number): void {
    this.nowMs = nowMs;
    this.#ttlMs = ttlMs;
    this.#write = undefined;
    this.hasRead = false;
  }

  take(): KeyWrite | undefined {
    const write = this.#write;
    this.#write = undefined;
    return write;
  }

  put(key: Buffer, value: Buffer, expiresAtMs: number): void {
    invariant(this.#write === undefined, 'a blind write has several keys');
    this.#write = { key, value, expiresAtMs };
  }

  remove(key: Buffer): boolean {
    invariant(this.#write === undefined, 'a blind write has several keys');
    this.#write = { key, value: NO_VALUE, expiresAtMs: DELETED_MS };
    return false;
  }

  defaultExpiryMs(): number {
    return this.#ttlMs === 0 ? 0 : this.nowMs + this.#ttlMs;
  }

  get(): undefined {
    this.hasRead = true;
  }

  find(): undefined {
    this.hasRead = true;
  }

  putStored(): void {
    this.hasRead = true;
  }

  rename(): void {
    this.hasRead = true;
  }

  setExpiry(): boolean {
    this.hasRead = true;
    return false;
  }

  scan(): void {
    this.hasRead = true;
  }

  keyCount(): number {
    this.hasRead = true;
    return 0;
  }

  keyCountInSlot(): number {
    this.hasRead = true;
    return 0;
  }

  clear(): void {
    this.hasRead = true;
  }
}

const recorder = new WriteRecorder();

/**
 * Returns the record that a command of kind `write` stores, given the arguments for one key (`keyStep` of them, if the
 * command can be split). Returns an error for invalid arguments, and for options that read the current record.
 */
export function toBlindWrite(
  definition: CommandDefinition,
  args: readonly Buffer[],
  bucket: Pick<BucketDescription, 'name' | 'ttlMs'>,
  nowMs: number,
  level = FIRST_LEVEL,
): KeyWrite | ErrorReply {
  if (definition.inEventualBuckets !== 'write') return unsupportedCommandError(definition, bucket);
  recorder.begin(bucket.ttlMs, nowMs);
  recorder.level = level;
  const reply = definition.execute(recorder, args);
  const write = recorder.take();
  if (recorder.hasRead) return unsupportedCommandError(definition, bucket);
  if (reply instanceof ErrorReply) return reply;
  invariant(write !== undefined, 'a blind write stores nothing');
  return write;
}

/** Returns the reply to one key's part of a command of kind `write`. */
export function replyToWrite(definition: CommandDefinition, outcome: WriteOutcome): Reply {
  if (!outcome.ok)
    return outcome.reason === 'overtaken'
      ? supersededError(outcome.newerVersion)
      : failedWrite(outcome.reason);
  if (definition.name === 'quoin.put') return outcome.version;
  if (definition.countsRemovals === true) return outcome.existed ? 1 : 0;
  return OK;
}

/** Returns the only key of a command of kind `read`, given the arguments for one key, or undefined if it has none (OBJECT HELP). */
export function getReadKey(definition: CommandDefinition, args: readonly Buffer[]): Buffer | undefined {
  return args[definition.firstKey - 1];
}

const found = new SingleRecordKeySpace();

/** Computes the reply to a command of kind `read` from the newest record found, given the arguments for one key. */
export function replyToRead(
  definition: CommandDefinition,
  args: readonly Buffer[],
  record: QuorumRecord | undefined,
  nowMs: number,
  level = FIRST_LEVEL,
): Reply {
  found.level = level;
  found.hold(getReadKey(definition, args) ?? NO_VALUE, record, nowMs);
  const reply = definition.execute(found, args);
  found.release();
  return reply;
}

const UNREACHABLE = ErrorReply.of(
  'QUORUM_UNREACHABLE',
  'too few replicas of the key can be reached; nothing was done',
);
const OVERLOADED = ErrorReply.of('OVERLOADED', 'too many writes wait for slow replicas');
// Redis's own wording.
const OUT_OF_MEMORY = ErrorReply.of('OUT_OF_MEMORY', "command not allowed when used memory > 'maxmemory'.");
const CLOCK_DRIFT = ErrorReply.of(
  'CLOCK_DRIFT',
  'the key was written by a node whose clock is too far ahead of the clock of this one; nothing was done',
);
const DAMAGED = ErrorReply.of(
  'VALUE_DAMAGED',
  'the record of the key is damaged on all replicas that can be reached',
);
const WRITE_TIMED_OUT = ErrorReply.of(
  'OUTCOME_UNKNOWN',
  'too few replicas acknowledged in time; the write may or may not have happened',
);
const READ_TIMED_OUT = ErrorReply.of('TIMEOUT', 'too few replicas answered in time');

function supersededError(newerVersion: number): ErrorReply {
  return ErrorReply.of('OVERTAKEN', `version ${newerVersion} of the key is newer than that of this write`);
}

export function failedWrite(reason: QuorumFailure): ErrorReply {
  return reason === 'timeout' ? WRITE_TIMED_OUT : failure(reason);
}

export function failedRead(reason: QuorumFailure): ErrorReply {
  return reason === 'timeout' ? READ_TIMED_OUT : failure(reason);
}

function failure(reason: Exclude<QuorumFailure, 'timeout'>): ErrorReply {
  switch (reason) {
    case 'unreachable':
    case 'moved':
      return UNREACHABLE;
    case 'overloaded':
      return OVERLOADED;
    case 'refused':
      return OUT_OF_MEMORY;
    case 'clock':
      return CLOCK_DRIFT;
    case 'damaged':
      return DAMAGED;
  }
}
