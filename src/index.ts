/**
 * Quoin inside an application.
 *
 * ```ts
 * import { Quoin } from 'quoin';
 *
 * const db = new Quoin('./.data/quoin');
 * const users = db.bucket('default');
 * await users.set('ada', '{"name":"Ada"}');
 * console.log(await users.getText('ada'));
 * ```
 *
 * @module quoin
 */
/// <reference types="node" preserve="true" />

export type { NodeAddresses } from './api/serve.js';
export { ERRORS, type ErrorCode, QuoinError, type SchemaIssue } from './base/errors.js';
export type { Logger } from './base/logger.js';
export type {
  Bucket,
  Bytes,
  CallOptions,
  ChangeOptions,
  CompareAndSetOptions,
  DeleteOptions,
  EntriesOptions,
  Entry,
  ExpiryOptions,
  HasOptions,
  JsonBucket,
  JsonChange,
  JsonEntry,
  JsonKeyedEntry,
  KeyedEntry,
  ReadOptions,
  ScanOptions,
  WriteOptions,
} from './client/bucket/bucket.js';
export type { Change, Changes, WatchOptions } from './client/bucket/changes.js';
export type { BucketOptions } from './client/bucket/create-bucket.js';
export type { ChannelEvent, SubscribeOptions, Subscription } from './client/channels/subscription.js';
export type * from './client/collections/stream-types.js';
export type * from './client/collections/types.js';
export { InvalidValueError } from './client/json/invalid-value-error.js';
export type * from './client/json/options.js';
export type { StandardSchema } from './client/json/standard-schema.js';
export type {
  AcquiredLock,
  ElectionOptions,
  HeldLock,
  LockOptions,
  ScheduledJob,
  ScheduledRun,
  ScheduleOptions,
} from './client/locks/options.js';
export type { HandleOptions, NearCacheOptions } from './client/near-cache/options.js';
export { PermanentJobError } from './client/queues/permanent-job-error.js';
export type * from './client/queues/producer.js';
export { RetryJobError, type RetryJobOptions } from './client/queues/retry-job-error.js';
export type * from './client/queues/types.js';
export type { Store } from './client/store.js';
export { isNull, oneOf, range } from './client/tables/lookups/conditions.js';
export type * from './client/tables/types.js';
export type * from './client/transactions/types.js';
export { type EmbeddedCluster, type StartClusterOptions, startCluster } from './embed/cluster.js';
export type { OpenedStore } from './embed/directory-store.js';
export type { EmbeddedNode } from './embed/embedded-node.js';
export { Quoin } from './embed/lazy/quoin.js';
export { type OpenOptions, open } from './embed/open.js';
export { type StartNodeOptions, startNode } from './embed/start.js';
