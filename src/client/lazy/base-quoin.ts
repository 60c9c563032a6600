/**
 * What the classes `Quoin` of `quoin` and `quoin/client` share.
 *
 * Invariants:
 * - declaring a bucket, a table or a queue opens nothing;
 * - once a test store has been chosen, the own location is never opened.
 */

import { invariant, QuoinError } from '../../base/errors.js';
import { checkBucketName } from '../bucket/arguments.js';
import {
  type Bucket,
  type Bytes,
  type CallOptions,
  type ChangeOptions,
  copyToBuffer,
} from '../bucket/bucket.js';
import type { BucketOptions } from '../bucket/create-bucket.js';
import { checkChannelName, PUBLISH_OPTIONS, SUBSCRIBE_OPTIONS } from '../channels/channels.js';
import type { SubscribeOptions, Subscription } from '../channels/subscription.js';
import { parseDefaultBucket, TLS_OPTIONS } from '../client.js';
import type { StandardSchema } from '../json/standard-schema.js';
import { KnownOptions } from '../known-options.js';
import { NearCaches } from '../near-cache/near-caches.js';
import type { HandleOptions } from '../near-cache/options.js';
import { isClusterAddress, type OpenUrlOptions, parseStoreLocation } from '../open-url.js';
import type { JobQueue, QueueOptions } from '../queues/types.js';
import type { Store } from '../store.js';
import type {
  IndexFields,
  KeyFields,
  MigrationPreview,
  PrepareOptions,
  SnapshotRow,
  SnapshotTable,
  Table,
  TableOptions,
} from '../tables/types.js';
import { callOutside } from '../transactions/outer-calls.js';
import type { Transaction } from '../transactions/types.js';
import { DeclaredTables } from './declared-tables.js';
import { LazyBucket } from './lazy-bucket.js';
import { type LazyCallOptions, LazyStore, type StoreSource } from './lazy-store.js';
import { subscribeLazily } from './lazy-subscription.js';
import { noteSubstituted, SUBSTITUTE, type Substitution } from './substitution.js';

const CALL_OPTIONS = new KnownOptions<CallOptions>('a store', { signal: true });

function findDefaultBucket(urlOrDirectory: string | URL): string {
  try {
    const location = parseStoreLocation(urlOrDirectory);
    return isClusterAddress(location) ? parseDefaultBucket(location) : 'default';
  } catch {
    // A build often lacks the variable with the location, so only the first call reports a wrong one.
    return 'default';
  }
}

export abstract class BaseQuoin implements Store {
  readonly #buckets: readonly BucketOptions[];
  readonly #tables: DeclaredTables;
  readonly #default: LazyBucket;
  readonly #nearCaches = new NearCaches();
  readonly #location: string | undefined;
  #lazy: LazyStore;

