/**
 * The state of a test store between two resets: the handles on the nodes, the clock, and the calls in flight.
 *
 * Invariant: after `end`, no call of this generation reaches a node, so work left behind by an earlier test cannot change the
 * data of a later one.
 */
import { QuoinError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { BucketHandle } from '../client/bucket/bucket-handle.js';
import { Computations } from '../client/bucket/computations.js';
import { ClientChannels } from '../client/channels/channels.js';
import { unlessAborted } from '../client/signals.js';
import { defer } from '../client/timers.js';
import { type MessageListener, RespClient } from '../client/transport/resp-client.js';
import type { WorkerNode } from '../embed/embedded-node.js';
import { CHANGED, JOIN_LOCK_QUEUE, WAIT_UNTIL_READY, WATCH } from '../embed/packet.js';
import { type CallSender, WorkerTransport } from '../embed/worker-transport.js';
import { MovableClock } from './movable-clock.js';
import type { TestPorts } from './protocol.js';
import type { TestThread } from './test-thread.js';

/** Bounds `#settle`, because an application that makes calls continuously never settles. */
const MAX_SETTLING_ROUNDS = 100;

async function connectSubscriber(port: number, listener: MessageListener): Promise<RespClient> {
  const timeoutMs = LIMITS.requestTimeoutMs;
  const client = await RespClient.connect({
    host: '127.0.0.1',
    port,
    timeoutMs,
    holdsProcess: false,
    listener,
  });
  try {
    await Promise.all([client.command('CLIENT', 'ERRORS', 'CODES'), client.command('HELLO', '3')]);
    return client;
  } catch (cause) {
    client.close();
    throw new QuoinError('UNREACHABLE', 'no node of the test store answers', { cause });
  }
}

/** The reply to JOIN_LOCK_QUEUE is a token, and 1 if that token holds the lock. */
function grantsLock(reply: unknown): boolean {
  return Array.isArray(reply) && reply[1] === 1;
}

export class Generation {
  readonly clock = new MovableClock();
  readonly channels: ClientChannels;
  readonly nodes: Map<string, WorkerNode>;
  readonly isolated = new Set<string>();
  readonly #thread: TestThread;
  readonly #computations = new Computations();
  readonly #ending = new AbortController();
  /** Calls that a node answers without waiting for another client. */
  readonly #busy = new Map<Promise<unknown>, WorkerNode>();
  /** Calls that wait for a lock or an element. */
  readonly #blocked = new Map<Promise<unknown>, WorkerNode>();
  #busyCalls = 0;
  /** Counts the waits for a lock that have ended with the lock, or with an error. */
  #decidedLockWaits = 0;

  constructor(thread: TestThread, { any, byNode }: TestPorts) {
    this.#thread = thread;
    this.nodes = new Map(Object.keys(byNode).map((id) => [id, thread.connect(id)]));
    const connect = (listener: MessageListener): Promise<RespClient> => connectSubscriber(any, listener);
    this.channels = new ClientChannels({ connect }, LIMITS.requestTimeoutMs);
  }

  get ended(): AbortSignal {
    return this.#ending.signal;
  }

  get #connected(): WorkerNode[] {
    return [...this.nodes.values()].filter(({ id, running }) => running && !this.isolated.has(id));
  }

  /** Returns the node with this id or, without an id, the first running node that is not isolated. Throws CLOSED if there is none. */
  node(id?: string): WorkerNode {
    this.ended.throwIfAborted();
    const node = id === undefined ? this.#connected[0] : this.nodes.get(id);
    if (node === undefined) throw new QuoinError('CLOSED', 'all test nodes are killed or isolated');
    return node;
  }

  async call(nodeId: string | undefined, ...call: Parameters<CallSender>): ReturnType<CallSender> {
    const node = this.node(nodeId);
    const result = node.call(...call);
    const [, command, args, , signal] = call;
    if (command !== CHANGED)
      void this.#thread.hold?.during(signal === undefined ? result : unlessAborted(result, signal));
    if (!this.#hasMajority(node) || command === WATCH || command === CHANGED) return await result;
    const blocks = command === WAIT_UNTIL_READY || (command === JOIN_LOCK_QUEUE && Number(args[3]) > 0);
    const calls = blocks ? this.#blocked : this.#busy;
    if (!blocks) this.#busyCalls++;
    calls.set(result, node);
    let isDecided = blocks && command === JOIN_LOCK_QUEUE;
    try {
      const reply = await result;
      isDecided &&= grantsLock(reply);
      return reply;
    } finally {
      calls.delete(result);
      if (isDecided) this.#decidedLockWaits++;
    }
  }

  /** Returns a handle that ends with this generation. */
  bucket(name: string, nodeId: string | undefined): BucketHandle {
    const caller: CallSender = (...call) => this.call(nodeId, ...call);
    return new BucketHandle(new WorkerTransport(name, caller, this.clock, this.ended), this.#computations);
  }

  async advance(durationMs: number): Promise<void> {
    // A job or lock that the test has just begun must be recorded at the old time.
    await this.#settle();
    await this.#thread.send({ kind: 'advance', durationMs });
    this.clock.advance(durationMs);
    // Blocked calls time out in real time at the node, so they are answered early and then compare with the new time.
    await this.#endWaits();
    await this.#settle();
  }

  end(reason: string): void {
    this.#ending.abort(new QuoinError('CLOSED', reason));
    this.channels.close();
    for (const id of this.nodes.keys()) this.#thread.disconnect(id, reason);
  }

  #hasMajority(node: WorkerNode): boolean {
    const connected = this.#connected;
    return connected.includes(node) && 2 * connected.length > this.nodes.size;
  }

  /** Without a majority a call takes until its timeout, which the clock must not wait for. */
  #listAnswerable(calls: ReadonlyMap<Promise<unknown>, WorkerNode>): Promise<unknown>[] {
    return [...calls].flatMap(([result, node]) => (this.#hasMajority(node) ? [result] : []));
  }

  async #endWaits(): Promise<void> {
    const blocked = this.#listAnswerable(this.#blocked);
    await new Promise<void>(defer);
    await this.#thread.send({ kind: 'end-waits' });
    await Promise.allSettled(blocked);
  }

  /** Resolves when the application is idle, and no lock is being passed to its next waiter. */
  async #settle(): Promise<void> {
    if (!(await this.#untilIdle())) return;
    for (let round = 0; round < MAX_SETTLING_ROUNDS && this.#blocked.size > 0; round++) {
      const decidedBefore = this.#decidedLockWaits;
      // Only its answer shows whether a waiter is still behind another.
      await this.#endWaits();
      if (!(await this.#untilIdle()) || this.#decidedLockWaits === decidedBefore) return;
    }
  }

  /** Resolves to true when the application's calls are answered and have led to no further ones, or to false if they go on. */
  async #untilIdle(): Promise<boolean> {
    for (let round = 0; round < MAX_SETTLING_ROUNDS; round++) {
      const callsBefore = this.#busyCalls;
      await Promise.allSettled(this.#listAnswerable(this.#busy));
      // A round trip lets the application react to the answers, even when all timers were fake before this module loaded.
      await this.#thread.send({ kind: 'ping' });
      // A transaction waits for one loop iteration before it commits.
      await new Promise<void>(defer);
      if (this.#busyCalls === callsBefore) return true;
    }
    return false;
  }
}
