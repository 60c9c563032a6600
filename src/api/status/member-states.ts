/** The state of each member of a group, for the dashboard's table of groups. */
import type { GroupSummary, NodeStatus } from './summary.js';

/** A healthy follower is always a few entries behind while writes are in flight. */
const NORMAL_LAG_ENTRIES = 1000;

export interface GroupMember {
  readonly id: string;
  /** Absent when the member works normally. */
  readonly state?: string;
}

function findState(id: string, group: GroupSummary, node: NodeStatus | undefined): string | undefined {
  if (node?.phase !== 'serving') return node?.phase ?? 'down';
  if (group.departing.includes(id)) return 'leaving';
  if (id === group.leader) return undefined;
  if (group.joining.includes(id)) return 'joining';
  const isBehind = !group.working.includes(id) || (group.lag?.[id] ?? 0) > NORMAL_LAG_ENTRIES;
  return isBehind ? 'catching up' : undefined;
}

export function listMembers(group: GroupSummary, nodes: ReadonlyMap<string, NodeStatus>): GroupMember[] {
  return [...group.members, ...(group.loggers ?? []), ...group.departing].map((id) => {
    const state = findState(id, group, nodes.get(id));
    return state === undefined ? { id } : { id, state };
  });
}
