/** The public types of `quoin/testing`. */
import type { Logger } from '../base/logger.js';
import type { Bucket } from '../client/bucket/bucket.js';
import type { BucketOptions } from '../client/bucket/create-bucket.js';
import type { HandleOptions } from '../client/near-cache/options.js';
import type { Store } from '../client/store.js';

export interface TestStoreOptions {
  /**
   * The application's `Quoin`, before its first call. It then uses this store and its clock, and never its own location. The store gets
   * its `buckets`, and keeps no idle process alive.
   */
  readonly for?: Store & { ready(): Promise<void> };
  /** Buckets in addition to the built-in ones. They exist again, empty, after each reset. */
  readonly buckets?: readonly BucketOptions[];
  /** `redis`: databases 0 to 15 as in Redis, instead of the built-in buckets. */
  readonly preset?: 'redis';
  /** Gets the nodes' log lines of level `info` and above. Default: they are dropped. */
  readonly logger?: Logger;
}

export interface TestClusterOptions extends TestStoreOptions {
  /** From 1 to 7. Their ids are `n1`, `n2` and so on. Default: 3. */
  readonly nodes?: number;
}

/** Real time, plus all that the test has added since the last reset. */
export interface TestClock {
  /** Milliseconds since 1970. */
  now(): number;
  /**
   * Jumps ahead: keys expire, leases and waits run out, and jobs that are due run. Resolves when the calls that follow from it
   * have been answered.
   */
  advance(durationMs: number): Promise<void>;
}

export interface TestStore extends Store {
  /** `redis://127.0.0.1:PORT`, for Redis clients and `quoin/client`. It does not change until `close`. */
  readonly url: string;
  /** `http://127.0.0.1:PORT`, for the HTTP API. Upstash's packages take it with `/v1/upstash/default` appended. */
  readonly httpUrl: string;
  readonly clock: TestClock;
  /** Returns a handle on a bucket, which stays valid through resets. */
  bucket(name?: string, options?: HandleOptions): Bucket;
  /** Replaces the store by a new one. Watches, locks, jobs, workers and blocked calls end; clients keep their scripts and subscriptions. */
  reset(): Promise<void>;
  /** Ends the store and closes its connections. */
  close(): Promise<void>;
}

/** One node of a test cluster. Unlike the cluster's own, its `url` and handles do not fail over. */
export interface TestNode {
  readonly id: string;
  readonly url: string;
  bucket(name?: string, options?: HandleOptions): Bucket;
}

/** Its URLs and handles use the first node that runs and is not isolated. A reset also undoes all faults. */
export interface TestCluster extends TestStore {
  readonly nodes: readonly TestNode[];
  /** Resolves to the id of the node that leads the bucket `default`, after any election. Rejects with NO_LEADER without a majority. */
  leader(): Promise<string>;
  /** Ends a node at once, as SIGKILL does. It keeps its disk. */
  kill(id: string): Promise<void>;
  /** Starts a node again from its disk, after killing it if it runs. With a majority, it resolves when requests are answered. */
  restart(id: string): Promise<void>;
  /** Cuts a node off from all other nodes. Its own clients still reach it. */
  isolate(id: string): Promise<void>;
  /** Reconnects all isolated nodes. With a majority, it resolves when requests are answered. */
  heal(): Promise<void>;
}
