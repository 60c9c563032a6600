/**
 * Sends calls to the cluster. It tracks the nodes, chooses one for each call, and retries on others until the call has an outcome
 * or times out.
 *
 * There are two transports. Calls on keys and commits go over the Redis protocol straight to the leader of their slot, pipelined on one
 * connection. All other calls go over HTTP. So do calls on keys while there is no such connection, when the value is long, or
 * when a node could not serve them.
 *
 * Invariants: every call settles at its deadline or soon after; the calls in flight, the queued calls and their total bytes are
 * bounded; a write keeps its idempotency key (`requestId`) across all attempts and both transports, so it is applied once.
 */
import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { ClientCall } from '../calls/call.js';
import { CommitCall } from '../calls/commit-call.js';
import { KeyCall, VALUE_TOO_LONG } from '../calls/key-call.js';
import { ClusterChannelConnector } from '../channels/connector.js';
import { KnownNodes } from '../discovery/known-nodes.js';
import type { NodeAddress } from '../discovery/node-selector.js';
import { LockPresence } from '../locks/presence.js';
import { builtinModule } from '../platform.js';
import { onAbort, unlessAborted } from '../signals.js';
import { Attempts } from './attempts.js';
import { chooseTimeoutClock, type TimeoutClock } from './caller-clock.js';
import { NoResponseError, unreachable } from './http-exchange.js';
import { HttpTransport, type HttpTransportOptions } from './http-transport.js';
import { LeaderLinks } from './leader-links.js';
import type { Login } from './login.js';
import type { PendingRespRequest } from './resp-client.js';
import { parseErrorReply } from './resp-errors.js';
import { RespError, type RespValue } from './resp-reader.js';
import { RetryLoop } from './retries.js';
import { runTraced, tracerProvider } from './tracing.js';
import { type WriteRequestId, WriteSessions } from './write-sessions.js';

/** How many times a call is sent over the Redis protocol before it falls back to HTTP, which backs off between attempts. */
const MAX_PIPELINED_ATTEMPTS = 3;
/** The consumed front of the queue is dropped once it has this many calls, which amortizes the cost of dequeuing. */
const COMPACTED_LENGTH = 1024;

/** The longest duration of one long poll. Proxies may close idle connections after half a minute. */
const MAX_LONG_POLL_MS = 10_000;

const DEFAULT_ATTEMPT_TIMEOUT_MS = 4000;
/** Equal to the number of outstanding writes that a session allows. */
export const MAX_INFLIGHT = 1024;
const DEFAULT_HTTP_INFLIGHT = 64;

export interface CallDispatcherOptions {
  /** HTTP addresses, or those of the Redis protocol. */
  readonly nodes: readonly NodeAddress[];
  readonly pinned?: HttpTransportOptions['pinned'];
  readonly login: Login;
  /** The timeout of a call, including all its attempts. */
  readonly timeoutMs: number;
  /** How long to wait for one node to send anything before trying another. */
  readonly attemptTimeoutMs?: number | undefined;
  readonly maxInflight?: number | undefined;
  /** Whether writes carry idempotency keys, by which nodes recognize a retry. Default: true. */
  readonly exactlyOnce?: boolean;
  /** Whether to fetch the cluster view and connect to all leaders. That is not worth its cost for a client that makes only a few calls. Default: true. */
  readonly connectsToLeaders?: boolean;
}

class CallInFlight<Result> implements PendingRespRequest {
  sentAtMs = 0;
  readonly #caller: CallDispatcher;
  readonly #call: ClientCall<Result>;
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
    caller: CallDispatcher,
    call: ClientCall<Result>,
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

