/**
 * A node inside an application: runs on a worker thread of its own; calls are sent to it in batches, one message per loop
 * iteration. Sequences of reads from a node without ports go through shared memory instead (`mailbox/mailbox.ts`), and most
 * of its reads need no call at all (`local-reads/local-reads.ts`).
 *
 * States: starting → started (its servers are open) → ready (every group has a leader, and the node has caught up) → ended. It
 * ends when it is told to stop, when it has left its cluster, when a client sends SHUTDOWN, when it fails, or when its thread dies.
 *
 * Invariants:
 * - every call settles, with an answer or with an error, even when the thread dies. A write that was sent and not answered ends
 *   with OUTCOME_UNKNOWN;
 * - a node that has ended accepts no call, has no thread and holds no lock on its directory;
 * - `close` terminates a thread that does not end in time. One whose heap runs out during a commit can never be joined, and ends
 *   the process (`env/real/exit-guard.ts`).
 */

import type { Socket } from 'node:net';
import { MessageChannel, type MessagePort } from 'node:worker_threads';
import type { NodeAddresses } from '../api/serve.js';
import { asError, QuoinError } from '../base/errors.js';
import { createRevisionMemory, RevisionReader } from '../base/key-revisions.js';
import { LIMITS } from '../base/limits.js';
import { type Logger, SILENT_LOGGER } from '../base/logger.js';
import { formatAddress, isWildcardHost, splitAddress } from '../base/network/address.js';
import { unexpectedError } from '../base/unexpected-error.js';
import { checkBucketName } from '../client/bucket/arguments.js';
import type { Bucket, Bytes, CallOptions } from '../client/bucket/bucket.js';
import { BucketHandle } from '../client/bucket/bucket-handle.js';
import { Computations } from '../client/bucket/computations.js';
import {
  type BucketOptions,
  createBucketTogether,
  isListed,
  toPolicyJson,
} from '../client/bucket/create-bucket.js';
import { ClientChannels } from '../client/channels/channels.js';
import type { SubscribeOptions, Subscription } from '../client/channels/subscription.js';
import { callHook, warn } from '../client/known-options.js';
import { NearCaches } from '../client/near-cache/near-caches.js';
import type { HandleOptions } from '../client/near-cache/options.js';
import { onAbort, unlessAborted } from '../client/signals.js';
import type { Store } from '../client/store.js';
import { DEFER_YIELDS, defer, SYSTEM_CLOCK } from '../client/timers.js';
import { callOutside } from '../client/transactions/outer-calls.js';
import type { NodeConfiguration } from '../config/types.js';
import { RealClock } from '../env/real/clock.js';
import { freeLockOfDeadThread } from '../env/real/directory-lock.js';
import type { QuorumChoice } from '../replication/request.js';
import { EmbeddedChannelConnector } from './channel-connector.js';
import { FileReader } from './local-reads/file-reader.js';
import { LocalReader } from './local-reads/local-reads.js';
import { CallerMailbox } from './mailbox/caller-mailbox.js';
import { createMailboxMemory, Mailbox } from './mailbox/mailbox.js';
import {
  type CallResult,
  CallWriter,
  type CommandName,
  isPlainRead,
  isWrite,
  listTransferables,
  type ResponseVisitor,
  readResponses,
  toPacket,
} from './packet.js';
import type { EmbeddedNodeRequest, FromWorker, ToWorker, WorkerStart } from './protocol.js';
import { startNodeWorker } from './start-worker.js';
import type { TemporaryDirectory } from './temporary-directory.js';
import { toThreadSocket } from './thread-socket.js';
import { fromFailure } from './worker-failure.js';
import { type CallSender, WorkerTransport } from './worker-transport.js';

/** A node that is told to stop hands leadership over and closes its files, which takes far less time than this. */
const STOP_TIMEOUT_MS = 30_000;
/** `RealClock` timers accept any duration, while Node.js timers are limited to 24 days. */
const CLOCK = new RealClock();

/** The number of flushes that the nodes of this thread have deferred, and that have not run yet. */
let deferredFlushes = 0;

