/**
 * In each iteration of the event loop the server reads from all sockets, then carries out all requests, then writes to each
 * connection once. Doing each step for all connections is cheaper than all steps for one connection after the other, since code
 * and data stay in the processor's caches (7 % less time for a read).
 */
import { SharedReads } from '../../../base/network/shared-reads.js';
import type { NodeServer } from '../../../node/types.js';
import { IterationThrottle, type ThrottledClient } from './iteration-throttle.js';
import { ReplyWriter } from './writer.js';

/** After this many bytes the requests are carried out before more is read, so that a connection that sends too much can be paused. */
const MAX_ARRIVED_BYTES = 256 * 1024;

/**
 * Long pipelines continue in the next iteration after this many requests of all connections. Otherwise one of them would delay the
 * heartbeats until the followers elect another leader, above all in a new process, whose code is not optimized yet.
 */
const MAX_ITERATION_REQUESTS = 512;
/** Each connection may still run this many requests, so that none starves. */
const MIN_CONNECTION_REQUESTS = 32;
/** A read counts this much. It is cheap, and each division of its pipeline costs a system call. */
const READ_WEIGHT = 1 / 4;

/** A connection as the loop sees it. */
export interface LoopClient extends ThrottledClient {
  /** Whether the connection is queued for this iteration's flush. */
  dirty: boolean;
  /** Whether the connection has reads in flight, and no writes. */
  readonly hasOnlyReads: boolean;
  receive(chunk: Buffer): void;
  flush(writer: ReplyWriter, nowMs: number): void;
}

export class IoLoop {
  readonly reads = new SharedReads();
  /** All connections share this writer, and leave it empty. */
  readonly writer = new ReplyWriter();
  readonly #node: NodeServer;
  readonly #spacing: IterationThrottle;
  readonly #defer: (callback: () => void) => void;
  /** The chunks read in this loop iteration, and their connections. */
  #arrivedChunks: Buffer[] = [];
  #arrivedAt: LoopClient[] = [];
  #arrivedBytes = 0;
  #toFlush: LoopClient[] = [];
  #flushing: LoopClient[] = [];
  #iterationScheduled = false;
  #iterationRequests = 0;
  readonly #runIteration = (): void => {
    try {
      this.readArrived();
      this.#node.data.loop.runScheduled();
    } finally {
      // Reset only now, so that replies to these requests are written in this iteration instead of scheduling a new one.
      this.#iterationScheduled = false;
    }
    this.#flush();
    this.#iterationRequests = 0;
    this.#spacing.endIteration();
  };

  /** The simulator passes its own `defer` and `spacing`, which use virtual time. */
  constructor(
    node: NodeServer,
    defer = (callback: () => void): void => void setImmediate(callback),
    spacing = new IterationThrottle(),
  ) {
    this.#defer = defer;
    this.#spacing = spacing;
    this.#node = node;
    node.data.loop.addParticipant({
      beginIteration: () => this.readArrived(),
      endIteration: () => this.#flush(),
    });
  }

  /** Schedules a connection's replies to be written at the end of this loop iteration. */
  willFlush(client: LoopClient): void {
    client.dirty = true;
    this.#toFlush.push(client);
    this.#scheduleIteration();
  }

  /** Returns whether a connection that has just run `count` requests may run another. If not, it continues when it is flushed. */
  admitRequest(client: LoopClient, count: number): boolean {
    const weight = client.hasOnlyReads ? READ_WEIGHT : 1;
    this.#iterationRequests += weight;
    if (this.#iterationRequests <= MAX_ITERATION_REQUESTS || count * weight < MIN_CONNECTION_REQUESTS)
      return true;
    if (!client.dirty) this.willFlush(client);
    return false;
  }

  #scheduleIteration(): void {
    if (this.#iterationScheduled) return;
    this.#iterationScheduled = true;
    this.#defer(this.#runIteration);
  }

  /** Queues a chunk, to be processed together with the other chunks of this loop iteration. */
  arrived(client: LoopClient, chunk: Buffer): void {
    this.#node.status.traffic.resp.receivedChunks++;
    this.#arrivedAt.push(client);
    this.#arrivedChunks.push(chunk);
    this.#arrivedBytes += chunk.length;
    if (this.#arrivedBytes >= MAX_ARRIVED_BYTES) this.readArrived();
    else this.#scheduleIteration();
  }

  /** Handles the chunks that have arrived so far. */
  readArrived(): void {
    const chunks = this.#arrivedChunks;
    if (chunks.length === 0) return;
    const clients = this.#arrivedAt;
    this.#arrivedChunks = [];
    this.#arrivedAt = [];
    this.#arrivedBytes = 0;
    for (let i = 0; i < chunks.length; i++) {
      const client = clients[i]!;
      this.#spacing.noteServed(client);
      client.receive(chunks[i]!);
    }
  }

  #flush(): void {
    const clients = this.#toFlush;
    this.#toFlush = this.#flushing;
    this.#flushing = clients;
    const nowMs = performance.now();
    for (const client of clients) client.flush(this.writer, nowMs);
    clients.length = 0;
  }
}
