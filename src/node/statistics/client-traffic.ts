/**
 * Client-facing statistics of a node: connections, request durations and errors by server, and requests by bucket. This is the
 * only place where they are counted. `/metrics` and the rate history read them.
 *
 * Invariant: all counters except those of open connections only grow, so a reader can subtract an earlier state.
 */
import { ERRORS, type ErrorCode } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { Durations } from './durations.js';
import { KeySampler } from './key-sampler.js';

/** The servers for clients, named as in `listen`. */
export const SERVER_NAMES = ['resp', 'http', 'grpc'] as const;

/** The ways in which requests reach a node. The program that embeds it has no connection. */
export const REQUEST_SOURCES = [...SERVER_NAMES, 'embedded'] as const;

/** The part of a connection's interface that is needed to count it. */
interface Closing {
  once(event: 'close', listener: () => void): unknown;
}

/**
 * Returns true if the cluster could not serve the request. Returns false if the request was invalid, or the error only redirects
 * a cluster client to the leader of its key.
 */
export function isClusterFault(code: ErrorCode): boolean {
  const { http } = ERRORS[code];
  return http >= 500 && http !== 501 && code !== 'NOT_LEADER';
}

/** The traffic of one server, or of the program that embeds the node. */
export class ServerTraffic {
  /** Requests that read or write keys. Others, such as PING and those of administrators, are not timed. */
  readonly reads = new Durations();
  readonly writes = new Durations();
  /** Counts of the errors returned for requests of all kinds. */
  readonly errors = new Map<ErrorCode, number>();
  openConnections = 0;
  acceptedConnections = 0;
  refusedConnections = 0;
  /** Only the Redis server counts its reads from connections. */
  receivedChunks = 0;

  /** Counts a connection until it closes, or until the returned function is called. */
  accept(connection: Closing): () => void {
    this.acceptedConnections++;
    this.openConnections++;
    let isCounted = true;
    const release = (): void => {
      if (isCounted) this.openConnections--;
      isCounted = false;
    };
    connection.once('close', release);
    return release;
  }

  refuse(): void {
    this.refusedConnections++;
  }

  fail(code: ErrorCode): void {
    // A missing key is a normal result, not an error.
    if (code === 'NOT_FOUND') return;
    this.errors.set(code, (this.errors.get(code) ?? 0) + 1);
  }

  /** Number of errors that the cluster caused. */
  get clusterFaults(): number {
    let sum = 0;
    for (const [code, count] of this.errors) if (isClusterFault(code)) sum += count;
    return sum;
  }
}

/** Requests for the keys of one bucket, from all servers and from programs that embed the node. */
export class BucketTraffic {
  readonly bucketId: number;
  reads = 0;
  writes = 0;

  constructor(bucketId: number) {
    this.bucketId = bucketId;
  }
}

export class ClientTraffic {
  readonly resp = new ServerTraffic();
  readonly http = new ServerTraffic();
  readonly grpc = new ServerTraffic();
  readonly embedded = new ServerTraffic();
  readonly keys = new KeySampler();
  /** The reads that the application's thread has answered by itself. They are also among those of `embedded`. */
  localReads = 0;
  readonly #buckets = new Map<number, BucketTraffic>();
  /** Caches the last lookup, since most requests are for the same bucket as the one before. */
  #latest = new BucketTraffic(-1);

  ofBucket(bucketId: number): BucketTraffic {
    if (this.#latest.bucketId === bucketId) return this.#latest;
    const traffic = this.#buckets.get(bucketId) ?? this.#add(bucketId);
    this.#latest = traffic;
    return traffic;
  }

  /** Such a read takes microseconds, and is not timed. */
  countLocalReads(bucketId: number, count: number): void {
    if (count === 0) return;
    this.localReads += count;
    this.embedded.reads.counts[0]! += count;
    this.ofBucket(bucketId).reads += count;
  }

  #add(bucketId: number): BucketTraffic {
    // Evict the oldest entry: ids are not reused, so dropped buckets would accumulate. An evicted bucket that still exists starts
    // again at 0, as after a restart.
    const [oldest] = this.#buckets.keys();
    if (oldest !== undefined && this.#buckets.size >= LIMITS.maxBuckets) this.#buckets.delete(oldest);
    const traffic = new BucketTraffic(bucketId);
    this.#buckets.set(bucketId, traffic);
    return traffic;
  }
}
