/** Explains to an application why `ready()` or `leave()` has not resolved yet. */
import { isEphemeralId } from '../base/ephemeral-ids.js';
import type { NodeServer } from '../node/types.js';
import { describeReadinessReasons } from '../replication/readiness-reason.js';

type Observed = Pick<NodeServer, 'status'>;

function describeUnreachable(node: Observed): string[] {
  const ids = node.status.membership
    .states()
    .flatMap(({ id, reachable }) => (reachable || isEphemeralId(id) ? [] : [id]));
  if (ids.length === 0) return [];
  const pronoun = ids.length === 1 ? 'it' : 'them';
  return [`${ids.join(', ')} cannot be reached: start ${pronoun} again with the same data directory`];
}

/** Returns undefined when the node answers requests. */
export function explainNotReady(node: Observed): string | undefined {
  const { phase, reason } = node.status.state();
  if (phase !== 'serving') return reason;
  const readinessReasons = node.status.lifecycle
    .readinessReasons()
    .filter(({ isCovered }) => isCovered !== true);
  if (readinessReasons.length === 0) return undefined;
  return [...describeReadinessReasons(readinessReasons), ...describeUnreachable(node)].join('; ');
}

/** Returns undefined while nothing holds up the transfer of the node's data. */
export function explainNotLeft(node: Observed): string | undefined {
  const reasons = describeUnreachable(node);
  if (node.status.map()?.movesPausedSince !== undefined)
    reasons.push('slot migrations are paused: run `quoin cluster rebalance --resume`');
  return explainNotReady(node) ?? (reasons.length === 0 ? undefined : reasons.join('; '));
}
