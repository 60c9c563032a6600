/** The first half of a hand-over: the primary lets its successor catch up, and resigns. */
import type { NodeId } from '../../../../protocol/log-core.js';
import type { DataReplica } from '../../replica/data-replica.js';
import { type FailoversHost, isLinked } from './host.js';

/**
 * Resolves with whether the primary has resigned. Writes are held until the successor has all entries, but not while it is down,
 * since it cannot catch up then.
 */
export async function resignWhenCaughtUp(
  host: FailoversHost,
  replica: DataReplica,
  to: NodeId,
  timeoutMs: number,
): Promise<boolean> {
  const deadlineMs = host.clock.monotonicMs() + timeoutMs;
  const holdName = `failover to ${to}`;
  let hasResigned = false;
  await host.conditions.until(() => {
    // After a pause of this process the condition runs once more, however late that is.
    if (host.clock.monotonicMs() > deadlineMs) return true;
    if (isLinked(host, to)) replica.cuts.holdWrites(holdName, timeoutMs);
    else replica.cuts.releaseWrites(holdName);
    hasResigned = replica.leading && isLinked(host, to) && replica.appoint(to);
    return hasResigned || !replica.leading;
  }, timeoutMs);
  replica.cuts.releaseWrites(holdName);
  return hasResigned;
}
