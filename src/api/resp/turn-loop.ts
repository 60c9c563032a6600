/**
 * In each iteration of the event loop the server reads from all sockets, then carries out all requests, then writes to each
 * connection once. Doing each step for all connections is cheaper than all steps for one connection after the other, since code
 * and data stay in the processor's caches (7 % less time for a read).
 */
import { SharedReads } from '../../base/shared-reads.js';
import type { NodeServer } from '../../server/types.js';
import { type SpacedClient, TurnSpacing } from './turn-spacing.js';
import { ReplyWriter } from './writer.js';

/** After this many bytes the requests are carried out before more is read, so that a connection that sends too much can be paused. */
const MAX_ARRIVED_BYTES = 256 * 1024;

/** A connection as the loop sees it. */
export interface TurnClient extends SpacedClient {
  /** Whether the connection is queued for this iteration's flush. */
  dirty: boolean;
  receive(chunk: Buffer): void;
  flush(writer: ReplyWriter, nowMs: number): void;
}

export class TurnLoop {
  readonly reads = new SharedReads();
  readonly #node: NodeServer;
  readonly #writer = new ReplyWriter();
  readonly #spacing = new TurnSpacing();
  /** The chunks read in this loop iteration, and their connections. */
  #arrivedChunks: Buffer[] = [];
  #arrivedAt: TurnClient[] = [];
  #arrivedBytes = 0;
  #toFlush: TurnClient[] = [];
  #flushing: TurnClient[] = [];
  #turnScheduled = false;
  readonly #runTurn = (): void => {
    try {
      this.readArrived();
      this.#node.data.loop.runScheduled();
    } finally {
      // Reset only now, so that replies to these requests are written in this iteration instead of scheduling a new one.
      this.#turnScheduled = false;
    }
    this.#flush();
    this.#spacing.endTurn();
  };

  constructor(node: NodeServer) {
    this.#node = node;
    node.data.loop.invite({ beginTurn: () => this.readArrived(), endTurn: () => this.#flush() });
  }

  /** Schedules a connection's replies to be written at the end of this loop iteration. */
  willFlush(client: TurnClient): void {
    client.dirty = true;
    this.#toFlush.push(client);
    this.#scheduleTurn();
  }

  #scheduleTurn(): void {
    if (this.#turnScheduled) return;
    this.#turnScheduled = true;
    setImmediate(this.#runTurn);
  }

  /** Queues a chunk, to be processed together with the other chunks of this loop iteration. */
  arrived(client: TurnClient, chunk: Buffer): void {
    this.#arrivedAt.push(client);
    this.#arrivedChunks.push(chunk);
    this.#arrivedBytes += chunk.length;
    if (this.#arrivedBytes >= MAX_ARRIVED_BYTES) this.readArrived();
    else this.#scheduleTurn();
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
    for (const client of clients) client.flush(this.#writer, nowMs);
    clients.length = 0;
  }
}
