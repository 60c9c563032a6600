/**
 * A node asks for its own removal, as `quoin cluster remove` does for another one. No operator is supervising, so the node
 * chooses a moment at which that is safe.
 *
 * Invariants:
 * - the node does not request its removal while that would leave a group without a reachable majority;
 * - the last node learns that it must stay only when the others have handed it their data, because its caller may stop it then.
 */
import { QuoinError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { type ClusterMap, getVoters } from '../cluster/map.js';
import { tryApplyChange } from '../cluster/map-state.js';
import type { NodeLifecycle } from './lifecycle.js';
import type { NodeParts } from './parts.js';

const RETRY_MS = 250;

function keepsMajorities({ self, membership }: NodeParts, map: ClusterMap): boolean {
  if (map.nodes.every(({ id }) => membership.reachable(id))) return true;
  const before = new Map(map.groups.map((group) => [group.id, getVoters(group).join()]));
  const { groups = [] } = tryApplyChange(map, { change: 'remove-node', id: self }).changed ?? {};
  return groups.every((group) => {
    const voters = getVoters(group);
    const reachable = voters.filter((id) => membership.reachable(id));
    return voters.join() === before.get(group.id) || 2 * reachable.length > voters.length;
  });
}

function areOthersLeaving({ known, membership }: NodeParts): boolean {
  return (
    known.current?.nodes.some(({ id, leaving }) => leaving === true && membership.reachable(id)) === true
  );
}

/** Returns whether the removal is decided. Throws when it never will be. */
async function tryRemoval(parts: NodeParts): Promise<boolean> {
  const { self, topology, known, conditions, peers } = parts;
  try {
    await topology.nodes.remove(self);
    return true;
  } catch (error) {
    if (!(error instanceof QuoinError)) throw error;
    // An earlier attempt has removed the node.
    if (error.code === 'NOT_FOUND') return true;
    if (error.retriable || !error.definite) return false;
    if (error.code !== 'LAST_NODE') throw error;
    // The rejection may be based on a newer map than this node has.
    const { newestEpoch } = peers;
    await conditions.until(() => known.epoch >= newestEpoch, LIMITS.requestTimeoutMs);
    if (areOthersLeaving(parts)) return false;
    throw error;
  }
}

/**
 * Resolves when the cluster has decided the removal; the node stops with NODE_REMOVED once it holds no data. Rejects with
 * LAST_NODE, with NOT_SUPPORTED in a static store, and with the reason of the signal.
 */
export async function requestRemoval(lifecycle: NodeLifecycle, signal: AbortSignal): Promise<void> {
  const { parts } = lifecycle;
  while (!lifecycle.isLeaving) {
    signal.throwIfAborted();
    if (lifecycle.failure !== undefined) throw lifecycle.failure;
    if (lifecycle.phase === 'stopping') throw new QuoinError('SHUTTING_DOWN', 'the node is stopping');
    const map = lifecycle.phase === 'serving' ? parts.known.current : undefined;
    if (map !== undefined && keepsMajorities(parts, map) && (await tryRemoval(parts))) return;
    // A node that has stopped or failed no longer checks its conditions.
    if (lifecycle.phase === 'starting' || lifecycle.phase === 'serving')
      await parts.conditions.until(() => signal.aborted, RETRY_MS);
  }
}
