/**
 * A wait queue: the clients that wait for the same elements of one key, in the order in which they reached the leader.
 *
 * Invariants:
 * - wake-ups are issued for no more elements than are available, so a push costs one attempt however many clients wait;
 * - the waiters that are woken together belong to one node, whose route keeps their order. A waiter of another node is woken once
 *   they have reported their results.
 */

import type { CommandDefinition, Demand } from '../../commands/definition.js';
import { type as typeCommand } from '../../commands/keys/type.js';
import { ErrorReply } from '../../keyspace/reply.js';
import type { NodeId } from '../../protocol/log-core.js';
import { CLOSED_KEY_SPACE } from '../../store/buckets/bucket-key-space.js';
import type { ReadMachine } from '../../store/machine/roles.js';
import { CLOCK_BEHIND, SLOT_MISSING, SLOT_MOVED } from '../../store/machine/roles.js';

/** The cap on the number of elements that a waiter may request, so that sums are exact. */
const MAX_COUNT = 2 ** 32;

/** The number of available elements, `other-type` if the key has another type, or `unknown` if this replica cannot currently tell. */
export type AvailableCount = number | 'other-type' | 'unknown';

/** A wake-up: the permission to run the command once. */
export interface WakeUp {
  readonly queue: WaitQueue;
  /** False if the waiter was woken on arrival, because there is enough for it and all others. */
  readonly isInOrder: boolean;
  /** When the wake-up is resent, unless the waiter has reported its result by then. */
  dueMs: number;
  /** Whether the waiter's node is slow or gone, so that the queue proceeds without that node. */
  isOverdue: boolean;
}

export interface Waiter {
  readonly node: NodeId;
  readonly number: number;
  readonly logNumber: number;
  readonly queues: Set<WaitQueue>;
  wakeUp: WakeUp | undefined;
  heardAtMs: number;
}

interface QueueEntry {
  /** Index of the demand among those of the waiter's command. */
  readonly demand: number;
  readonly maxCount: number;
}

export class WaitQueue {
  readonly name: string;
  readonly logNumber: number;
  readonly keyHash: number;
  /** The waiters that this queue has woken, and that have not reported yet. */
  readonly trying = new Set<Waiter>();
  readonly #bucketId: number;
  readonly #demand: Demand;
  /** A read command that returns the number of available elements. */
  readonly #probe: CommandDefinition;
  readonly #entries = new Map<Waiter, QueueEntry>();
  #maxCount = 0;

  constructor(name: string, logNumber: number, bucketId: number, keyHash: number, demand: Demand) {
    this.name = name;
    this.logNumber = logNumber;
    this.keyHash = keyHash;
    this.#bucketId = bucketId;
    this.#demand = demand;
    this.#probe = { ...typeCommand, execute: ({ keyspace }) => demand.countAvailable(keyspace) };
  }

  get isEmpty(): boolean {
    return this.#entries.size === 0;
  }

  add(waiter: Waiter, demand: number, wanted: number): void {
    if (this.#entries.has(waiter)) return;
    const maxCount = Math.min(wanted, MAX_COUNT);
    this.#entries.set(waiter, { demand, maxCount });
    this.#maxCount += maxCount;
  }

  remove(waiter: Waiter): void {
    this.#maxCount -= this.#getEntry(waiter).maxCount;
    this.#entries.delete(waiter);
  }

  #getEntry(waiter: Waiter): QueueEntry {
    return this.#entries.get(waiter)!;
  }

  getDemandIndex(waiter: Waiter): number {
    return this.#getEntry(waiter).demand;
  }

  countAvailable(machine: ReadMachine): AvailableCount {
    const demand = this.#demand;
    if (!machine.buckets.has(this.#bucketId)) return demand.countAvailable(CLOSED_KEY_SPACE);
    const reply = machine.read(this.#probe, this.#bucketId, [demand.key], machine.logTimeMs);
    if (typeof reply === 'number') return reply;
    // Count one element, so that an attempt settles whether the key still exists.
    if (reply === CLOCK_BEHIND) return 1;
    if (reply === SLOT_MOVED || reply === SLOT_MISSING) return 'unknown';
    // For any other error, wake all waiters, so that each gets the error from its own attempt.
    return reply instanceof ErrorReply && reply.code === 'WRONG_TYPE'
      ? 'other-type'
      : Number.POSITIVE_INFINITY;
  }

  /** Returns whether something is left for this waiter after all others have had their share. */
  hasSpareFor(waiter: Waiter, available: number): boolean {
    return available > this.#maxCount - this.#getEntry(waiter).maxCount;
  }

  /** Returns the waiters to wake now, in queue order. */
  next(available: number): Waiter[] {
    const takes = this.#demand.maxCount > 0;
    const overdueNodes = new Set<NodeId>();
    let wokenNode: NodeId | undefined;
    let left = available;
    for (const waiter of this.trying) {
      const { isOverdue, isInOrder } = waiter.wakeUp!;
      if (isOverdue) overdueNodes.add(waiter.node);
      else left -= this.#getEntry(waiter).maxCount;
      if (isInOrder && !isOverdue && takes) wokenNode = waiter.node;
    }
    const woken: Waiter[] = [];
    for (const [waiter, { maxCount }] of this.#entries) {
      if (left <= 0) break;
      const { node, wakeUp } = waiter;
      if (wakeUp?.queue === this || wakeUp?.isOverdue === true || overdueNodes.has(node)) continue;
      if (wakeUp !== undefined && !takes) continue;
      // A waiter that was woken for another key keeps its position here until it has reported.
      if (wakeUp !== undefined || (wokenNode ?? node) !== node) break;
      woken.push(waiter);
      left -= maxCount;
      if (takes) wokenNode = node;
    }
    return woken;
  }
}
