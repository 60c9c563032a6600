/**
 * Checks that a watcher is reset only for a reason that `docs/reference/library.md` names. Only what has happened since the watcher was
 * last up to date counts, and it must have cost every member of one group that holds watched keys the changes.
 */

import type { WatchPosition } from '../../src/services/watch/position.js';
import type { SimulatedCluster } from '../cluster.js';
import type { Swarm } from '../swarm.js';
import { HALTS } from './fault-log.js';
import { SimulationViolation } from './violation.js';

/** A node waits five seconds for an absent member, and keeps a burst of changes as long. It counts them in ticks of a second. */
const GRACE_MS = 4000;

export interface WatchReset {
  /** The node at which the watcher was reset. */
  readonly node: string;
  /** The watcher's position was behind no write that had been acknowledged by this time. */
  readonly syncedAtMs: number;
  readonly from: WatchPosition | undefined;
  readonly to: WatchPosition;
}

function hasNewTerm({ from, to }: WatchReset): boolean {
  return to.groups.some(
    ({ group, term }) => term !== from?.groups.find((known) => known.group === group)?.term,
  );
}

export function checkReset(cluster: SimulatedCluster, swarm: Swarm, reset: WatchReset): void {
  const { faults, placements, checkers, nowMs } = cluster;
  const { node, syncedAtMs } = reset;
  const hasWaited = nowMs - syncedAtMs >= GRACE_MS;
  if (checkers.histories.clearedAtMs >= syncedAtMs) return;
  // A new primary may lack changes that the watcher has seen.
  if (swarm.replication === 'primary' && hasNewTerm(reset)) return;
  // No run writes enough to fill a history of the usual size.
  if (hasWaited && swarm.limits.maxChangeHistoryBytes !== undefined) return;
  const wasOutOfReach = (member: string): boolean =>
    faults.list(member, [...HALTS, 'task', 'link'], syncedAtMs).some(({ peer = node }) => peer === node);
  const mayLackChanges = (member: string, group: number): boolean =>
    faults.has(member, ['crash', 'down', 'damage'], syncedAtMs) ||
    checkers.histories.hasGap(member, group, syncedAtMs) ||
    (hasWaited && wasOutOfReach(member));
  // A bucket whose keys live together has them in one group. Otherwise every group with slots has some.
  const groups = placements.listMaps(syncedAtMs).flatMap(({ buckets, groups, slotOwners }) => {
    const slot = buckets.find(({ name }) => name === 'default')?.slot;
    return groups.filter(({ id }) =>
      slot === undefined ? slotOwners.includes(id) : slotOwners[slot] === id,
    );
  });
  if (groups.some(({ id, members }) => members.every((member) => mayLackChanges(member, id)))) return;
  throw new SimulationViolation(
    'watch resets',
    `a watcher at ${node} was reset at ${Math.round(nowMs)} ms, although each group with watched keys has a member with all changes since it was up to date at ${Math.round(syncedAtMs)} ms`,
  );
}
