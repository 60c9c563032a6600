/**
 * The instances that this member owns: which it has used or skipped, and which it may use.
 *
 * Invariant: it uses or skips only instances that it has durably reserved. After a restart it continues after the reserved ones:
 * it may have used them, and the outcome of values in flight must be found out (`stall-detector.ts`).
 */
import type { NodeId } from '../log-core.js';
import type { Instances } from './instances.js';

/** The number of log indexes that one reservation covers. After a restart, that many may have to be decided by full Paxos. */
const RESERVED_INSTANCES = 256;

export interface OwnInstancesHost {
  readonly id: NodeId;
  readonly instances: () => Instances;
  /** All instances up to here are decided. */
  readonly decided: () => number;
  /** Instances after this index may later belong to other members. */
  readonly horizon: () => number;
}

export class OwnInstances {
  /** Own instances up to here may have been used before this member started. */
  formerThrough: number;
  readonly #host: OwnInstancesHost;
  /** Whether this member knows which instances it has used. */
  #areKnown: boolean;
  #reserved: number;
  #wanted: number;
  /** All own instances up to here are used or skipped. */
  #usedThrough: number;
  /** Own instances up to here will be skipped as soon as they are reserved. */
  #skipThrough = 0;

  /** `reserved` is undefined if the reservation was lost. */
  constructor(host: OwnInstancesHost, reserved: number | undefined, usedThrough: number) {
    this.#host = host;
    this.#areKnown = reserved !== undefined;
    this.#reserved = reserved ?? 0;
    this.#wanted = this.#reserved;
    this.formerThrough = this.#reserved;
    this.#usedThrough = Math.max(this.#reserved, usedThrough);
  }

  /** Records that own instances up to here may have been used, and none after it. */
  usedAtMost(through: number): void {
    this.#areKnown = true;
    this.formerThrough = through;
    this.#wanted = through;
    this.#usedThrough = Math.max(this.#usedThrough, through);
  }

  /** Whether there is an instance that this member may use. */
  get isReady(): boolean {
    const isReserved = this.#areKnown && this.#reserved > this.formerThrough;
    return isReserved && this.formerThrough < this.#host.horizon();
  }

  /** The first unused instance of this member. */
  get next(): number {
    const { id, instances, decided } = this.#host;
    const { order } = instances();
    const usedThrough = Math.max(this.#usedThrough, decided(), instances().takenThrough(id));
    let next = order.nextInstance(id, usedThrough);
    while (instances().isDecided(next)) next += order.size;
    return next;
  }

  /** Uses the next instance and returns its index, or undefined if the caller must wait a moment. */
  use(): number | undefined {
    const { next } = this;
    if (next > this.#reserved || next > this.#host.horizon()) return undefined;
    this.#usedThrough = next;
    return next;
  }

  /** Records that other members have taken these instances, or will decide them. */
  taken(through: number): void {
    this.#usedThrough = Math.max(this.#usedThrough, through);
  }

  /** Skips this member's unused instances before an instance that another member uses. */
  skipBefore(index: number): void {
    const { id, instances, horizon } = this.#host;
    this.#skipThrough = Math.max(this.#skipThrough, index - 1);
    const { order } = instances();
    if (!order.members.includes(id) || !this.#areKnown) return;
    const through = Math.min(this.#skipThrough, this.#reserved, horizon());
    const range = order.findOwnedRange(id, this.#usedThrough, through);
    if (range === undefined) return;
    this.#usedThrough = range.through;
    instances().skip(range);
  }

  get needsReserve(): boolean {
    return this.#areKnown && this.#wanted < this.#neededThrough + RESERVED_INSTANCES / 2;
  }

  get #neededThrough(): number {
    return Math.max(this.#usedThrough, this.#skipThrough);
  }

  /** Returns the index up to which instances must be reserved durably. */
  takeReserve(): number {
    if (this.needsReserve) this.#wanted = this.#neededThrough + RESERVED_INSTANCES;
    return this.#wanted;
  }

  /** The reservation is durable. */
  reserved(through: number): void {
    this.#reserved = Math.max(this.#reserved, through);
  }
}
