/**
 * One connection of the simulated network, from its dial to its end: two endpoints, and the frames on their way to each.
 *
 * Invariants: frames arrive in order (except for the message faults); frames sent before one side closed or died still arrive; no
 * event follows `onClose`, and none reaches the side that closed.
 */
import type { Link, LinkCloseReason, LinkEvents } from '../../src/env/env.js';
import { isProofFrame } from '../../src/env/proving-link.js';
import { nodeOfAddress } from './addresses.js';
import type { NetworkCounters, NetworkFaults } from './network-faults.js';
import type { SeededRandom } from './random.js';
import type { ScheduledEvent, Scheduler, SimulatedProcess } from './scheduler.js';

/** A dial without a response fails after this time. */
const DIAL_TIMEOUT_MS = 2_000;
/** A peer that cannot be reached for this time is given up (HTTP/2 keepalive). */
const KEEPALIVE_MS = 5_000;
/** Number of queued bytes on one link above which `send` returns false. */
const HIGH_WATER_BYTES = 1024 * 1024;
/** A frame that takes longer than this counts as a fault of its link. */
const LATE_FRAME_MS = 100;

/** What a connection needs of the network that carries it (`SimulatedFabric`). */
interface ConnectionFabric {
  readonly scheduler: Scheduler;
  readonly random: SeededRandom;
  readonly faults: NetworkFaults;
  readonly delaysProofs: boolean;
  readonly counters: NetworkCounters;
  readonly bindings: ReadonlyMap<string, Binding>;
  readonly connections: Set<Connection>;
  latencyMs(): number;
  isBlocked(from: number, to: number): boolean;
  noteDisturbance(from: number, to: number, delayMs: number): void;
}

export interface Binding {
  readonly process: SimulatedProcess;
  readonly accept: (link: Link) => LinkEvents;
  readonly links: Set<Connection>;
}

/** One end of a connection, as its process sees it, with the frames on their way to it. */
class Endpoint implements Link {
  readonly remoteAddress: string;
  readonly connection: Connection;
  process: SimulatedProcess;
  events: LinkEvents | undefined;
  peer!: Endpoint;
  open = false;
  closed = false;
  /** Frames on their way to this end, in order, with the times at which they arrive. */
  readonly #incoming: Uint8Array[] = [];
  readonly #dueMs: number[] = [];
  #head = 0;
  #timer: ScheduledEvent | undefined;
  #queuedBytes = 0;
  #lastDueMs = 0;
  #senderWaits = false;
  /** The reason for which the link ends after the frames in flight have arrived. */
  #ending: LinkCloseReason | undefined;
  readonly #deliver: () => void;

  constructor(
    connection: Connection,
    process: SimulatedProcess,
    remoteAddress: string,
    events: LinkEvents | undefined,
  ) {
    this.connection = connection;
    this.process = process;
    this.remoteAddress = remoteAddress;
    this.events = events;
    this.#deliver = () => this.#deliverNext();
  }

  send(frame: Uint8Array): boolean {
    if (this.closed || !this.process.alive) return true;
    if (this.connection.fabric.delaysProofs || !isProofFrame(frame)) return this.peer.#accept(frame);
    if (this.peer.closed) return true;
    this.connection.handOver();
    this.peer.events?.onFrame(Buffer.from(frame));
    return true;
  }

  close(): void {
    if (this.closed) return;
    this.connection.closeFrom(this, 'closed');
  }

  /** Accepts a frame from the other end. Returns false when too many bytes are in flight. */
  #accept(frame: Uint8Array): boolean {
    const { fabric } = this.connection;
    const { random, faults, counters } = fabric;
    counters.frames++;
    if (random.chance(faults.resetRate)) {
      counters.resets++;
      this.#noteDisturbance(0);
      this.connection.resetLater();
      return true;
    }
    if (random.chance(faults.dropRate)) {
      counters.drops++;
      this.#noteDisturbance(0);
      return true;
    }
    const copies = random.chance(faults.duplicateRate) ? 2 : 1;
    if (copies === 2) counters.duplicates++;
    for (let copy = 0; copy < copies; copy++) {
      const latencyMs = fabric.latencyMs();
      if (latencyMs > LATE_FRAME_MS) this.#noteDisturbance(latencyMs);
      const dueMs = fabric.scheduler.nowMs + latencyMs;
      if (copy === 1 || random.chance(faults.reorderRate)) {
        counters.reorders++;
        this.#deliverAside(frame, dueMs + random.float() * 20);
        continue;
      }
      this.#lastDueMs = Math.max(this.#lastDueMs, dueMs);
      this.#incoming.push(frame);
      this.#dueMs.push(this.#lastDueMs);
      this.#queuedBytes += frame.length;
      this.arm();
    }
    if (this.#queuedBytes <= HIGH_WATER_BYTES) return true;
    this.#senderWaits = true;
    return false;
  }

