/**
 * The load generator. Closed loop: every client keeps a number of operations in flight and sends the next when one is answered.
 * Open loop: operations are due at a fixed rate; a late answer does not delay the next one, and latency counts from when an
 * operation was due, so a store that stalls cannot hide it by slowing its clients down (no coordinated omission).
 *
 * A load of a number of requests ends with an error when a connection ends. A load with a duration continues: pending requests
 * count as errors, and the client connects to the next node, so that nodes can be killed meanwhile.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { QuoinError } from '../../src/base/errors.js';
import { encodeRequest, LoadConnection } from './connection.js';
import type { LoadOptions } from './options.js';
import { fetchRoutedTargets, type RoutedTarget, unknownBucket } from './routes.js';
import { type Figures, LoadStatistics } from './statistics.js';
import { type Operation, type OperationKind, Workload } from './workload.js';

/** The figures of one second. */
export interface SecondFigures extends Figures {
  /** Counted from 1. */
  readonly second: number;
}

export interface LoadResult extends Figures {
  readonly seconds: number;
  readonly ratePerSecond: number;
  readonly operations: Partial<Readonly<Record<OperationKind, Figures>>>;
  readonly perSecond: readonly SecondFigures[];
  /** Number of commands that the nodes executed during the load, if they were queried. */
  readonly served?: number;
  /** Processor time of all nodes per request, if they were queried. */
  readonly processorMicros?: number;
}

export interface LoadObserver {
  readonly onSecond?: (figures: SecondFigures) => void;
  /** Called each second and at the end, with everything since the beginning. */
  readonly onMeasured?: (seconds: number, statistics: LoadStatistics) => void;
  /** Stops the load early. */
  readonly stop?: AbortSignal;
}

/** Computes the result of one load, or of several combined. */
export function computeLoadResult(
  statistics: LoadStatistics,
  seconds: number,
  perSecond: readonly SecondFigures[],
): LoadResult {
  const { requests, errors, latencyMs } = statistics.total();
  const operations = statistics.byKind();
  return { requests, errors, seconds, ratePerSecond: requests / seconds, latencyMs, operations, perSecond };
}

/** In an open loop, the run fails once this many operations are pending. */
const MAX_PENDING = 1_000_000;
const OPEN_LOOP_TICK_MS = 1;
/** How long to wait for pending replies after the load has ended. */
const DRAIN_TIMEOUT_MS = 5000;
const RECONNECT_EVERY_MS = 100;

/** xorshift32: the same keys for the same seed, at no cost. */
function randomSource(seed: number): () => number {
  let state = (seed * 2654435761 + 1) | 0 || 1;
  return () => {
    state ^= state << 13;
    state ^= state >>> 17;
    state ^= state << 5;
    return (state >>> 0) / 2 ** 32;
  };
}

class LoadRun {
  readonly #options: LoadOptions;
  readonly #workload: Workload;
  readonly #statistics = new LoadStatistics();
  readonly #observer: LoadObserver;
  readonly #perSecond: SecondFigures[] = [];
  #thisSecond = new LoadStatistics();
  #targets: readonly RoutedTarget[];
  /** The connection of each client; undefined while it is disconnected. */
  readonly #connections: (LoadConnection | undefined)[] = [];
  /** The operations in flight and their due times. A tag is an index into these arrays. */
  readonly #operations: (Operation | undefined)[] = [];
  readonly #due: Float64Array;
  #sent = 0;
  #completed = 0;
  /** Set once no more requests may be sent. */
  #isOver = false;
  #finish: (error?: Error) => void = () => {};

