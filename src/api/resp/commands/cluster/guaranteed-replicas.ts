/**
 * The number of replicas that have all acknowledged writes of a connection in an eventual bucket, for WAIT. Each write has reached
 * at least w replicas. CLIENT QUORUM may change w between writes, and a later choice does not apply to earlier writes.
 *
 * Invariant: the result is never above the w of any acknowledged write of the connection. Every choice that was in force after the
 * first write counts, whether or not a write was made with it.
 */
import type { Copies } from '../../../../keyspace/replication-kinds/kind.js';
import type { ClientSession, PastWriteQuorums } from '../../session/session.js';

const NONE: PastWriteQuorums = { least: Number.POSITIVE_INFINITY, own: false };

/** Records the connection's current write quorum. Called before CLIENT QUORUM changes it. */
export function recordWriteQuorum(client: ClientSession): void {
  if (client.lastWrittenKey === undefined) return;
  const { least, own } = client.pastWriteQuorums ?? NONE;
  const w = client.quorum?.w;
  client.pastWriteQuorums = {
    least: Math.min(least, w ?? Number.POSITIVE_INFINITY),
    own: own || w === undefined,
  };
}

/** Replicas that have every acknowledged write of the connection, in a bucket of this policy. */
export function countGuaranteedReplicas(client: ClientSession, { n, w }: Copies): number {
  const { least, own } = client.pastWriteQuorums ?? NONE;
  return Math.min(n, client.quorum?.w ?? w, least, own ? w : n);
}
