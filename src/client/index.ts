/**
 * A running cluster over the network, with the same bucket handle as an embedded node.
 *
 * @module quoin/client
 */
/// <reference types="node" preserve="true" />
export { ERRORS, type ErrorCode, QuoinError, type SchemaIssue } from '../base/errors.js';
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
} from './bucket/bucket.js';
export type { Change, Changes, WatchOptions } from './bucket/changes.js';
export type { BucketOptions } from './bucket/create-bucket.js';
export type { ChannelEvent, SubscribeOptions, Subscription } from './channels/subscription.js';
export { type Client, type ConnectOptions, connect } from './client.js';
export type * from './collections/stream-types.js';
export type * from './collections/types.js';
export { InvalidValueError } from './json/invalid-value-error.js';
export type * from './json/options.js';
export type { StandardSchema } from './json/standard-schema.js';
export { openUrlQuoin as open, UrlQuoin as Quoin } from './lazy/url-quoin.js';
export type {
  AcquiredLock,
  ElectionOptions,
  HeldLock,
  LockOptions,
  ScheduledJob,
  ScheduledRun,
  ScheduleOptions,
} from './locks/options.js';
export type { HandleOptions, NearCacheOptions } from './near-cache/options.js';
export type { OpenUrlOptions as OpenOptions } from './open-url.js';
export { PermanentJobError } from './queues/permanent-job-error.js';
export type * from './queues/producer.js';
export { RetryJobError, type RetryJobOptions } from './queues/retry-job-error.js';
export type * from './queues/types.js';
export type { Store } from './store.js';
export { isNull, oneOf, range } from './tables/lookups/conditions.js';
export type * from './tables/types.js';
export type * from './transactions/types.js';
export type { TlsOptions } from './transport/tls.js';
