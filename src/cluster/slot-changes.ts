/**
 * Changes of which group owns which slots. A plan names the future owner of a slot; the map names it as the owner once it has the
 * slot.
 *
 * A migration that may have begun is never cancelled: its slot may be between two groups. When the plan changes, the slot arrives
 * first and then continues from there, as a second migration. All others are cancelled (`active-slots.ts`).
 *
 * Invariants:
 * - `movement` numbers grow: a slot's next migration has a greater number than all earlier ones;
 * - of the migrations of one slot, the first begins at its owner, and every other one where the previous one ends.
 */
import { keepsMigratedSlots, marksEmptySlots } from '../base/legacy/entry-rules.js';
import { getLevel } from '../base/levels.js';
import { SLOT_COUNT } from '../base/slots.js';
import { raft } from '../keyspace/replication-kinds/raft.js';
import { decodeSlots, encodeSlots, findNextMoves, findStartedMoves } from './active-slots.js';
import { pruneMap, storesData } from './arrangement.js';
import { loggedReplications } from './logs.js';
import type { ClusterMap, KeptMigration, OwnedSlots, SlotMigration } from './map.js';
import { type ArrivedSlots, type ChangeResult, refused } from './map-change.js';
import { ownedRanges } from './map-codec.js';

interface Leg {
  readonly from: number;
  readonly to: number;
  readonly movement: number;
}

/** Responses are remembered for retries and reports are frequent, so theirs lists no migrations. */
const NOTED = { ok: true, moves: [] } as const;

function isRange({ first, last }: { readonly first: number; readonly last: number }): boolean {
  return (
    Number.isInteger(first) && Number.isInteger(last) && first >= 0 && first <= last && last < SLOT_COUNT
  );
}

/** Returns the migrations of each slot, in order. */
function groupLegsBySlot(moves: readonly SlotMigration[]): Map<number, Leg[]> {
  const legs = new Map<number, Leg[]>();
  for (const { first, last, from, to, movement } of moves)
    for (let slot = first; slot <= last; slot++) {
      const current = legs.get(slot);
      if (current === undefined) legs.set(slot, [{ from, to, movement }]);
      else current.push({ from, to, movement });
    }
  for (const ofSlot of legs.values()) ofSlot.sort((left, right) => left.movement - right.movement);
  return legs;
}

function toMigrations(legs: ReadonlyMap<number, readonly Leg[]>): SlotMigration[] {
  const moves: SlotMigration[] = [];
  const open = new Map<string, { first: number; last: number } & Leg>();
  for (const slot of [...legs.keys()].sort((left, right) => left - right))
    for (const leg of legs.get(slot)!) {
      const name = `${leg.from} ${leg.to} ${leg.movement}`;
      const run = open.get(name);
      if (run !== undefined && run.last === slot - 1) run.last = slot;
      else {
        const begun = { first: slot, last: slot, ...leg };
        open.set(name, begun);
        moves.push(begun);
      }
    }
  return moves;
}

export function planSlots(
  map: ClusterMap,
  wanted: readonly OwnedSlots[],
  plannedFor: number = map.epoch,
): ChangeResult {
  const { slotOwners, groups, moves = [], epoch } = map;
  if (plannedFor !== epoch)
    return refused(
      'MOVES_REFUSED',
      `the plan was made for epoch ${plannedFor} of the cluster map, which is now at epoch ${epoch}; plan again`,
    );
  for (const range of wanted) {
    if (!isRange(range))
      return refused(
        'WRONG_ARGUMENTS',
        `slots must be numbers from 0 to ${SLOT_COUNT - 1}, the lower one first`,
      );
    const group = groups.find(({ id }) => id === range.group);
    if (range.group === 0 || group === undefined || group.members.length === 0)
      return refused('NOT_FOUND', `there is no group ${range.group} that holds slots`);
    const [first] = group.members;
    if (map.nodes.some((node) => node.id === first && !storesData(node)))
      return refused(
        'MOVES_REFUSED',
        `group ${group.id} must give its slots away, because node '${first}' is leaving or no longer stores data`,
      );
  }
  const legs = groupLegsBySlot(moves);
  const startedMoves = findStartedMoves(map);
  let hasChanged = false;
  for (const { first, last, group } of wanted)
    for (let slot = first; slot <= last; slot++) {
      const current = legs.get(slot) ?? [];
      const owner = slotOwners[slot]!;
      if ((current.at(-1)?.to ?? owner) === group) continue;
      const begun = current
        .slice(0, 1)
        .filter(({ movement }) => movement === startedMoves.get(slot)?.movement);
      const from = begun[0]?.to ?? owner;
      const next = from === group ? begun : [...begun, { from, to: group, movement: epoch + 1 }];
      legs.set(slot, next);
      hasChanged = true;
    }
  if (!hasChanged) return { answer: { ok: true, moves } };
  const planned = toMigrations(legs);
  return {
    answer: { ok: true, moves: planned },
    changed: { moves: planned.length === 0 ? undefined : planned },
  };
}