  #noteDisturbance(delayMs: number): void {
    this.connection.fabric.noteDisturbance(this.peer.process.node, this.process.node, delayMs);
  }

  /** Schedules the next delivery, unless one is already scheduled or the path is blocked. */
  arm(): void {
    if (this.#timer !== undefined || !this.open || this.closed) return;
    const dueMs = this.#dueMs[this.#head];
    if (dueMs === undefined) return;
    const { fabric } = this.connection;
    if (fabric.isBlocked(this.peer.process.node, this.process.node)) return;
    this.#timer = fabric.scheduler.schedule(dueMs - fabric.scheduler.nowMs, this.process, this.#deliver);
  }

  #deliverNext(): void {
    this.#timer = undefined;
    if (this.closed) return;
    const { fabric } = this.connection;
    if (fabric.isBlocked(this.peer.process.node, this.process.node)) {
      if (this.#ending !== undefined) this.end('reset', KEEPALIVE_MS);
      return;
    }
    const frame = this.#incoming[this.#head]!;
    this.#head++;
    const ending = this.#head === this.#incoming.length ? this.#ending : undefined;
    if (this.#head > 64 && this.#head * 2 > this.#incoming.length) {
      this.#incoming.splice(0, this.#head);
      this.#dueMs.splice(0, this.#head);
      this.#head = 0;
    }
    this.#queuedBytes -= frame.length;
    if (this.#senderWaits && this.#queuedBytes < HIGH_WATER_BYTES / 2) {
      this.#senderWaits = false;
      const sender = this.peer;
      fabric.scheduler.schedule(fabric.latencyMs(), sender.process, () => {
        if (!sender.closed) sender.events?.onDrain();
      });
    }
    if (ending === undefined) this.arm();
    this.#receive(frame);
    if (ending !== undefined) this.end(ending, 0);
  }

  #deliverAside(frame: Uint8Array, dueMs: number): void {
    const { scheduler } = this.connection.fabric;
    scheduler.schedule(dueMs - scheduler.nowMs, this.process, () => {
      if (!this.closed && !this.connection.fabric.isBlocked(this.peer.process.node, this.process.node))
        this.#receive(frame);
    });
  }

  #receive(frame: Uint8Array): void {
    this.connection.fabric.scheduler.trace.addBytes(frame);
    // The receiver gets a copy, so that later changes by the sender cannot affect it.
    this.events?.onFrame(Buffer.from(frame));
  }

  /** Closes this end without further events, because its own process closed it. */
  dispose(): void {
    this.closed = true;
    this.#timer?.cancel();
  }

  /** Ends the link after the frames that were sent before the other side closed or died. */
  endAfterFrames(reason: LinkCloseReason): void {
    const { fabric } = this.connection;
    if (fabric.isBlocked(this.peer.process.node, this.process.node)) this.end(reason, KEEPALIVE_MS);
    else if (this.#head === this.#incoming.length) this.end(reason, fabric.latencyMs());
    else this.#ending = reason;
  }

  /** Reports the end of the link to its owner, in a separate event. */
  end(reason: LinkCloseReason, delayMs: number): void {
    if (this.closed) return;
    this.dispose();
    this.connection.fabric.scheduler.schedule(delayMs, this.process, () => this.events?.onClose(reason));
  }
}

/** A connection from its dial to its end. */
export class Connection {
  readonly fabric: ConnectionFabric;
  readonly dialled: Endpoint;
  /** The far end. Its process is known once the connection is accepted. */
  readonly accepted: Endpoint;
  readonly #address: string;
  #binding: Binding | undefined;
  #keepalive: ScheduledEvent | undefined;

