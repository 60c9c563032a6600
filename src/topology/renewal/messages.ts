/** Tells the operator why a node with an empty data directory waits, and what its admission has cost. */
import { type GroupDescription, hasManualFailover } from '../../cluster/map.js';
import type { NodeId } from '../../protocol/log-core.js';

export const RECOVER_ADVICE =
  'if the directories of a majority are lost, run `quoin recover` on a surviving node (docs/operate/disaster-recovery.md)';

export function describeShortage(node: NodeId, groups: readonly GroupDescription[]): string {
  const names = groups.map(({ id, name }) => name ?? `group ${id}`).join(' and ');
  const shortage = groups.some(hasManualFailover)
    ? `its former one may have the only copy of writes to ${names}`
    : `${names} ${groups.length === 1 ? 'lacks' : 'lack'} a working majority or some keys without it`;
  return `${node} has an empty data directory, and ${shortage}`;
}

export function describeWait(node: NodeId, groups: readonly GroupDescription[]): string {
  return `${describeShortage(node, groups)}: start it with its own directory, and start any node that is down; ${describeLastResort(node, groups)}`;
}

/** An admission cannot be undone, so the operator learns beforehand where it leaves a group down. */
function describeLastResort(node: NodeId, groups: readonly GroupDescription[]): string {
  if (groups.some(({ id }) => id === 0)) return RECOVER_ADVICE;
  const admission = `if that directory is lost, accept the loss with \`quoin cluster admit ${node} --accept-loss\``;
  if (!groups.every(hasManualFailover))
    return `${admission}, which brings no majority back, nor keys that only it had (docs/operate/disaster-recovery.md)`;
  const shard = groups.find(({ members }) => members.length > 1);
  return shard === undefined
    ? admission
    : `${admission}, or with \`quoin cluster failover ${shard.name}\` if a replica has data`;
}

/** Describes how a group that could not refill an admitted node goes on. */
export function describeOutlook(group: GroupDescription): string {
  const { id, name } = group;
  if (hasManualFailover(group))
    return `${name} continues with the data of its other members once they all run, or without keys once they are all admitted`;
  const condition = 'serves only when a majority of its members runs with their own directories';
  return name === undefined
    ? `group ${id} ${condition}; ${RECOVER_ADVICE}, or restore a backup in a new cluster`
    : `${name} ${condition}, or without keys once they are all admitted (docs/operate/disaster-recovery.md)`;
}