/** A node inside this process, as `startNode` returns it. */
export interface EmbeddedNode extends Store {
  readonly id: string;
  readonly dataDir: string;
  /** Resolves when the node has ended: with undefined when that was requested, otherwise with the reason. Never rejects. */
  readonly ended: Promise<QuoinError | undefined>;
  /** Addresses for Redis clients, HTTP clients and peers. Throws STARTING before the node has started. */
  readonly addresses: NodeAddresses;
  /** The address at which Redis clients on this machine reach the node, once it has started. */
  readonly url: string | undefined;
  /** Whether the node runs, and is not stopping. */
  readonly running: boolean;
  /** A human-readable reason why `ready()` or `leave()` has not resolved, or undefined if nothing blocks them. */
  readonly waitingFor: string | undefined;
  /** Resolves when the servers are open (the cluster may still be forming); rejects when the node cannot start. */
  started(): Promise<void>;
  /**
   * Resolves when every group has a leader: requests are answered from now on. Rejects when the node ends before, and with
   * TIMEOUT, which says what is missing, when that takes longer than `timeoutMs` (default: no limit).
   */
  ready(timeoutMs?: number): Promise<void>;
  /**
   * Hands the node's data to the other nodes and leaves the cluster. Resolves when the node holds nothing and has stopped; until
   * then it answers calls. Rejects with LAST_NODE when no other node would store data or answer clients, and the node keeps running.
   * An abort ends the wait, but not a removal that the cluster has already decided.
   */
  leave(options?: CallOptions): Promise<void>;
  /** A handle on a bucket. The first call shows whether the bucket exists. Throws WRONG_ARGUMENTS for an invalid name or options. */
  bucket(name?: string, options?: HandleOptions): Bucket;
  /**
   * Hands leadership over, stops the node and its thread. Resolves when both have ended, even when the node had failed. Calls in
   * flight are rejected: with OUTCOME_UNKNOWN where a write may have happened.
   */
  close(): Promise<void>;
}

/** The subset of a worker thread's interface that is used here. Tests supply their own implementation. */
export interface NodeThread {
  postMessage(message: ToWorker, transfer?: readonly (ArrayBuffer | MessagePort)[]): void;
  on(event: 'message', listener: (message: FromWorker) => void): unknown;
  on(event: 'error' | 'messageerror', listener: (error: Error) => void): unknown;
  on(event: 'exit', listener: () => void): unknown;
  terminate(): Promise<unknown>;
  ref?(): void;
  unref?(): void;
}

export interface WorkerNodeOptions {
  /** Gets the node's log lines of `log.level` and above. Default: they are dropped. */
  readonly logger?: Logger | undefined;
  readonly opensPorts?: boolean;
  readonly sharedLock?: WorkerStart['sharedLock'];
  readonly unsharedLock?: WorkerStart['unsharedLock'];
  /** The data directory of an ephemeral node, which is removed when the node ends. */
  readonly temporary?: TemporaryDirectory;
  readonly startThread?: (start: WorkerStart) => NodeThread;
  readonly stopTimeoutMs?: number;
}

interface PendingCall {
  readonly resolve: (result: CallResult) => void;
  readonly reject: (error: QuoinError) => void;
  readonly isWrite: boolean;
  readonly sizeBytes: number;
  sent: boolean;
}

