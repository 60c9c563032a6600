/** The state of a node in one word. */
import type { ClusterStatus, NodeStatus } from './summary.js';

/** Returns `down`, `silent`, the phase of a node that is not serving, or the activity of one that is. */
export function getNodeState(
  { id, phase, ready, leaving, returning, spare }: NodeStatus,
  { groups }: Pick<ClusterStatus, 'groups'>,
): string {
  if (phase !== 'serving') return phase;
  if (leaving) return 'leaving';
  if (returning) return 'returning';
  if (groups.some(({ joining }) => joining.includes(id))) return 'joining';
  if (!ready) return 'waiting';
  return spare ? 'spare' : 'serving';
}
