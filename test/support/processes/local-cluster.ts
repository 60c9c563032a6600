/**
 * A real cluster for process tests: `quoin up --ephemeral --json` on free ports, with its nodes killed, paused and found by
 * what they lead.
 */

import { type ClusterNode, parsePort, QuoinCluster } from '../../../bench/support/quoin-cluster.js';
import { waitFor } from '../../../bench/support/wait.js';
import { computeSlot } from '../../../src/base/slots.js';
import { LONG_ELECTION_TIMEOUT } from './fleet.js';

/** Options of `quoin up` for a test in which no leader fails. */
export const STEADY_LEADERS = ['--set', `cluster.electionTimeout=${LONG_ELECTION_TIMEOUT}`];

export { type ClusterNode, parsePort, QuoinCluster, waitFor };

/** The node that leads a key's slot, as `viaId` sees it; waits until there is one. */
export async function leaderOfKey(cluster: QuoinCluster, key: string, viaId?: string): Promise<ClusterNode> {
  const slot = computeSlot(Buffer.from(key));
  return await waitFor(`a leader for the slot of '${key}'`, 240_000, () => cluster.leaderOfSlot(slot, viaId));
}
