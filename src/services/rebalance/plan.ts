/** Plans how to balance the groups, from the cluster map and the measurements of the nodes. */
import { QuoinError } from '../../base/errors.js';
import { SLOT_COUNT } from '../../base/slots.js';
import { runPlacement, storesData } from '../../cluster/arrangement.js';
import { type ClusterMap, plannedOwners } from '../../cluster/map.js';
import { levelGroups } from '../../placement/leveling.js';
import { describeMoves } from '../../placement/moves.js';
import type { SlotReport } from './slot-report.js';
import type { Measure, RebalancePlan } from './types.js';

/** By how much a group may exceed its fair share. Bytes change slowly, while load always varies. */
const TOLERANCES = {
  bytes: { tolerance: 0.1, leastExcess: 1024 ** 2 },
  load: { tolerance: 0.2, leastExcess: 10 },
} as const;
/** The load must have been measured for at least this time, and over the same period for all slots of a group. */
const MIN_MEASURED_MS = 10_000;

function refused(message: string): QuoinError {
  return new QuoinError('MOVES_REFUSED', message);
}

/** Throws MOVES_REFUSED when slots cannot currently be rebalanced. */
export function checkBalanceable({ nodes, arrangement }: ClusterMap, by: Measure): void {
  const leaving = nodes.find((node) => node.leaving === true);
  if (leaving !== undefined)
    throw refused(
      `node '${leaving.id}' is leaving, and its slots are migrating to others; retry when it has left`,
    );
  if (arrangement?.placement === 'modulo' && by !== 'slots')
    throw refused(
      `cluster.placement is modulo, whose formula says which group has a slot; only 'slots' can be balanced there`,
    );
}

function checkMeasured(reports: readonly SlotReport[]): void {
  const groups = reports.flatMap((report) => report.groups);
  const [latest] = groups.toSorted((left, right) => left.measuredMs - right.measuredMs);
  if (latest === undefined || latest.measuredMs >= MIN_MEASURED_MS) return;
  const { group, measuredMs } = latest;
  throw refused(
    `the load of group ${group} has been measured for ${Math.floor(measuredMs / 1000)} s, since it got a new leader or new slots, or a node started; retry in ${Math.ceil((MIN_MEASURED_MS - measuredMs) / 1000)} s`,
  );
}

export function planRebalancing(map: ClusterMap, by: Measure, reports: readonly SlotReport[]): RebalancePlan {
  checkBalanceable(map, by);
  if (by === 'load') checkMeasured(reports);
  const owners = plannedOwners(map);
  const bytes = new Float64Array(SLOT_COUNT);
  const amounts = new Float64Array(SLOT_COUNT).fill(by === 'slots' ? 1 : 0);
  for (const { slots } of reports)
    for (const measured of slots) {
      bytes[measured.slot]! += measured.bytes;
      if (by !== 'slots') amounts[measured.slot]! += measured[by];
    }
  const { wanted, hotSlots } = wantedOwners(map, by, owners, amounts);
  const { slots: moves, movedSlotCount } = describeMoves(
    { groups: map.groups, slotOwners: owners },
    { groups: map.groups, slotOwners: wanted },
  );
  const sumGroup = (group: number, of: Uint16Array): number =>
    of.reduce((sum, owner, slot) => sum + (owner === group ? amounts[slot]! : 0), 0);
  const slots = Array.from({ length: SLOT_COUNT }, (_, slot) => slot);
  return {
    by,
    epoch: map.epoch,
    groups: map.groups
      .filter(({ id }) => id !== 0)
      .map(({ id }) => ({ group: id, before: sumGroup(id, owners), after: sumGroup(id, wanted) })),
    moves,
    movedSlotCount,
    movedBytes: slots.reduce((sum, slot) => sum + (owners[slot] === wanted[slot] ? 0 : bytes[slot]!), 0),
    hotSlots: hotSlots.map((slot) => ({ slot, group: owners[slot]!, amount: amounts[slot]! })),
  };
}

function wantedOwners(
  map: ClusterMap,
  by: Measure,
  owners: Uint16Array,
  amounts: Float64Array,
): { readonly wanted: Uint16Array; readonly hotSlots: readonly number[] } {
  if (by === 'slots') return { wanted: runPlacement(map, map.nodes, owners).slotOwners, hotSlots: [] };
  const weights = new Map(map.nodes.filter(storesData).map(({ id, weight }) => [id, weight]));
  const groups = map.groups.flatMap(({ id, members }) => {
    const weight = weights.get(members[0] ?? '');
    return id === 0 || weight === undefined ? [] : [{ id, weight }];
  });
  const { owners: wanted, hotSlots } = levelGroups({
    owners,
    groups,
    amounts,
    ...TOLERANCES[by],
  });
  return { wanted, hotSlots };
}
