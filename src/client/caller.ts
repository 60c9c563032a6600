/**
 * Carries calls to the cluster. It knows the nodes, chooses one for each call, and tries again at another one until the call has an outcome or its
 * time is up.
 *
 * There are two ways to a node. Over the Redis protocol calls on keys go straight to the leader of their slot, many in flight on one connection.
 * All others go over HTTP, and so do calls on keys while there is no such connection, with long values, and when a node could not answer.
 *
 * Invariants: every call settles at its deadline or soon after; calls in flight, those that wait behind them and the bytes of all are bounded; a
 * write keeps its stamp through all its attempts, whichever way they go, so it happens once.
 */
import { QuoinError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { Attempts } from './attempts.js';
import type { Call, Transports } from './call.js';
import { ClusterPlaces } from './channel-places.js';
import { Computations } from './computations.js';
import { NoAnswer, unreachable } from './exchange.js';
import { HttpTransport } from './http-transport.js';
import { KeyCall, TOO_LONG } from './key-call.js';
import { KnownNodes } from './known-nodes.js';
import { LeaderLinks } from './leader-links.js';
import { Presence } from './locks/presence.js';
import type { Login } from './login.js';
import type { NodeAddress } from './node-choice.js';
import { builtinModule } from './platform.js';
import { RedisTransport, type RedisTransportOptions } from './redis-transport.js';
import type { PendingRequest } from './resp-client.js';
import { failureOf } from './resp-failure.js';
import { RespError, type RespValue } from './resp-reader.js';
import { Rounds } from './rounds.js';
import { onAbort, unlessAborted } from './signals.js';
import { runTraced, tracerProvider } from './tracing.js';
import { WriteSessions, type WriteStamp } from './write-sessions.js';

/** How often a call is sent over the Redis protocol before it goes on over HTTP, which has pauses between attempts. */
const MAX_PIPELINED_ATTEMPTS = 3;
/** The front of the queue that is done with is cut off now and then, so that each call costs the same. */
const COMPACTED_LENGTH = 1024;

/** For something to happen. Proxies on the way may end silent connections after half a minute. */
const LONGEST_WAIT_MS = 10_000;

const DEFAULT_ATTEMPT_TIMEOUT_MS = 4000;
/** A session of writes has as many open. */
export const MAX_INFLIGHT = 1024;
const DEFAULT_HTTP_INFLIGHT = 64;

export interface CallerOptions {
  /** HTTP addresses, or those of the Redis protocol. */
  readonly nodes: readonly NodeAddress[];
  /** Where nodes speak the Redis protocol, for calls that are commands of it; undefined: there are none. */
  readonly redis?: Pick<RedisTransportOptions, 'places' | 'clusterId' | 'goesRound'>;
  readonly login: Login;
  /** For a call with all its attempts. */
  readonly timeoutMs: number;
  /** How long one node may be silent before another is asked. */
  readonly attemptTimeoutMs?: number | undefined;
  readonly maxInflight?: number | undefined;
  /** Do writes carry stamps, by which nodes recognize a repeat? Default: true. */
  readonly exactlyOnce?: boolean;
  /** False: it makes a few calls only, for which connections to all leaders are not worth their cost. Default: true. */
  readonly linksLeaders?: boolean;
}

class CallInFlight<Result> implements PendingRequest {
  sentAtMs = 0;
  readonly #caller: Caller;
  readonly #call: Call<Result>;
  readonly #attempts: Attempts;
  readonly #deadlineMs: number;
  readonly #resolve: (result: Result) => void;
  readonly #reject: (error: unknown) => void;
  readonly #signal: AbortSignal | undefined;
  readonly #forgetSignal: (() => void) | undefined;
  #pipelinedAttempts = 0;
  #hasStarted = false;
  #isDone = false;

  constructor(
    caller: Caller,
    call: Call<Result>,
    deadlineMs: number,
    resolve: (result: Result) => void,
    reject: (error: unknown) => void,
    signal: AbortSignal | undefined,
  ) {
    this.#caller = caller;
    this.#call = call;
    this.#attempts = new Attempts(call);
    this.#deadlineMs = deadlineMs;
    this.#resolve = resolve;
    this.#reject = reject;
    this.#signal = signal;
    if (signal !== undefined) this.#forgetSignal = onAbort(signal, this.#abort);
  }

  get sizeBytes(): number {
    return this.#call.sizeBytes;
  }

  /** Its turn has come. */
  start(nowMs: number): void {
    this.#hasStarted = true;
    if (this.#signal?.aborted === true) {
      this.#abort();
      return;
    }
    if (this.isOver(nowMs)) return;
    if (this.#caller.isClosed) {
      this.#fail(new QuoinError('CLOSED', 'the client was closed'));
      return;
    }
    const { isWrite, bucket } = this.#call;
    if (isWrite && bucket !== undefined) this.#attempts.stamp = this.#caller.newStamp();
    this.#send(nowMs);
  }

  /** Sends the call to the leader of its key, or goes from node to node where there is no connection for that. */
  #send(nowMs: number): void {
    const call = this.#call;
    if (call instanceof KeyCall && call.isPipelined && this.#pipelinedAttempts++ < MAX_PIPELINED_ATTEMPTS) {
      const connection = this.#caller.links?.choose(call, nowMs);
      if (connection !== undefined) {
        call.write(connection.begin(this), this.#attempts.stamp);
        return;
      }
    }
    this.#askNodes();
  }

  answered(value: RespValue): void {
    if (this.#isDone) return;
    if (value instanceof RespError) {
      const failure = failureOf(value);
      const final = this.#attempts.refused(failure);
      if (final !== undefined) this.#fail(final);
      else if (failure.code === 'OVERTAKEN') this.#send(performance.now());
      else this.#askNodes();
      return;
    }
    let result: Result | typeof TOO_LONG;
    try {
      result = (this.#call as KeyCall<Result>).resultOf(value);
    } catch (error) {
      this.#fail(error);
      return;
    }
    if (result === TOO_LONG) this.#askNodes();
    else this.#succeed(result);
  }

  failed({ message, cause }: QuoinError): void {
    if (this.#isDone) return;
    const { isClosed, links } = this.#caller;
    const { isWrite } = this.#call;
    const final = this.#attempts.unanswered(new QuoinError('UNREACHABLE', message, { cause }), true);
    if (isClosed) this.#fail(this.#attempts.doubt ?? new QuoinError('CLOSED', 'the client was closed'));
    else if (final !== undefined) this.#fail(final);
    else {
      links?.noteTrouble();
      // Without a version it depends on the bucket whether a write may be repeated, which is asked for over HTTP.
      if (isWrite && this.#attempts.stamp?.hasVersion !== true) this.#askNodes();
      else this.#send(performance.now());
    }
  }

  isOver(nowMs: number): boolean {
    if (this.#isDone || nowMs < this.#deadlineMs) return this.#isDone;
    this.#fail(this.#attempts.givenUp(this.#caller.timeout(), this.sentAtMs > 0));
    return true;
  }

  #askNodes(): void {
    this.#caller.askNodes(this.#call, this.#attempts, this.#deadlineMs, this.#signal).then(
      (result) => this.#succeed(result),
      (error: unknown) => this.#fail(error),
    );
  }

  #succeed(result: Result): void {
    this.#end();
    this.#resolve(result);
  }

  #fail(error: unknown): void {
    this.#end();
    this.#reject(error);
  }

  /** The application no longer waits. A call that waits for its turn keeps its place until then. */
  readonly #abort = (): void => {
    const reason: unknown = this.#signal?.reason;
    if (this.#hasStarted) this.#fail(reason);
    else this.#reject(reason);
  };

  #end(): void {
    if (this.#isDone) return;
    this.#isDone = true;
    this.#forgetSignal?.();
    this.#attempts.stamp?.end();
    this.#caller.ended(this);
  }
}

export class Caller implements Transports {
  /** Undefined where the runtime has no TCP connections, or they are not wanted. */
  readonly links: LeaderLinks | undefined;
  /** Of all handles on buckets. */
  readonly computations = new Computations();
  /** Undefined where the runtime has no TCP connections, or they are not wanted. */
  readonly presence: Presence | undefined;
  isClosed = false;
  readonly #options: CallerOptions;
  readonly attemptTimeoutMs: number;
  readonly #maxInflight: number;
  readonly #sessions = new WriteSessions();
  readonly http: HttpTransport;
  readonly redis: RedisTransport;
  readonly nodes: KnownNodes;
  /** Of the calls that go from node to node. */
  readonly #endings = new Set<AbortController>();
  /** It answers what is asked in the background. */
  #backgroundNode: NodeAddress | undefined;
  #inFlight = 0;
  #heldBytes = 0;
  /** Calls that wait for their turn, from `#first` on. */
  #queue: CallInFlight<unknown>[] = [];
  #first = 0;
  #isStarting = false;

  constructor(options: CallerOptions) {
    const { nodes, redis, login, timeoutMs, maxInflight } = options;
    this.#options = options;
    this.attemptTimeoutMs = options.attemptTimeoutMs ?? Math.min(DEFAULT_ATTEMPT_TIMEOUT_MS, timeoutMs);
    this.#maxInflight = maxInflight ?? MAX_INFLIGHT;
    const silenceMs = this.attemptTimeoutMs;
    this.http = new HttpTransport({
      nodes,
      login,
      maxInflight: maxInflight ?? DEFAULT_HTTP_INFLIGHT,
      searchMs: silenceMs,
    });
    const { places = [], clusterId, goesRound = false } = redis ?? {};
    this.redis = new RedisTransport({
      places,
      clusterId,
      goesRound,
      login,
      timeoutMs,
      attemptTimeoutMs: silenceMs,
    });
    this.nodes = new KnownNodes(this.http, this.#sessions.versions, silenceMs);
    if (options.linksLeaders === false || builtinModule('node:net') === undefined) return;
    this.links = new LeaderLinks({ nodes: this.nodes, login, silenceMs });
    this.presence = new Presence(new ClusterPlaces(this.nodes, login, silenceMs, true));
  }

  /** Rejects with `QuoinError`, or with the reason of the signal. */
  run<Result>(call: Call<Result>, signal?: AbortSignal): Promise<Result> {
    const provider = tracerProvider();
    return provider === undefined
      ? this.#run(call, signal)
      : runTraced(provider, call, () => this.#run(call, signal));
  }

  #run<Result>(call: Call<Result>, signal: AbortSignal | undefined): Promise<Result> {
    return new Promise((resolve, reject) => {
      const { sizeBytes } = call;
      const waiting = this.#queue.length - this.#first;
      if (signal?.aborted === true) reject(signal.reason as Error);
      else if (this.isClosed) reject(new QuoinError('CLOSED', 'the client is closed'));
      else if (this.#heldBytes + sizeBytes > LIMITS.maxClientBytes)
        reject(new QuoinError('OVERLOADED', 'the calls in flight hold too many bytes'));
      else if (waiting >= LIMITS.maxClientQueue)
        reject(new QuoinError('OVERLOADED', 'too many calls wait for their turn'));
      else {
        const nowMs = performance.now();
        const deadlineMs = nowMs + this.#options.timeoutMs;
        const inFlight = new CallInFlight(this, call, deadlineMs, resolve, reject, signal);
        this.#heldBytes += sizeBytes;
        if (this.#inFlight < this.#maxInflight) {
          this.#inFlight++;
          inFlight.start(nowMs);
        } else this.#queue.push(inFlight as CallInFlight<unknown>);
      }
    });
  }

  /** Ends all connections and all calls. */
  close(): void {
    this.isClosed = true;
    this.presence?.close();
    this.links?.close();
    for (const ending of this.#endings) ending.abort(new QuoinError('CLOSED', 'the client was closed'));
    this.nodes.close();
    this.http.close();
    this.redis.close();
  }

  /** For a write that begins; undefined: it is not to be sent twice. */
  newStamp(): WriteStamp | undefined {
    return this.#options.exactlyOnce === false ? undefined : this.#sessions.begin();
  }

  /** Waits for an answer that may take long, and holds up no other call. `waitMs`: less than the time of a call. */
  async wait<Result>(callFor: (waitMs: number) => Call<Result>, signal: AbortSignal): Promise<Result> {
    signal.throwIfAborted();
    if (this.isClosed) throw new QuoinError('CLOSED', 'the client is closed');
    const { timeoutMs } = this.#options;
    const call = callFor(Math.min(LONGEST_WAIT_MS, Math.floor(timeoutMs / 2)));
    const asking = this.askNodes(call, new Attempts(call), performance.now() + timeoutMs, signal);
    return await unlessAborted(asking, signal);
  }

  /**
   * Asks one node, which may take `waitMs` longer than for any other answer. It keeps no process alive. Rejects with `QuoinError`, and asks another node
   * the next time.
   */
  async askInBackground<Result>(call: Call<Result>, waitMs: number): Promise<Result> {
    if (this.isClosed) throw new QuoinError('CLOSED', 'the client is closed');
    const nodes = call.nodesAmong(this);
    // By chance, so that clients spread over all nodes.
    const node = this.#backgroundNode ?? nodes.all[Math.floor(Math.random() * nodes.all.length)]!;
    this.#backgroundNode = node;
    const ending = new AbortController();
    this.#endings.add(ending);
    try {
      const silenceMs = waitMs + this.attemptTimeoutMs;
      return await call.attempt(this, { node, silenceMs, signal: ending.signal, stamp: undefined });
    } catch (error) {
      if (this.isClosed) throw new QuoinError('CLOSED', 'the client was closed', { cause: error });
      this.#backgroundNode = nodes.next(new Set([node]), performance.now());
      throw error instanceof NoAnswer ? unreachable(node, error) : error;
    } finally {
      this.#endings.delete(ending);
    }
  }

  /** Takes a call from node to node until it has an outcome or its time is up. Rejects with `QuoinError`. */
  async askNodes<Result>(
    call: Call<Result>,
    attempts: Attempts,
    deadlineMs: number,
    signal: AbortSignal | undefined,
  ): Promise<Result> {
    const ending = new AbortController();
    const abort = (): void => ending.abort(new QuoinError('CLOSED', 'the application has ended the call'));
    const forgetSignal = signal && onAbort(signal, abort);
    const leftMs = Math.max(0, deadlineMs - performance.now());
    const deadline = setTimeout(() => ending.abort(this.timeout()), leftMs);
    this.#endings.add(ending);
    try {
      return await new Rounds(call, attempts, {
        transports: this,
        silenceMs: call.isPatient ? this.#options.timeoutMs : (call.silenceMs ?? this.attemptTimeoutMs),
        signal: ending.signal,
      }).run();
    } finally {
      clearTimeout(deadline);
      forgetSignal?.();
      this.#endings.delete(ending);
    }
  }

  timeout(): QuoinError {
    return new QuoinError('TIMEOUT', `no answer within ${this.#options.timeoutMs} ms`);
  }

  /** A call has settled: the next one takes its place. */
  ended(call: { readonly sizeBytes: number }): void {
    this.#heldBytes -= call.sizeBytes;
    this.#inFlight--;
    // Calls whose time is up end within the loop.
    if (this.#first === this.#queue.length || this.#isStarting) return;
    this.#isStarting = true;
    const nowMs = performance.now();
    while (this.#first < this.#queue.length && this.#inFlight < this.#maxInflight) {
      const next = this.#queue[this.#first++]!;
      this.#inFlight++;
      next.start(nowMs);
    }
    this.#isStarting = false;
    if (this.#first < this.#queue.length && this.#first < COMPACTED_LENGTH) return;
    this.#queue = this.#queue.slice(this.#first);
    this.#first = 0;
  }
}