  constructor(fabric: ConnectionFabric, process: SimulatedProcess, address: string, events: LinkEvents) {
    this.fabric = fabric;
    this.#address = address;
    this.dialled = new Endpoint(this, process, address, events);
    this.accepted = new Endpoint(this, process, `dialler-${process.node}`, undefined);
    this.dialled.peer = this.accepted;
    this.accepted.peer = this.dialled;
    if (!process.alive) {
      this.dialled.closed = true;
      return;
    }
    fabric.connections.add(this);
    fabric.scheduler.schedule(fabric.latencyMs(), undefined, () => this.#arrive());
  }

  /** Ends the dial with success or failure. */
  #arrive(): void {
    if (this.dialled.closed) return;
    const { fabric } = this;
    const { scheduler } = fabric;
    const node = nodeOfAddress(this.#address);
    const dialler = this.dialled.process;
    if (fabric.isBlocked(dialler.node, node) || fabric.isBlocked(node, dialler.node)) {
      this.#finish();
      this.dialled.end('unreachable', DIAL_TIMEOUT_MS);
      return;
    }
    const binding = fabric.bindings.get(this.#address);
    if (binding === undefined || !binding.process.alive) {
      this.#finish();
      this.dialled.end('refused', fabric.latencyMs());
      return;
    }
    this.accepted.process = binding.process;
    this.#binding = binding;
    binding.links.add(this);
    this.accepted.open = true;
    scheduler.schedule(0, binding.process, () => {
      if (!this.accepted.closed) {
        this.handOver();
        this.accepted.arm();
      }
    });
    scheduler.schedule(fabric.latencyMs(), dialler, () => {
      if (this.dialled.closed) return;
      this.dialled.open = true;
      this.dialled.events?.onOpen?.();
      this.dialled.arm();
    });
    this.#watch();
  }

  /** Gives the accepted end to its listener, unless that has it already. */
  handOver(): void {
    this.accepted.events ??= this.#binding?.accept(this.accepted);
  }

  /** Checks at intervals whether the two ends can still reach each other. */
  #watch(): void {
    let blockedSinceMs = -1;
    const check = (): void => {
      const a = this.dialled.process.node;
      const b = this.accepted.process.node;
      const { scheduler } = this.fabric;
      if (!this.fabric.isBlocked(a, b) && !this.fabric.isBlocked(b, a)) blockedSinceMs = -1;
      else if (blockedSinceMs < 0) blockedSinceMs = scheduler.nowMs;
      else if (scheduler.nowMs - blockedSinceMs >= KEEPALIVE_MS) {
        this.reset();
        return;
      }
      this.#keepalive = scheduler.schedule(KEEPALIVE_MS / 2, undefined, check);
    };
    this.#keepalive = this.fabric.scheduler.schedule(KEEPALIVE_MS / 2, undefined, check);
  }

  /** Closes the connection from one side. The other side is informed once the path is free, or by its keepalive. */
  closeFrom(side: Endpoint, reason: LinkCloseReason): void {
    this.#finish();
    side.dispose();
    side.peer.endAfterFrames(reason);
  }

  /** Closes the connection because the accepting side's listener closes. Both owners are informed. */
  closeByListener(): void {
    this.#finish();
    this.accepted.end('closed', 0);
    this.dialled.endAfterFrames('closed');
  }

  reset(): void {
    this.#finish();
    this.dialled.end('reset', 0);
    this.accepted.end('reset', 0);
  }

  /** Resets the link in a separate event, because a sender must not be informed during `send`. */
  resetLater(): void {
    this.fabric.scheduler.schedule(0, undefined, () => this.reset());
  }

  processKilled(process: SimulatedProcess): void {
    for (const end of [this.dialled, this.accepted]) {
      if (end.process !== process || end.closed || (end === this.accepted && !end.open)) continue;
      this.closeFrom(end, 'reset');
    }
  }

  /** Continues deliveries when the path may be free again. */
  resume(): void {
    this.dialled.arm();
    this.accepted.arm();
  }

  #finish(): void {
    this.#keepalive?.cancel();
    this.fabric.connections.delete(this);
    this.fabric.bindings.get(this.#address)?.links.delete(this);
  }
}
