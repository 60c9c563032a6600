/**
 * Decides which planned slot migrations may begin. From level 2 on the map lists a few *active* slots for each target group, and
 * groups migrate only those. All other migrations are queued: no group has touched them, so a new plan can cancel them.
 *
 * Invariants:
 * - a slot stays active until its migration ends, so a group with an older map begins nothing that has been cancelled;
 * - a map without the list, as at level 1, makes all slots active.
 */
import { queuesMigrations } from '../base/legacy/entry-rules.js';
import { getLevel } from '../base/levels.js';
import { LIMITS } from '../base/limits.js';
import { SLOT_COUNT } from '../base/slots.js';
import type { ClusterMap, SlotMigration } from './map.js';

/** One batch is in flight while the members of the target copy the next one. */
const ACTIVE_BATCHES = 2;

/** Returns a flag for each slot. */
export function decodeSlots(ranges: ClusterMap['activeSlots'] = []): Uint8Array {
  const flags = new Uint8Array(SLOT_COUNT);
  for (const [first, last] of ranges) flags.fill(1, first, last + 1);
  return flags;
}

export function encodeSlots(active: Uint8Array): [first: number, last: number][] {
  const ranges: [number, number][] = [];
  for (let slot = active.indexOf(1); slot >= 0; slot = active.indexOf(1, slot + 1)) {
    const range = ranges.at(-1);
    if (range?.[1] === slot - 1) range[1] = slot;
    else ranges.push([slot, slot]);
  }
  return ranges;
}

/** Returns the next migration of each slot that has one and is not kept. A second migration starts at a group that lacks the slot so far. */
export function findNextMoves({
  moves = [],
  keptMoves = [],
  slotOwners,
}: ClusterMap): Map<number, SlotMigration> {
  const next = new Map<number, SlotMigration>();
  for (const move of moves)
    for (let slot = move.first; slot <= move.last; slot++)
      if (slotOwners[slot] === move.from) next.set(slot, move);
  for (const { first, last } of keptMoves) for (let slot = first; slot <= last; slot++) next.delete(slot);
  return next;
}

/** Returns the migration of each active slot. */
export function findActiveMoves(map: ClusterMap): Map<number, SlotMigration> {
  const active = decodeSlots(map.activeSlots ?? [[0, SLOT_COUNT - 1]]);
  const moves = findNextMoves(map);
  for (const slot of moves.keys()) if (active[slot] === 0) moves.delete(slot);
  return moves;
}

/** Returns the migrations that may have begun, by slot. No group requests slots that were planned during the current pause. */
export function findStartedMoves(map: ClusterMap): Map<number, SlotMigration> {
  const { epoch, movesPausedSince = epoch } = map;
  const moves = findActiveMoves(map);
  for (const [slot, { movement }] of moves) if (movement > movesPausedSince) moves.delete(slot);
  return moves;
}

/** Completes the map after a change: keeps the slots active that are still migrating, and activates queued ones up to the limit. */
export function withActiveSlots(before: ClusterMap, after: ClusterMap): ClusterMap {
  if (
    !queuesMigrations(getLevel(after)) ||
    (after.moves === before.moves && after.keptMoves === before.keptMoves)
  )
    return after;
  const { activeSlots: _, emptySlots, ...rest } = after;
  if (after.moves === undefined) return rest;
  const previous = findActiveMoves(before);
  const active = new Uint8Array(SLOT_COUNT);
  const wasEmpty = decodeSlots(emptySlots);
  const empty = new Uint8Array(SLOT_COUNT);
  const counts = new Map<number, number>();
  const activate = (slot: number, target: number): void => {
    active[slot] = 1;
    if (empty[slot] === 0) counts.set(target, (counts.get(target) ?? 0) + 1);
  };
  // A batch has a single source, so the queued slots are activated source by source.
  const queued = new Map<number, [slot: number, target: number][]>();
  for (const [slot, { from, to, movement }] of findNextMoves(after)) {
    if (previous.get(slot)?.movement === movement) {
      empty[slot] = wasEmpty[slot]!;
      activate(slot, to);
    } else if (queued.get(from)?.push([slot, to]) === undefined) queued.set(from, [[slot, to]]);
  }
  const limit = ACTIVE_BATCHES * LIMITS.maxMigratingSlots;
  for (const slots of queued.values())
    for (const [slot, target] of slots) if ((counts.get(target) ?? 0) < limit) activate(slot, target);
  return {
    ...rest,
    activeSlots: encodeSlots(active),
    ...(empty.includes(1) && { emptySlots: encodeSlots(empty) }),
  };
}