  protected constructor(location: string | URL, options: OpenUrlOptions, source: StoreSource) {
    TLS_OPTIONS.check(options.tls);
    const name = findDefaultBucket(location);
    this.#buckets = options.buckets ?? [];
    this.#location = source.location;
    this.#lazy = new LazyStore(source);
    this.#tables = new DeclaredTables(name);
    this.#default = this.#createHandle(name);
    Object.defineProperty(this, SUBSTITUTE, { value: () => this.#substitute() });
  }

  /** The address for Redis clients, if the store has a Redis port. It is undefined until `ready()` has resolved. */
  get url(): string | undefined {
    return this.#lazy.opened?.url;
  }

  /** The Unix socket for Redis clients, if the store is a shared directory. It is undefined until `ready()` has resolved. */
  get socketPath(): string | undefined {
    return this.#lazy.opened?.socketPath;
  }

  /** Opens the store, as any other call does. A URL is contacted only if `buckets` has to be applied. */
  ready(options?: CallOptions): Promise<void> {
    return this.withStore(() => Promise.resolve(), options);
  }

  /** Returns a handle on a bucket. A missing bucket is reported by the first call. */
  bucket(name = this.#default.name, options?: HandleOptions): Bucket {
    const handle = name === this.#default.name ? this.#default : this.#createHandle(checkBucketName(name));
    return this.#nearCaches.getHandle(handle, options);
  }

  /** Declares a table in the default bucket. */
  table<
    Input extends object,
    Row extends object,
    const Key extends KeyFields<Row>,
    const Unique extends IndexFields<Row> = Record<never, never>,
    const Ordered extends IndexFields<Row> = Record<never, never>,
    Name extends string = string,
  >(
    name: Name,
    schema: StandardSchema<Input, Row>,
    options: TableOptions<Key, Unique, Ordered>,
  ): Table<{ input: Input; row: Row; key: Key; unique: Unique; indexes: Ordered }, Name> {
    return this.#default.table(name, schema, options);
  }

  /** Yields all rows of some tables of the default bucket as of one moment, while writes go on. */
  snapshot<const Tables extends readonly SnapshotTable[]>(
    tables: Tables,
    options?: CallOptions,
  ): AsyncIterable<SnapshotRow<Tables[number]>> {
    return this.#default.snapshot(tables, options);
  }

  /** Declares a queue in the default bucket. */
  queue<Input, Value>(
    name: string,
    schema: StandardSchema<Input, Value>,
    options?: QueueOptions<NoInfer<Value>>,
  ): JobQueue<Input, Value> {
    return this.#default.queue(name, schema, options);
  }

  /** Runs a transaction in the default bucket. */
  transaction<Result>(
    work: (tx: Transaction) => Result | Promise<Result>,
    options?: ChangeOptions,
  ): Promise<Result> {
    return this.#default.transaction(work, options);
  }

  outside<Result>(work: () => Result): Result {
    return callOutside(work);
  }

  /** Reports what a migration would do to each table, by its name, which is `BUCKET/NAME` outside the default bucket. */
  prepare(options: CallOptions & { readonly dryRun: true }): Promise<Record<string, MigrationPreview>>;
  /** Migrates all declared tables, one after the other. Rejects if no table is declared. A new table needs no such call. */
  prepare(options?: CallOptions & { readonly dryRun?: false }): Promise<void>;
  /** Does one or the other, as `dryRun` says. */
  prepare(options?: PrepareOptions): Promise<Record<string, MigrationPreview> | undefined>;
  prepare(options?: PrepareOptions): Promise<unknown> {
    return this.#tables.prepare(options);
  }

  async createBucket(policy: BucketOptions, options?: CallOptions): Promise<Bucket> {
    const { name } = await this.withStore((store) => store.createBucket(policy, options), options);
    return this.bucket(name);
  }

  async publish(channel: string, message: Bytes, options?: CallOptions): Promise<number> {
    PUBLISH_OPTIONS.check(options);
    const own = copyToBuffer(message);
    return await this.#lazy.run((store) => store.publish(channel, own, options), {
      signal: options?.signal,
      sizeBytes: own.length,
    });
  }

  subscribe(channel: string, options: SubscribeOptions = {}): Subscription {
    SUBSCRIBE_OPTIONS.check(options);
    return subscribeLazily(this.#lazy, checkChannelName(channel), options);
  }

  /** Ends the store with its workers, watches and subscriptions. Later calls reject with CLOSED. A script ends without it. */
  close(): Promise<void> {
    this.#nearCaches.clear();
    return this.#lazy.close();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  protected async withStore<Result>(
    call: (store: Store) => Promise<Result>,
    options: CallOptions | undefined,
    opening?: Pick<LazyCallOptions, 'mustExist'>,
  ): Promise<Result> {
    CALL_OPTIONS.check(options);
    return await this.#lazy.run(call, { ...opening, signal: options?.signal });
  }

  #createHandle(name: string): LazyBucket {
    return new LazyBucket(name, () => this.#lazy, this.#tables);
  }

  #substitute(): Substitution {
    const { source: previous, hasBegun, closing } = this.#lazy;
    if (previous.isTestStore !== true && hasBegun)
      throw new QuoinError('WRONG_ARGUMENTS', 'for: this Quoin has already begun to open its own location', {
        remedy: 'Create the test store before the first call, and start no worker when a module is imported.',
      });
    if (previous.isTestStore === true && !closing.aborted)
      throw new QuoinError('WRONG_ARGUMENTS', 'for: this Quoin already has a test store', {
        remedy: 'Call reset() of that store between tests, or stop it first.',
      });
    let starting: Promise<Store> | undefined;
    const source: StoreSource = {
      isTestStore: true,
      open: () => {
        invariant(starting !== undefined, 'a test store starts before the next call');
        return starting;
      },
    };
    // A transaction that has not made its first call yet is bound to the own location.
    void this.#lazy.close('a test store has taken the place of the store');
    this.#lazy = new LazyStore(source);
    const forget = this.#location === undefined ? undefined : noteSubstituted(this.#location);
    const isCurrent = (): boolean => this.#lazy.source === source && !this.#lazy.closing.aborted;
    const { name } = this.#default;
    const isListed = name === 'default' || this.#buckets.some((policy) => policy.name === name);
    return {
      buckets: isListed ? this.#buckets : [...this.#buckets, { name }],
      use: (store) => {
        starting = store;
        return this.ready();
      },
      reset: () => {
        if (!isCurrent()) return;
        void this.#lazy.close('the test store was reset');
        this.#lazy = new LazyStore(source, this.#lazy.opened);
      },
      clearNearCaches: () => this.#nearCaches.clear(),
      stop: () => {
        forget?.();
        if (isCurrent()) void this.#lazy.close('the test store was stopped');
      },
    };
  }
}