export function pauseSlots(
  { moves = [], movesPausedSince, epoch }: ClusterMap,
  paused: boolean,
): ChangeResult {
  const response = { ok: true, moves } as const;
  if ((movesPausedSince !== undefined) === paused) return { answer: response };
  return { answer: response, changed: { movesPausedSince: paused ? epoch + 1 : undefined } };
}

export function slotsMoved(
  map: ClusterMap,
  arrived: readonly ArrivedSlots[],
  replications: readonly string[] = [raft.name],
): ChangeResult {
  const { moves = [] } = map;
  if (!arrived.every(isRange)) return refused('WRONG_ARGUMENTS', 'the slots are not valid');
  // The groups have since begun further logs, in which the slots have not moved yet.
  if (loggedReplications(map).some((replication) => !replications.includes(replication)))
    return { answer: NOTED };
  const legs = groupLegsBySlot(moves);
  const slotOwners = map.slotOwners.slice();
  const kept = groupKeptBySlot(map);
  const logCount = loggedReplications(map).length;
  let hasChanged = false;
  for (const { first, last, movement } of arrived)
    for (let slot = first; slot <= last; slot++) {
      const [done, ...left] = legs.get(slot) ?? [];
      // The report is stale: this migration has already been recorded.
      if (done?.movement !== movement) continue;
      slotOwners[slot] = done.to;
      legs.set(slot, left);
      if (keepsMigratedSlots(getLevel(map))) kept.set(slot, { first: slot, last: slot, ...done, logCount });
      hasChanged = true;
    }
  if (!hasChanged) return { answer: NOTED };
  const planned = toMigrations(legs);
  const { moves: _, ...rest } = map;
  const changed: ClusterMap = {
    ...rest,
    slotOwners,
    foundingSlots: map.foundingSlots ?? ownedRanges(map.slotOwners),
    ...(planned.length === 0 ? {} : { moves: planned }),
    ...(kept.size > 0 && { keptMoves: toKeptMigrations(kept) }),
  };
  // A group or node that has given its last slot away may no longer be needed.
  return { answer: NOTED, changed: { moves: undefined, ...pruneMap(changed) } };
}

function groupKeptBySlot({ keptMoves = [] }: ClusterMap): Map<number, KeptMigration> {
  const kept = new Map<number, KeptMigration>();
  for (const move of keptMoves) for (let slot = move.first; slot <= move.last; slot++) kept.set(slot, move);
  return kept;
}

function toKeptMigrations(kept: ReadonlyMap<number, KeptMigration>): KeptMigration[] {
  const moves: KeptMigration[] = [];
  for (const [slot, move] of [...kept].sort(([left], [right]) => left - right)) {
    const run = moves.at(-1);
    const continues =
      run?.last === slot - 1 &&
      (['from', 'to', 'movement', 'logCount'] as const).every((field) => run[field] === move[field]);
    if (continues) moves[moves.length - 1] = { ...run, last: slot };
    else moves.push({ ...move, first: slot, last: slot });
  }
  return moves;
}

/** Selects the reported slots whose migration is still the one in `moves`. */
function selectCurrent(reported: readonly ArrivedSlots[], moves: ReadonlyMap<number, Leg>): number[] {
  const slots: number[] = [];
  for (const { first, last, movement } of reported.filter(isRange))
    for (let slot = first; slot <= last; slot++) if (moves.get(slot)?.movement === movement) slots.push(slot);
  return slots;
}

/** Lets the sources forget these slots. */
export function confirmSlots(map: ClusterMap, confirmed: readonly ArrivedSlots[]): ChangeResult {
  const kept = groupKeptBySlot(map);
  const slots = selectCurrent(confirmed, kept);
  if (slots.length === 0) return { answer: NOTED };
  for (const slot of slots) kept.delete(slot);
  return {
    answer: NOTED,
    changed: pruneMap({ ...map, keptMoves: kept.size === 0 ? undefined : toKeptMigrations(kept) }),
  };
}

/** Activates empty slots beyond the usual limit. A slot that has grown stays active, since its migration may have begun. */
export function markEmptySlots(
  map: ClusterMap,
  empty: readonly ArrivedSlots[],
  grown: readonly ArrivedSlots[],
): ChangeResult {
  if (!marksEmptySlots(getLevel(map)) || map.activeSlots === undefined) return { answer: NOTED };
  const next = findNextMoves(map);
  const [active, marks] = [decodeSlots(map.activeSlots), decodeSlots(map.emptySlots)];
  const added = selectCurrent(empty, next).filter((slot) => marks[slot] === 0);
  const removed = selectCurrent(grown, next).filter((slot) => marks[slot] === 1);
  if (added.length + removed.length === 0) return { answer: NOTED };
  for (const slot of added) {
    active[slot] = 1;
    marks[slot] = 1;
  }
  for (const slot of removed) marks[slot] = 0;
  const emptySlots = marks.includes(1) ? encodeSlots(marks) : undefined;
  return { answer: NOTED, changed: { activeSlots: encodeSlots(active), emptySlots } };
}

/** Number of slots that are moving to another group, or will be. */
export function countMigratingSlots(map: ClusterMap | undefined): number {
  const moving = new Set<number>();
  for (const { first, last } of map?.moves ?? [])
    for (let slot = first; slot <= last; slot++) moving.add(slot);
  return moving.size;
}
