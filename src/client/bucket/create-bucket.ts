/** `createBucket`, which clients, embedded nodes and embedded clusters have in common, and the client's request for it. */

import type { JsonObject } from '../../base/encoding/json-values.js';
import { QuoinError } from '../../base/errors.js';
import { JsonCall } from '../calls/json-call.js';
import { KnownOptions } from '../known-options.js';
import type { CallDispatcher } from '../transport/call-dispatcher.js';
import { checkBucketName } from './arguments.js';
import type { Bucket, CallOptions } from './bucket.js';
import { hasErrorCode } from './key-errors.js';

/** The name and policy of a bucket, with the keys of `buckets` in the configuration file. */
export interface BucketOptions {
  readonly name: string;
  /** Default: `raft`. */
  readonly replication?: 'raft' | 'mencius' | 'primary' | 'quorum';
  /** Default: `lmdb`. */
  readonly engine?: 'memory' | 'lmdb' | 'rocksdb';
  /**
   * With `together`, all keys are in one group, and a transaction may use any of them. That is the default, except for `quorum`
   * buckets, sharded stores and rings, whose keys are `spread` over all groups. A bucket that exists keeps its own.
   */
  readonly keys?: 'spread' | 'together';
  /** Time to live for keys written without one, with its unit: `30m`. Default: none. */
  readonly ttl?: string;
  /**
   * The replicas of each key of a `quorum` bucket (`n`), and how many must respond to a read (`r`) and acknowledge a write (`w`).
   * Default: 3 replicas, and a majority for both.
   */
  readonly n?: number;
  readonly r?: number;
  readonly w?: number;
  readonly readRepair?: boolean;
  readonly hintedHandoff?: boolean;
  readonly antiEntropy?: boolean;
  /** Replicas in addition to the primary that must have a write to a `primary` bucket before it is acknowledged. Default: 1. */
  readonly acks?: 0 | 1 | 'all';
  readonly firstFound?: boolean;
  readonly durable?: boolean;
  /** Engine `memory` only: keys that are not used for this time are removed, with its unit. Default: never. */
  readonly maxIdle?: string;
  /** Engine `memory` only: bytes, or a size such as `1gb`, that the bucket may use on each node. Default: no bound. */
  readonly maxMemory?: number | string;
  /** Which keys are removed when `maxMemory` is reached. Default: `noeviction`, and writes are refused. */
  readonly eviction?: 'noeviction' | 'lru' | 'lfu';
  /** How much change history is kept on disk, so that a watcher can resume after a long time: bytes, or a size such as `1gb`. */
  readonly history?: number | string;
}

export interface BucketCreator {
  /**
   * Creates a bucket, unless it exists with the same policy, and resolves with a handle on it. Rejects with BUCKET_EXISTS when it
   * has another policy. The call is safe to repeat, also after OUTCOME_UNKNOWN.
   */
  createBucket(policy: BucketOptions, options?: CallOptions): Promise<Bucket>;
}

/** Converts a policy to the JSON that a node checks. Throws WRONG_ARGUMENTS. */
export function toPolicyJson(policy: BucketOptions): JsonObject {
  if (typeof policy !== 'object' || policy === null)
    throw new QuoinError('WRONG_ARGUMENTS', "createBucket takes a policy, such as { name: 'orders' }");
  checkBucketName(policy.name);
  try {
    return JSON.parse(JSON.stringify(policy)) as JsonObject;
  } catch (cause) {
    throw new QuoinError('WRONG_ARGUMENTS', 'the policy of a bucket must be plain data', { cause });
  }
}

/** Names the default, because a node of 0.9 has another: keys live together wherever the replication allows it. */
function withKeysTogether(policy: BucketOptions): BucketOptions {
  // An invalid policy is left to the check that explains it.
  if (typeof policy !== 'object' || policy === null) return policy;
  return policy.keys !== undefined || policy.replication === 'quorum'
    ? policy
    : { ...policy, keys: 'together' };
}

const CREATE_OPTIONS = new KnownOptions<CallOptions>('createBucket', { signal: true });

/** Calls `create` with that default. Unless the policy names `keys`, it also fits a bucket or a store whose keys are spread. */
export async function createBucketTogether(
  policy: BucketOptions,
  options: CallOptions | undefined,
  create: (policy: BucketOptions, signal: AbortSignal | undefined) => Promise<void>,
): Promise<void> {
  CREATE_OPTIONS.check(options);
  const preferred = withKeysTogether(policy);
  try {
    await create(preferred, options?.signal);
  } catch (error) {
    if (preferred === policy || !hasErrorCode(error, 'BUCKET_EXISTS', 'NOT_SUPPORTED')) throw error;
    await create({ ...policy, keys: 'spread' }, options?.signal).catch((second: unknown) => {
      throw hasErrorCode(second, 'BUCKET_EXISTS') ? error : second;
    });
  }
}

class EnsureBucketCall extends JsonCall {
  override get isIdempotent(): boolean {
    return true;
  }

  /** The request is idempotent, so a node that does not respond can be abandoned for another. */
  override get usesFullTimeout(): boolean {
    return false;
  }
}

export async function requestBucket(
  caller: CallDispatcher,
  policy: BucketOptions,
  signal: AbortSignal | undefined,
): Promise<void> {
  const body = toPolicyJson(policy);
  await caller.run(new EnsureBucketCall('PUT', `/v1/buckets/${policy.name}`, body), signal);
}

/** Code of an earlier hot reload may have made the store, so the symbol is a shared one. */
const LISTED = Symbol.for('quoin.listed-bucket');

/** With these options, `createBucket` applies its policy as an entry of the option `buckets`. */
export const AS_LISTED: CallOptions & { readonly [LISTED]: true } = { [LISTED]: true };

export function isListed(options: CallOptions | undefined): boolean {
  return typeof options === 'object' && options !== null && LISTED in options;
}

/** Asks a node to apply an entry of the option `buckets`. */
export async function requestListedBucket(caller: CallDispatcher, policy: BucketOptions): Promise<void> {
  const body = toPolicyJson(policy);
  try {
    await caller.run(new EnsureBucketCall('PUT', `/v1/buckets/${policy.name}/entry`, body), undefined);
  } catch (error) {
    if (!hasErrorCode(error, 'NOT_FOUND')) throw error;
    // A node of 0.9 can only create the bucket, and cannot tell a changed entry from the work of `quoin bucket update`.
    await createBucketTogether(policy, undefined, (wanted) => requestBucket(caller, wanted, undefined)).catch(
      (cause: unknown) => {
        if (!hasErrorCode(cause, 'BUCKET_EXISTS')) throw cause;
      },
    );
  }
}