  /** Sends the call once an in-flight slot is free. The time is that of the dispatcher's `clock`. */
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
    if (isWrite && bucket !== undefined) this.#attempts.requestId = this.#caller.newRequestId();
    this.#send();
  }

  /** Sends the call to the leader of its key, or tries the nodes one by one if there is no connection for that. */
  #send(): void {
    const call = this.#call;
    if (call instanceof KeyCall && call.isPipelined && this.#pipelinedAttempts++ < MAX_PIPELINED_ATTEMPTS) {
      const connection = this.#caller.links?.choose(call, performance.now());
      if (connection !== undefined) {
        call.write(connection.begin(this), this.#attempts.requestId);
        return;
      }
    }
    this.#tryNodes();
  }

  onReply(value: RespValue): void {
    if (this.#isDone) return;
    if (value instanceof RespError) {
      const failure = parseErrorReply(value);
      // All values of a commit are one argument, which may exceed a limit that none of them does.
      const mayFitHttp = this.#call instanceof CommitCall && failure.code === 'VALUE_TOO_LARGE';
      const final = mayFitHttp ? undefined : this.#attempts.recordRejection(failure);
      if (final !== undefined) this.#fail(final);
      else if (failure.code === 'OVERTAKEN') this.#send();
      else this.#tryNodes();
      return;
    }
    let result: Result | typeof VALUE_TOO_LONG;
    try {
      result = (this.#call as KeyCall<Result>).decodeReply(value);
    } catch (error) {
      this.#fail(error);
      return;
    }
    if (result === VALUE_TOO_LONG) this.#tryNodes();
    else this.#succeed(result);
  }

  failed({ message, cause }: QuoinError): void {
    if (this.#isDone) return;
    const { isClosed, links } = this.#caller;
    const { isWrite } = this.#call;
    const final = this.#attempts.recordNoResponse(new QuoinError('UNREACHABLE', message, { cause }), true);
    if (isClosed)
      this.#fail(this.#attempts.ambiguousFailure ?? new QuoinError('CLOSED', 'the client was closed'));
    else if (final !== undefined) this.#fail(final);
    else {
      links?.scheduleRefresh();
      // `RetryLoop` decides whether a write without a version, or with an expired id, may be retried.
      const { requestId } = this.#attempts;
      if (isWrite && (requestId?.hasVersion !== true || requestId.hasExpired())) this.#tryNodes();
      else this.#send();
    }
  }

  isOver(nowMs: number): boolean {
    if (this.#isDone || nowMs < this.#deadlineMs) return this.#isDone;
    this.#fail(this.#attempts.toFinalError(this.#caller.timeout(), this.sentAtMs > 0));
    return true;
  }

  #tryNodes(): void {
    this.#caller.tryNodes(this.#call, this.#attempts, this.#deadlineMs, this.#signal).then(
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

  /** Handles an abort by the application. A queued call is rejected now, but stays in the queue until it is dequeued. */
  readonly #abort = (): void => {
    const reason: unknown = this.#signal?.reason;
    if (this.#hasStarted) this.#fail(reason);
    else this.#reject(reason);
  };

  #end(): void {
    if (this.#isDone) return;
    this.#isDone = true;
    this.#forgetSignal?.();
    this.#attempts.requestId?.end();
    this.#caller.ended(this);
  }
}

export class CallDispatcher {
  /** Undefined if the runtime has no TCP connections, or `connectsToLeaders` is false. */
  readonly links: LeaderLinks | undefined;
  /** Undefined if the runtime has no TCP connections, or `connectsToLeaders` is false. */
  readonly presence: LockPresence | undefined;
  isClosed = false;
  /** The clock of all deadlines. */
  readonly #clock: TimeoutClock;
  readonly #maxQueued: number;
  readonly #options: CallDispatcherOptions;
  readonly attemptTimeoutMs: number;
  readonly #maxInflight: number;
  readonly #sessions = new WriteSessions();
  readonly http: HttpTransport;
  readonly nodes: KnownNodes;
  /** The abort controllers of the calls in `tryNodes` and `sendInBackground`. */
  readonly #abortControllers = new Set<AbortController>();
  /** The node that serves background requests. */
  #backgroundNode: NodeAddress | undefined;
  #inFlight = 0;
  #heldBytes = 0;
  /** Calls waiting for an in-flight slot, starting at index `#first`. */
  #queue: CallInFlight<unknown>[] = [];
  #first = 0;
  #isStarting = false;

  constructor(options: CallDispatcherOptions) {
    const { nodes, login, timeoutMs, maxInflight } = options;
    this.#options = options;
    this.attemptTimeoutMs = options.attemptTimeoutMs ?? Math.min(DEFAULT_ATTEMPT_TIMEOUT_MS, timeoutMs);
    this.#maxInflight = maxInflight ?? MAX_INFLIGHT;
    this.#clock = chooseTimeoutClock(login.locateSocket);
    // An attached process may have as many open calls as the owner of the directory.
    this.#maxQueued =
      login.locateSocket === undefined
        ? LIMITS.maxClientQueue
        : LIMITS.maxInflightRequestsPerGroup - this.#maxInflight;
    const idleTimeoutMs = this.attemptTimeoutMs;
    this.http = new HttpTransport({
      nodes,
      login,
      maxInflight: maxInflight ?? DEFAULT_HTTP_INFLIGHT,
      searchMs: idleTimeoutMs,
      pinned: options.pinned,
    });
    this.nodes = new KnownNodes(this.http, this.#sessions.versions, idleTimeoutMs);
    if (options.connectsToLeaders === false || builtinModule('node:net') === undefined) return;
    this.links = new LeaderLinks({ nodes: this.nodes, login, idleTimeoutMs });
    this.presence = new LockPresence(new ClusterChannelConnector(this.nodes, login, idleTimeoutMs, true));
  }

  /** Rejects with `QuoinError`, or with the reason of the signal. */
  run<Result>(call: ClientCall<Result>, signal?: AbortSignal): Promise<Result> {
    const provider = tracerProvider();
    return provider === undefined
      ? this.#run(call, signal)
      : runTraced(provider, call, () => this.#run(call, signal));
  }

  #run<Result>(call: ClientCall<Result>, signal: AbortSignal | undefined): Promise<Result> {
    return new Promise((resolve, reject) => {
      const { sizeBytes } = call;
      const waiting = this.#queue.length - this.#first;
      if (signal?.aborted === true) reject(signal.reason as Error);
      else if (this.isClosed) reject(new QuoinError('CLOSED', 'the client is closed'));
      else if (this.#heldBytes + sizeBytes > LIMITS.maxClientBytes)
        reject(new QuoinError('OVERLOADED', 'the calls in flight hold too many bytes'));
      else if (waiting >= this.#maxQueued) reject(new QuoinError('OVERLOADED', 'too many calls are queued'));
      else {
        const nowMs = this.#clock.monotonicMs();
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

  /** Closes all connections and fails all calls. */
  close(): void {
    this.isClosed = true;
    this.presence?.close();
    this.links?.close();
    for (const ending of this.#abortControllers)
      ending.abort(new QuoinError('CLOSED', 'the client was closed'));
    this.nodes.close();
    this.http.close();
  }

  /** Returns the idempotency key for a new write, or undefined if writes must not be sent twice. */
  newRequestId(): WriteRequestId | undefined {
    return this.#options.exactlyOnce === false ? undefined : this.#sessions.begin();
  }

  /** Runs a long poll, which does not take an in-flight slot. The `waitMs` passed to `callFor` is shorter than the call timeout. */
  async wait<Result>(callFor: (waitMs: number) => ClientCall<Result>, signal: AbortSignal): Promise<Result> {
    signal.throwIfAborted();
    if (this.isClosed) throw new QuoinError('CLOSED', 'the client is closed');
    const { timeoutMs } = this.#options;
    const call = callFor(Math.min(MAX_LONG_POLL_MS, Math.floor(timeoutMs / 2)));
    const pending = this.tryNodes(call, new Attempts(call), this.#clock.monotonicMs() + timeoutMs, signal);
    return await unlessAborted(pending, signal);
  }

  /**
   * Sends a call to one node, allowing it `waitMs` more than the usual attempt timeout. The request does not keep the process
   * alive. On failure it rejects with `QuoinError`, and the next call uses another node.
   */
  async sendInBackground<Result>(call: ClientCall<Result>, waitMs: number): Promise<Result> {
    if (this.isClosed) throw new QuoinError('CLOSED', 'the client is closed');
    const { nodes } = this.http;
    // Pick a random node, so that clients spread over all nodes.
    const node = this.#backgroundNode ?? nodes.all[Math.floor(Math.random() * nodes.all.length)]!;
    this.#backgroundNode = node;
    const ending = new AbortController();
    this.#abortControllers.add(ending);
    try {
      const idleTimeoutMs = waitMs + this.attemptTimeoutMs;
      return await call.attempt(this.http, {
        node,
        idleTimeoutMs,
        signal: ending.signal,
        requestId: undefined,
      });
    } catch (error) {
      if (this.isClosed) throw new QuoinError('CLOSED', 'the client was closed', { cause: error });
      this.#backgroundNode = nodes.next(new Set([node]), performance.now());
      throw error instanceof NoResponseError ? unreachable(node, error) : error;
    } finally {
      this.#abortControllers.delete(ending);
    }
  }

  /** Tries the call on one node after another until it has an outcome or times out. Rejects with `QuoinError`. */
  async tryNodes<Result>(
    call: ClientCall<Result>,
    attempts: Attempts,
    deadlineMs: number,
    signal: AbortSignal | undefined,
  ): Promise<Result> {
    const ending = new AbortController();
    const abort = (): void => ending.abort(new QuoinError('CLOSED', 'the application has ended the call'));
    const forgetSignal = signal && onAbort(signal, abort);
    const leftMs = Math.max(0, deadlineMs - this.#clock.monotonicMs());
    const cancelDeadline = this.#clock.startTimer(leftMs, () => ending.abort(this.timeout()));
    this.#abortControllers.add(ending);
    try {
      return await new RetryLoop(call, attempts, {
        http: this.http,
        idleTimeoutMs: call.usesFullTimeout
          ? this.#options.timeoutMs
          : (call.idleTimeoutMs ?? this.attemptTimeoutMs),
        signal: ending.signal,
        preferred:
          call instanceof CommitCall
            ? this.links?.findLeaderAddress(call, performance.now())
            : call.preferredNode,
        timeSource: call.needsVersion && this.#options.connectsToLeaders !== false ? this.nodes : undefined,
      }).run();
    } finally {
      if (call.isHedged && attempts.last !== undefined) abort();
      cancelDeadline();
      forgetSignal?.();
      this.#abortControllers.delete(ending);
    }
  }

  timeout(): QuoinError {
    const { missingPort } = this.http;
    const reason = missingPort === undefined ? '' : `; ${missingPort}`;
    return new QuoinError('TIMEOUT', `no answer within ${this.#options.timeoutMs} ms${reason}`);
  }

  /** Releases the in-flight slot of a settled call and starts queued calls. */
  ended(call: { readonly sizeBytes: number }): void {
    this.#heldBytes -= call.sizeBytes;
    this.#inFlight--;
    // A call that has already timed out settles inside the loop below and re-enters this method.
    if (this.#first === this.#queue.length || this.#isStarting) return;
    this.#isStarting = true;
    const nowMs = this.#clock.monotonicMs();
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