  constructor(options: LoadOptions, observer: LoadObserver) {
    const { part = { index: 0, count: 1 } } = options;
    const { keys, valueBytes, readRatio, seed, ratePerSecond, clients, pipeline } = options;
    const readsAndWrites = { read: readRatio, update: 1 - readRatio };
    this.#options = options;
    this.#targets = options.targets;
    this.#observer = observer;
    this.#workload = new Workload({
      mix: options.mix ?? { distribution: 'uniform', shares: readsAndWrites },
      keys,
      inserts: { first: keys + part.index, step: part.count },
      valueBytes,
      random: randomSource(seed + part.index),
    });
    this.#due = new Float64Array(ratePerSecond > 0 ? MAX_PENDING : clients * pipeline);
  }

  async run(): Promise<LoadResult> {
    const { clients, ratePerSecond, durationMs, route, bucket } = this.#options;
    const timers: NodeJS.Timeout[] = [];
    if (route !== undefined)
      this.#targets = await fetchRoutedTargets(this.#targets[0]!, route, bucket, this.#options.login);
    try {
      for (let client = 0; client < clients; client++)
        this.#connections[client] = await this.#connect(client, client);
      const started = performance.now();
      await new Promise<void>((resolve, reject) => {
        this.#finish = (error) => (error === undefined ? resolve() : reject(error));
        timers.push(setInterval(() => this.#endSecond(), 1000));
        this.#observer.stop?.addEventListener('abort', () => this.#stopSending());
        if (durationMs !== undefined) timers.push(setTimeout(() => this.#stopSending(), durationMs));
        if (ratePerSecond > 0) timers.push(this.#startOpenLoop());
        else for (const client of this.#connections.keys()) this.#fill(client);
      });
      const seconds = (performance.now() - started) / 1000;
      this.#observer.onMeasured?.(seconds, this.#statistics);
      return computeLoadResult(this.#statistics, seconds, this.#perSecond);
    } finally {
      this.#isOver = true;
      this.#finish = () => {};
      for (const timer of timers) clearTimeout(timer);
      for (const connection of this.#connections) connection?.close();
    }
  }

  /** Connects a client to one of the nodes, logs in, and selects its bucket. */
  async #connect(client: number, node: number): Promise<LoadConnection> {
    const { bucket, route, login } = this.#options;
    const target = this.#targets[node % this.#targets.length]!;
    let onSetUp: ((isError: boolean, closing?: Error) => void) | undefined;
    const connection = await LoadConnection.open(target.host, target.port, {
      onReply: (tag, isError) => {
        if (tag >= 0) this.#onReply(client, connection, tag, isError);
        else onSetUp?.(isError);
      },
      onClose: (pending, reason) => {
        const error = new QuoinError(
          'UNREACHABLE',
          `${target.host}:${target.port}: ${reason}, ${pending} requests unanswered`,
        );
        onSetUp?.(true, error);
        this.#onClose(client, node, connection, error);
      },
    });
    const setUp = (request: readonly string[], createError: () => Error): Promise<void> =>
      new Promise<void>((resolve, reject) => {
        onSetUp = (isError, closing) => (isError ? reject(closing ?? createError()) : resolve());
        connection.send(encodeRequest(request), [-1]);
      }).catch((error: unknown) => {
        connection.close();
        throw error;
      });
    if (login !== undefined && login.password !== '') {
      const user = login.username || 'default';
      await setUp(
        ['AUTH', user, login.password],
        () =>
          new QuoinError(
            'NOT_AUTHENTICATED',
            `${target.host}:${target.port} does not accept the login of '${user}'`,
          ),
      );
    }
    if (bucket !== undefined) await setUp(['SELECT', bucket], () => unknownBucket(bucket));
    if (route === 'members') connection.send(encodeRequest(['READONLY']), [-1]);
    return connection;
  }

  #onClose(client: number, node: number, connection: LoadConnection, error: Error): void {
    if (this.#connections[client] !== connection) return;
    if (this.#options.durationMs === undefined) {
      const areAllClosed = this.#connections.every((each) => each === undefined || each.closed);
      if (connection.pendingCount > 0 || areAllClosed) this.#finish(error);
      return;
    }
    this.#connections[client] = undefined;
    for (const tag of connection.pendingTags()) this.#record(tag, true);
    void this.#reconnect(client, node + 1);
  }

  /** Tries one node after the other, as long as the load lasts. */
  async #reconnect(client: number, firstNode: number): Promise<void> {
    for (let node = firstNode; !this.#isOver; node++) {
      try {
        const connection = await this.#connect(client, node);
        this.#connections[client] = connection;
        if (this.#isOver) connection.close();
        else if (this.#options.ratePerSecond === 0) this.#fill(client);
        return;
      } catch {
        // The node is down, or not ready yet.
        await delay(RECONNECT_EVERY_MS);
      }
    }
  }

  /** Closed loop: a tag for each operation that a client may have in flight. */
  #fill(client: number): void {
    const { pipeline } = this.#options;
    const bytes: Buffer[] = [];
    const tags: number[] = [];
    for (let i = 0; i < pipeline && this.#mayBegin(); i++) {
      const tag = client * pipeline + i;
      bytes.push(this.#begin(client, tag, performance.now()));
      tags.push(tag);
    }
    if (tags.length > 0) this.#connections[client]?.send(Buffer.concat(bytes), tags);
  }

  #mayBegin(): boolean {
    return !this.#isOver && this.#sent < this.#options.requests;
  }

  #begin(client: number, tag: number, dueMs: number): Buffer {
    const operation = this.#workload.next(this.#targets[client % this.#targets.length]!.slots);
    this.#operations[tag] = operation;
    this.#due[tag] = dueMs;
    this.#sent++;
    return operation.request;
  }

  #startOpenLoop(): NodeJS.Timeout {
    const { ratePerSecond, requests, clients } = this.#options;
    const started = performance.now();
    return setInterval(() => {
      const now = performance.now();
      const dueByNow = Math.min(requests, Math.floor(((now - started) * ratePerSecond) / 1000));
      while (!this.#isOver && this.#sent < dueByNow) {
        if (this.#sent - this.#completed >= MAX_PENDING) {
          this.#finish(
            new QuoinError('OVERLOADED', `${MAX_PENDING} requests are unanswered`, {
              remedy: 'Use a lower --rate: the store cannot keep up with this one.',
            }),
          );
          return;
        }
        const number = this.#sent;
        const tag = number % MAX_PENDING;
        const request = this.#begin(number % clients, tag, started + (number * 1000) / ratePerSecond);
        const connection = this.#connectionFor(number);
        if (connection === undefined) this.#record(tag, true);
        else connection.send(request, [tag]);
      }
    }, OPEN_LOOP_TICK_MS);
  }

  /** Picks connections round-robin, skipping clients that are disconnected. */
  #connectionFor(number: number): LoadConnection | undefined {
    const { length } = this.#connections;
    const own = this.#connections[number % length];
    return own?.closed === false ? own : this.#connections.find((other) => other?.closed === false);
  }

  #onReply(client: number, connection: LoadConnection, tag: number, isError: boolean): void {
    const followUp = isError ? undefined : this.#operations[tag]?.followUp;
    if (followUp !== undefined) {
      this.#operations[tag] = { ...this.#operations[tag]!, followUp: undefined };
      connection.send(followUp, [tag]);
      return;
    }
    this.#record(tag, isError);
    // The next batch is sent in one write, once the whole pipeline has its replies.
    if (this.#options.ratePerSecond === 0 && connection.pendingCount === 0) this.#fill(client);
  }

  /** Records a completed operation. */
  #record(tag: number, isError: boolean): void {
    const operation = this.#operations[tag]!;
    this.#workload.finished(operation);
    const latencyMs = performance.now() - this.#due[tag]!;
    this.#statistics.record(operation.kind, latencyMs, isError);
    this.#thisSecond.record(operation.kind, latencyMs, isError);
    this.#completed++;
    if (this.#completed >= (this.#isOver ? this.#sent : this.#options.requests)) this.#finish();
  }

  #stopSending(): void {
    this.#isOver = true;
    if (this.#completed >= this.#sent) this.#finish();
    else
      setTimeout(() => {
        for (const connection of this.#connections)
          for (const tag of connection?.pendingTags() ?? []) this.#record(tag, true);
      }, DRAIN_TIMEOUT_MS).unref();
  }

  #endSecond(): void {
    const figures = { second: this.#perSecond.length + 1, ...this.#thisSecond.total() };
    this.#thisSecond = new LoadStatistics();
    this.#perSecond.push(figures);
    this.#observer.onSecond?.(figures);
    this.#observer.onMeasured?.(figures.second, this.#statistics);
  }
}

/** Runs the load to completion. Rejects when a server refuses or closes a connection. */
export function runLoad(options: LoadOptions, observer: LoadObserver = {}): Promise<LoadResult> {
  return new LoadRun(options, observer).run();
}
