/**
 * The interface between `BucketHandle` and a cluster. `NetworkTransport` implements it over HTTP and RESP, and `WorkerTransport`
 * over the thread of an embedded node.
 *
 * A transport only encodes requests and decodes replies: the handle has validated the options. A transport copies the key and the
 * value of `call` before it returns, because they are the application's own. Its methods may throw instead of rejecting.
 */

import type { PlainReply } from '../../base/encoding/plain-reply.js';
import type { CollectionCommand, CollectionCommandRunner } from '../collections/command.js';
import type { NodeIdentity } from '../discovery/node-identity.js';
import type { LockQueues } from '../locks/lock-queue.js';
import type { InvalidationBatch } from '../near-cache/changed-keys.js';
import type { TransactionStep } from '../transactions/step.js';
import type { EntriesRequest } from './arguments.js';
import type { Bytes, Entry, KeyedEntry } from './bucket.js';
import type { ChangesPage } from './changes.js';

/** The validated options of a call on one key. Undefined fields use the bucket's defaults. */
export interface KeyCallOptions {
  /** The number of replicas that must respond to a read. */
  readonly r?: number | undefined;
  /** The number of replicas that must acknowledge a write. */
  readonly w?: number | undefined;
  readonly maxStalenessMs?: number | undefined;
  readonly ttlMs?: number | undefined;
  /** The version that the key must have, or whether it must exist. Otherwise the write fails with CONDITION_FAILED. */
  readonly expected?: number | 'absent' | 'present';
  /** Fencing token: the write fails unless this token still holds the lock. */
  readonly token?: number | undefined;
}

/** The calls on one key. Each transport has a table with the encoding of every one. */
interface KeyCalls {
  get: { args: KeyCallOptions; result: Buffer | undefined };
  getEntry: { args: KeyCallOptions; result: Entry | undefined };
  has: { args: KeyCallOptions; result: boolean };
  /** The result is the new version. */
  set: { args: KeyCallOptions & { readonly value: Bytes }; result: number };
  delete: { args: KeyCallOptions; result: boolean };
  increment: { args: KeyCallOptions & { readonly by: number }; result: number };
  /** The result says whether the time to live has changed. */
  touch: { args: KeyCallOptions; result: boolean };
  getAndDelete: { args: KeyCallOptions; result: Buffer | undefined };
}

export type KeyCallName = keyof KeyCalls;
export type KeyCallArguments<Name extends KeyCallName> = KeyCalls[Name]['args'];
export type KeyCallResult<Name extends KeyCallName> = KeyCalls[Name]['result'];

export interface Page<Item> {
  readonly items: readonly Item[];
  /** Where the next page begins, or null if this is the last page. */
  readonly cursor: string | null;
}

/** The parts of a bucket's policy on which tables and queues depend. */
export interface BucketTraits {
  readonly areKeysTogether: boolean;
  /** Whether no bucket of the cluster can keep its keys together. */
  readonly isAlwaysSpread: boolean;
  /** Whether keys are removed when they are idle, or to free memory. */
  readonly evicts: boolean;
  readonly ttlMs: number;
}

export interface BucketTransport extends LockQueues, Pick<CollectionCommandRunner, 'waitUntilReady'> {
  /** The name of the bucket. */
  readonly name: string;
  /** The URL or absolute directory, if the store is a `Quoin`. */
  readonly location?: string | undefined;
  call<Name extends KeyCallName>(
    name: Name,
    key: Bytes,
    args: KeyCallArguments<Name>,
    signal?: AbortSignal,
  ): Promise<KeyCallResult<Name>>;
  runCommand(command: CollectionCommand, fencingToken?: number, signal?: AbortSignal): Promise<PlainReply>;
  /** Applies all steps atomically. Rejects with CONDITION_FAILED if a key does not have the expected version. */
  commit(steps: readonly TransactionStep[], fencingToken?: number, signal?: AbortSignal): Promise<true>;
  readTraits(signal?: AbortSignal): Promise<BucketTraits>;
  /** Returns the ids of the node that answers, and of its cluster. */
  readIdentity(signal?: AbortSignal): Promise<NodeIdentity>;
  /** Reads a page of keys; without a cursor, the first one. */
  listKeys(prefix: Buffer, limit: number, cursor?: string, signal?: AbortSignal): Promise<Page<Buffer>>;
  /** Reads a page of entries in key order; without a cursor, the first one. */
  listEntries(
    query: EntriesRequest,
    limit: number,
    cursor?: string,
    signal?: AbortSignal,
  ): Promise<Page<KeyedEntry>>;
  /** Waits for changes after a position. Without a position it only returns where a new watch starts. */
  readChanges(prefix: Buffer, after: string | undefined, signal: AbortSignal): Promise<ChangesPage>;
  /** Returns the keys that have changed after a position. Near caches use it. */
  changedKeys(after: string | undefined, waitMs: number): Promise<InvalidationBatch>;
}