export class WorkerNode implements EmbeddedNode {
  readonly id: string;
  readonly dataDir: string;
  readonly ended: Promise<QuoinError | undefined>;
  readonly #thread: NodeThread;
  readonly #logger: Logger;
  readonly #channels: ClientChannels;
  readonly #stopTimeoutMs: number;
  readonly #opensPorts: boolean;
  readonly #scheme: string;
  readonly #closing = new AbortController();
  readonly #waiting = new Map<number, PendingCall>();
  readonly #calls = new CallWriter();
  readonly #computations = new Computations();
  readonly #nearCaches = new NearCaches();
  readonly #mailbox: CallerMailbox | undefined;
  readonly #localReads: LocalReader | undefined;
  readonly #stopped = new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
  #unsent: PendingCall[] = [];
  #hasOnlyPlainReads = true;
  #waitingBytes = 0;
  #nextId = 1;
  #addresses: NodeAddresses | undefined;
  #ready = false;
  #hasLeft = false;
  #wait: { readonly reason: string | undefined; readonly isLasting: boolean } = {
    reason: 'the node is starting',
    isLasting: false,
  };
  /** The number of calls of `ready` and `leave` that wait without a time limit. */
  #unlimitedWaits = 0;
  #stopping = false;
  /** Why the node will not respond any more. */
  #failure: QuoinError | undefined;
  /** The thread has reported its end, so it has released its directory. */
  #hasReportedExit = false;
  #exited = false;
  readonly #listeners = new Set<() => void>();

  constructor(configuration: NodeConfiguration, options: WorkerNodeOptions = {}) {
    this.id = configuration.node.id;
    this.dataDir = configuration.node.dataDir;
    this.#logger = options.logger ?? SILENT_LOGGER;
    this.#channels = new ClientChannels(
      new EmbeddedChannelConnector([this], configuration.security),
      LIMITS.requestTimeoutMs,
    );
    this.#stopTimeoutMs = options.stopTimeoutMs ?? STOP_TIMEOUT_MS;
    const logLevel = options.logger === undefined ? 'silent' : configuration.log.level;
    const { temporary, opensPorts = true } = options;
    this.#opensPorts = opensPorts;
    this.#scheme = configuration.security?.tls === undefined ? 'redis' : 'rediss';
    // A node with ports may have peers, for which its reads wait.
    const mailbox = opensPorts || !DEFER_YIELDS ? undefined : createMailboxMemory();
    this.#mailbox = mailbox && new CallerMailbox(new Mailbox(mailbox));
    const revisions = mailbox && createRevisionMemory();
    this.#localReads = revisions && createLocalReader(new RevisionReader(revisions), configuration);
    const thread: NodeThread = (options.startThread ?? startNodeWorker)({
      configuration,
      logLevel,
      opensPorts,
      sharedLock: options.sharedLock,
      unsharedLock: options.unsharedLock,
      mailbox,
      revisions,
      stopped: this.#stopped,
    });
    this.#thread = thread;
    thread.on('message', (message) => this.#receive(message));
    thread.on('messageerror', (error) => this.#fail(toCrashError(error)));
    thread.on('error', (error) => this.#fail(toCrashError(error)));
    this.ended = new Promise((resolve) => {
      thread.on('exit', () => {
        const reason = this.#exit();
        const done = (): void => resolve(reason);
        // A directory that cannot be removed now is removed when the process ends.
        if (temporary === undefined) done();
        else temporary.remove().then(done, done);
      });
    });
  }

  get addresses(): NodeAddresses {
    if (this.#addresses === undefined)
      throw new QuoinError('STARTING', 'the node has no addresses before it has started');
    return this.#addresses;
  }

  get url(): string | undefined {
    if (!this.#opensPorts || this.#addresses === undefined) return undefined;
    const { host, port } = splitAddress(this.#addresses.resp);
    return `${this.#scheme}://${formatAddress(isWildcardHost(host) ? '127.0.0.1' : host, port)}`;
  }

  get running(): boolean {
    return this.#failure === undefined && !this.#stopping;
  }

  /** Answers reads on this thread, while a node without ports runs. */
  get localReads(): LocalReader | undefined {
    return this.running ? this.#localReads : undefined;
  }

  /** Why the node does not respond any more. */
  get failure(): QuoinError | undefined {
    return this.#failure;
  }

  /** DIRECTORY_LOST, if the node has ended for that reason. */
  get loss(): QuoinError | undefined {
    return this.#failure?.code === 'DIRECTORY_LOST' ? this.#failure : undefined;
  }

  get waitingFor(): string | undefined {
    return this.running ? this.#wait.reason : undefined;
  }

  async started(): Promise<void> {
    await this.#until(() => this.#addresses !== undefined, undefined);
  }

  async ready(timeoutMs?: number): Promise<void> {
    const waiting = this.#until(() => this.#ready, timeoutMs);
    await (Number.isFinite(timeoutMs) ? waiting : this.#warnWhile(waiting));
  }

  async createBucket(policy: BucketOptions, options?: CallOptions): Promise<Bucket> {
    const kind = isListed(options) ? 'apply-bucket' : 'create-bucket';
    const request = async (wanted: BucketOptions, signal?: AbortSignal): Promise<void> => {
      const plain = toPolicyJson(wanted);
      // The schemas take long to load, and this thread usually has them already.
      const { parseBucket } = await import('./configuration-check.js');
      await this.#request({ kind, bucket: parseBucket(plain) }, signal);
    };
    await (isListed(options) ? request(policy) : createBucketTogether(policy, options, request));
    return this.bucket(policy.name);
  }

  async leave({ signal }: CallOptions = {}): Promise<void> {
    const leaving = async (): Promise<void> => {
      try {
        await this.#request({ kind: 'leave' }, signal);
      } catch (error) {
        // The node's removal can end it before it replies.
        const mayHaveLeft =
          error instanceof QuoinError && ['SHUTTING_DOWN', 'NODE_REMOVED'].includes(error.code);
        if (this.running && !mayHaveLeft) throw error;
      }
      await this.ended;
      if (!this.#hasLeft) throw this.#closed();
    };
    await this.#warnWhile(signal === undefined ? leaving() : unlessAborted(leaving(), signal));
  }

  bucket(name = 'default', options?: HandleOptions): Bucket {
    const caller: CallSender = (...call) => this.call(...call);
    const bucket = new BucketHandle(
      new WorkerTransport(
        checkBucketName(name),
        caller,
        SYSTEM_CLOCK,
        this.#closing.signal,
        () => this.localReads,
      ),
      this.#computations,
    );
    return this.#nearCaches.getHandle(bucket, options);
  }

  outside<Result>(work: () => Result): Result {
    return callOutside(work);
  }

  publish(channel: string, message: Bytes, options?: CallOptions): Promise<number> {
    return this.#channels.publish(channel, message, options);
  }

  subscribe(channel: string, options?: SubscribeOptions): Subscription {
    return this.#channels.subscribe(channel, options);
  }

  async close(): Promise<void> {
    this.#closing.abort();
    this.#channels.close();
    if (!this.#exited && !this.#stopping) {
      this.#stopping = true;
      this.#flush();
      this.#post({ kind: 'stop' });
      this.#notify();
    }
    const deadline = setTimeout(() => void this.#thread.terminate(), this.#stopTimeoutMs);
    await this.ended;
    clearTimeout(deadline);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Stops the node while this thread exits, and can no longer await anything. Returns whether the node has closed its files. */
  stopBlocking(): boolean {
    if (!this.running) return false;
    this.#stopping = true;
    this.#post({ kind: 'stop', isExiting: true });
    return Atomics.wait(this.#stopped, 0, 0, this.#stopTimeoutMs) !== 'timed-out';
  }

  /** Sets whether the node's thread keeps the process alive. */
  setHoldsProcess(holdsProcess: boolean): void {
    if (holdsProcess) this.#thread.ref?.();
    else this.#thread.unref?.();
  }

  /** Writes a backup to an absolute path. */
  writeBackup(file: string, signal: AbortSignal): Promise<void> {
    return this.#request({ kind: 'backup', file }, signal);
  }

  /** Opens a connection for publish and subscribe. Returns undefined if the node has a Redis port for that. */
  connectToThread(): Socket | undefined {
    if (this.#opensPorts) return undefined;
    const { port1, port2 } = new MessageChannel();
    this.#post({ kind: 'connect', port: port2 }, [port2]);
    return toThreadSocket(port1);
  }

  /** Runs one internal command; bucket handles are based on this. */
  call(
    bucket: string,
    command: CommandName,
    args: readonly Buffer[],
    quorum?: QuorumChoice,
    signal?: AbortSignal,
  ): Promise<CallResult> {
    if (!this.running) return Promise.reject(this.#closed());
    let sizeBytes = 0;
    for (const bytes of args) sizeBytes += bytes.length;
    if (
      this.#waiting.size >= LIMITS.maxInflightRequestsPerGroup ||
      this.#waitingBytes + sizeBytes > LIMITS.maxClientBytes
    )
      return Promise.reject(new QuoinError('OVERLOADED', 'too many calls are in flight'));
    const id = this.#nextId++;
    const result = new Promise<CallResult>((resolve, reject) => {
      const waiting: PendingCall = { resolve, reject, isWrite: isWrite(command), sizeBytes, sent: false };
      if (this.#calls.empty) this.#deferFlush();
      this.#hasOnlyPlainReads &&= isPlainRead(command);
      this.#calls.add({ id, bucket, command, args, quorum });
      this.#waiting.set(id, waiting);
      this.#waitingBytes += sizeBytes;
      this.#unsent.push(waiting);
    });
    if (signal === undefined) return result;
    const forget = onAbort(signal, () => this.#cancel(id));
    result.then(forget, forget);
    return result;
  }

  /** The node still answers a cancelled call. */
  #cancel(id: number): void {
    if (!this.#waiting.has(id)) return;
    this.#flush();
    this.#post({ kind: 'cancel', id });
  }

  async #request(request: EmbeddedNodeRequest, signal: AbortSignal | undefined): Promise<void> {
    signal?.throwIfAborted();
    if (!this.running) throw this.#closed();
    if (this.#waiting.size >= LIMITS.maxInflightRequestsPerGroup)
      throw new QuoinError('OVERLOADED', 'too many calls are in flight');
    const id = this.#nextId++;
    const reply = new Promise<CallResult>((resolve, reject) => {
      this.#waiting.set(id, { resolve, reject, isWrite: true, sizeBytes: 0, sent: true });
    });
    this.#post({ kind: 'request', id, request });
    try {
      await (signal === undefined ? reply : unlessAborted(reply, signal));
    } finally {
      this.#cancel(id);
    }
  }

  /** Emits a warning if the wait lasts long. Without a logger or a time limit, the application would otherwise get no hint. */
  async #warnWhile(waiting: Promise<void>): Promise<void> {
    this.#unlimitedWaits++;
    this.#warnOfWait();
    try {
      await waiting;
    } finally {
      this.#unlimitedWaits--;
    }
  }

  #warnOfWait(): void {
    const { reason, isLasting } = this.#wait;
    if (isLasting && this.#unlimitedWaits > 0 && this.#logger === SILENT_LOGGER)
      warn(`node ${this.id} ${this.#ready ? 'cannot leave' : 'is not ready'} yet: ${reason}`);
  }

  #deferFlush(): void {
    deferredFlushes++;
    defer(this.#flushAndWait);
  }

  /**
   * Only the last deferred flush of a loop iteration waits at a mailbox. So timers and sockets get an iteration between two waits,
   * and the nodes of several directories work in parallel.
   */
  readonly #flushAndWait = (): void => this.#flush(--deferredFlushes === 0);

  #flush(mayWait = false): void {
    if (this.#calls.empty || this.#failure !== undefined) return;
    const waits = mayWait && this.#hasOnlyPlainReads && this.#unsent.length <= LIMITS.maxMailboxCalls;
    for (const waiting of this.#unsent) waiting.sent = true;
    this.#unsent = [];
    this.#hasOnlyPlainReads = true;
    const responses = this.#mailbox?.exchange(waits ? this.#calls.peek() : undefined);
    if (responses === undefined) {
      const packet = this.#calls.take();
      this.#post({ kind: 'calls', packet }, listTransferables(packet));
    } else {
      this.#calls.clear();
      readResponses(toPacket(responses), this.#responses);
    }
  }

  #post(message: ToWorker, transfer: readonly (ArrayBuffer | MessagePort)[] = []): void {
    this.#thread.postMessage(message, transfer);
    this.#mailbox?.notePosted();
  }

  #receive(message: FromWorker): void {
    switch (message.kind) {
      case 'started':
        this.#addresses = message.addresses;
        this.#ready = false;
        this.#notify();
        return;
      case 'ready':
        this.#ready = true;
        this.#notify();
        return;
      case 'waiting':
        this.#wait = message;
        this.#warnOfWait();
        return;
      case 'reply':
        if (message.error === undefined) this.#responses.value(message.id, null);
        else this.#responses.error(message.id, message.error);
        return;
      case 'warning':
        warn(message.message);
        return;
      case 'left':
        this.#hasLeft = true;
        this.#channels.close();
        return;
      case 'leases-ended':
        this.#localReads?.release(!this.running);
        return;
      case 'answers':
        readResponses(message.packet, this.#responses);
        this.#mailbox?.noteResponses();
        return;
      case 'log':
        callHook(
          () => this.#logger[message.level](message.fields, message.message),
          (error) => warn(`the logger has failed: ${asError(error).message}`),
        );
        return;
      case 'failed':
        this.#hasReportedExit = true;
        this.#fail(fromFailure(message.error));
        return;
      case 'stopped':
        this.#hasReportedExit = true;
        return;
    }
  }

  readonly #responses: ResponseVisitor = {
    value: (id, value) => this.#settle(id)?.resolve(value),
    error: (id, failure) => this.#settle(id)?.reject(fromFailure(failure)),
  };

  #settle(id: number): PendingCall | undefined {
    const waiting = this.#waiting.get(id);
    if (waiting === undefined) return undefined;
    this.#waiting.delete(id);
    this.#waitingBytes -= waiting.sizeBytes;
    return waiting;
  }

  /** The thread has ended. Returns the result of `ended`. */
  #exit(): QuoinError | undefined {
    this.#exited = true;
    this.#localReads?.release(true);
    try {
      if (!this.#hasReportedExit) freeLockOfDeadThread(this.dataDir);
    } catch (error) {
      // The thread may have died for lack of descriptors, which must not end the application too.
      warn(asError(error).message);
    }
    const unexpected = this.#hasReportedExit || this.#stopping ? undefined : toCrashError(undefined);
    const reason = this.#failure ?? unexpected;
    this.#fail(reason ?? new QuoinError('CLOSED', 'the node has stopped'));
    // Workers and schedules outlive any error, and would keep the process alive.
    this.#closing.abort();
    return reason;
  }

  #fail(error: QuoinError): void {
    this.#failure ??= error;
    const cause = this.#failure;
    for (const { reject, isWrite, sent } of this.#waiting.values())
      reject(
        isWrite && sent
          ? new QuoinError('OUTCOME_UNKNOWN', `${cause.message}; the write may have happened`, { cause })
          : this.#closed(),
      );
    this.#waiting.clear();
    this.#waitingBytes = 0;
    this.#unsent = [];
    this.#notify();
  }

  #closed(): QuoinError {
    const cause = this.#failure;
    if (cause === undefined) return new QuoinError('CLOSED', 'the node is stopping');
    return this.loss ?? new QuoinError('CLOSED', `the node has ended: ${cause.message}`, { cause });
  }

  #notify(): void {
    for (const listener of this.#listeners) listener();
  }

  #until(condition: () => boolean, timeoutMs = Number.POSITIVE_INFINITY): Promise<void> {
    if (typeof timeoutMs !== 'number' || !(timeoutMs >= 0))
      return Promise.reject(
        new QuoinError(
          'WRONG_ARGUMENTS',
          `a time-out must be a non-negative number of milliseconds, not ${timeoutMs}`,
        ),
      );
    return new Promise((resolve, reject) => {
      const settle = (outcome: QuoinError | undefined): void => {
        timer.cancel();
        this.#listeners.delete(check);
        if (outcome === undefined) resolve();
        else reject(outcome);
      };
      const check = (): void => {
        if (condition() && this.running) settle(undefined);
        else if (this.#failure !== undefined) settle(this.#failure);
        else if (this.#stopping) settle(this.#closed());
      };
      const timer = CLOCK.setTimer(timeoutMs, () => {
        const reason = this.#wait.reason === undefined ? '' : `: ${this.#wait.reason}`;
        settle(new QuoinError('TIMEOUT', `node ${this.id} was not ready within ${timeoutMs} ms${reason}`));
      });
      this.#listeners.add(check);
      check();
    });
  }
}

function createLocalReader(revisions: RevisionReader, { node, limits }: NodeConfiguration): LocalReader {
  const file = new FileReader(node.dataDir, revisions);
  return new LocalReader({ revisions, file, maxKeyBytes: limits.maxKeyBytes, clock: CLOCK, defer });
}

/** Without an error the thread exited by itself: some code in it called `process.exit`. */
function toCrashError(error: Error | undefined): QuoinError {
  if (error === undefined) return new QuoinError('INTERNAL', "the node's worker thread exited unexpectedly");
  const isHeapFull = 'code' in error && error.code === 'ERR_WORKER_OUT_OF_MEMORY';
  const doing = "the node's worker thread died: ";
  if (!isHeapFull) return unexpectedError(error, doing);
  return new QuoinError('INTERNAL', `${doing}${error.message}`, {
    cause: error,
    remedy: 'Give it more memory: start the application with --max-old-space-size=MB.',
  });
}
