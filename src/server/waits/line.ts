/**
 * A wait queue: the clients that wait for the same elements of one key, in the order in which they reached the leader.
 *
 * Invariants:
 * - wake-ups are issued for no more elements than are available, so a push costs one attempt however many clients wait;
 * - the waiters that are woken together belong to one node, whose route keeps their order. A waiter of another node is woken once
 *   they have reported their results.
 */
import type { NodeId } from '../../protocol/log-core.js';
import type { CommandDefinition, Demand } from '../../store/command.js';
import { type as typeCommand } from '../../store/commands/type.js';
import { CLOCK_BEHIND, type GroupStateMachine } from '../../store/group-state-machine.js';
import { CLOSED_KEY_SPACE } from '../../store/key-space.js';
import { ErrorReply } from '../../store/reply.js';
import { SLOT_MISSING, SLOT_MOVED } from '../../store/state-machine.js';

/** The cap on the number of elements that a waiter may request, so that sums are exact. */
const MOST_APPETITE = 2 ** 32;

/** The number of available elements, `other-type` if the key has another type, or `unknown` if this replica cannot currently tell. */
export type Supply = number | 'other-type' | 'unknown';

/** A wake-up: the permission to run the command once. */
export interface Turn {
  readonly line: Line;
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
  readonly lines: Set<Line>;
  turn: Turn | undefined;
  heardAtMs: number;
}

interface Place {
  /** Index of the demand among those of the waiter's command. */
  readonly demand: number;
  readonly appetite: number;
}

export class Line {
  readonly name: string;
  readonly logNumber: number;
  readonly token: number;
  /** The waiters that this queue has woken, and that have not reported yet. */
  readonly trying = new Set<Waiter>();
  readonly #bucketId: number;
  readonly #demand: Demand;
  /** A read command that returns the number of available elements. */
  readonly #probe: CommandDefinition;
  readonly #places = new Map<Waiter, Place>();
  #appetite = 0;

  constructor(name: string, logNumber: number, bucketId: number, token: number, demand: Demand) {
    this.name = name;
    this.logNumber = logNumber;
    this.token = token;
    this.#bucketId = bucketId;
    this.#demand = demand;
    this.#probe = { ...typeCommand, execute: ({ keyspace }) => demand.supplyIn(keyspace) };
  }

  get isEmpty(): boolean {
    return this.#places.size === 0;
  }

  add(waiter: Waiter, demand: number, wanted: number): void {
    if (this.#places.has(waiter)) return;
    const appetite = Math.min(wanted, MOST_APPETITE);
    this.#places.set(waiter, { demand, appetite });
    this.#appetite += appetite;
  }

  remove(waiter: Waiter): void {
    this.#appetite -= this.#placeOf(waiter).appetite;
    this.#places.delete(waiter);
  }

  #placeOf(waiter: Waiter): Place {
    return this.#places.get(waiter)!;
  }

  demandOf(waiter: Waiter): number {
    return this.#placeOf(waiter).demand;
  }

  supplyIn(machine: GroupStateMachine): Supply {
    const demand = this.#demand;
    if (!machine.buckets.has(this.#bucketId)) return demand.supplyIn(CLOSED_KEY_SPACE);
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
  hasSpareFor(waiter: Waiter, supply: number): boolean {
    return supply > this.#appetite - this.#placeOf(waiter).appetite;
  }

  /** Returns the waiters to wake now, in queue order. */
  next(supply: number): Waiter[] {
    const takes = this.#demand.appetite > 0;
    const overdueNodes = new Set<NodeId>();
    let calledNode: NodeId | undefined;
    let left = supply;
    for (const waiter of this.trying) {
      const { isOverdue, isInOrder } = waiter.turn!;
      if (isOverdue) overdueNodes.add(waiter.node);
      else left -= this.#placeOf(waiter).appetite;
      if (isInOrder && !isOverdue && takes) calledNode = waiter.node;
    }
    const called: Waiter[] = [];
    for (const [waiter, { appetite }] of this.#places) {
      if (left <= 0) break;
      const { node, turn } = waiter;
      if (turn?.line === this || turn?.isOverdue === true || overdueNodes.has(node)) continue;
      if (turn !== undefined && !takes) continue;
      // A waiter that was woken for another key keeps its position here until it has reported.
      if (turn !== undefined || (calledNode ?? node) !== node) break;
      called.push(waiter);
      left -= appetite;
      if (takes) calledNode = node;
    }
    return called;
  }
}
