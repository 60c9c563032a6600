/** Waits until a node has handed over all keys that belong to other nodes. It may have such keys while a store gets more shards. */
import { QuoinError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import type { KnownMap } from '../cluster/known-map.js';
import type { PeerHub } from '../peers/peer-hub.js';
import type { NodeId } from '../protocol/log-core.js';
import type { ConditionWaiter } from '../replication/condition-waiter.js';
import { toLogNumber } from '../replication/log/log-protocol.js';
import { PRIMARY } from '../replication/log/primary/primary-protocol.js';
import type { ReplicatedLogs } from '../replication/log/replicated-logs.js';

/** A node that has been silent for longer counts as down, and is not waited for. */
const DOWN_MS = 2000;

export interface CleaningParts {
  readonly conditions: ConditionWaiter;
  readonly known: KnownMap;
  readonly logs: ReplicatedLogs;
  readonly peers: PeerHub;
}

interface Leftovers {
  /** Number of slots that still have to leave this node. */
  readonly moving: number;
  /** Number of slots that belong to other groups, but stay here until all nodes of those groups have them. */
  readonly kept: number;
  /** Nodes that must receive these slots but are down. */
  readonly missing: readonly NodeId[];
}

/** Returns undefined when the node has only its own slots. */
function findLeftovers({ known, logs, peers }: CleaningParts): Leftovers | undefined {
  const { groups = [], moves = [], slotOwners } = known.current ?? {};
  const own = [...logs.allData()];
  const outgoing = moves.filter(({ from }) => own.some(({ group }) => group === from));
  const leaving = new Set(own.flatMap(({ machine }) => machine.slotTable.leaving().map(({ slot }) => slot)));
  if (outgoing.length === 0 && leaving.size === 0) return undefined;
  for (const { first, last } of outgoing) for (let slot = first; slot <= last; slot++) leaving.delete(slot);
  const targets = new Set([
    ...outgoing.map(({ to }) => to),
    ...[...leaving].map((slot) => slotOwners?.[slot]),
  ]);
  const members = new Set(groups.flatMap((group) => (targets.has(group.id) ? group.members : [])));
  return {
    moving: outgoing.reduce((sum, { first, last }) => sum + last - first + 1, 0),
    kept: leaving.size,
    missing: [...members].filter((id) => peers.silentMs(id) > DOWN_MS),
  };
}

/** Returns whether this node leads the group's log and has dropped all its slots, because other nodes have them on disk. */
export function hasHandedOverAll(logs: ReplicatedLogs, group: number): boolean {
  const replica = logs.data(toLogNumber(PRIMARY, group));
  if (replica?.leading !== true) return false;
  const { slotTable } = replica.machine;
  return slotTable.slots.ranges.length === 0 && !slotTable.hasLeaving;
}

/** Rejects with TIMEOUT while keys are still being moved, and soon with UNREACHABLE when they wait for a node that is down. */
export async function waitUntilHandedOver(parts: CleaningParts): Promise<void> {
  const isDecided = (): boolean => (findLeftovers(parts)?.missing.length ?? 1) > 0;
  await parts.conditions.until(isDecided, LIMITS.requestTimeoutMs);
  const leftovers = findLeftovers(parts);
  if (leftovers === undefined) return;
  const { moving, kept, missing } = leftovers;
  const state =
    moving > 0
      ? `${moving} slots of this node are still to move to other nodes`
      : `all keys have moved to their shards, and ${kept} slots are kept here, too, until all nodes there have them`;
  if (missing.length === 0)
    throw new QuoinError('TIMEOUT', state, {
      remedy: 'Retry later: the slots are removed as soon as their new nodes have them.',
    });
  const are = missing.length === 1 ? 'is' : 'are';
  throw new QuoinError('UNREACHABLE', `${state}; ${missing.join(', ')} ${are} down`, {
    remedy: 'Start the nodes that are down, then retry: the slots are removed automatically.',
  });
}
