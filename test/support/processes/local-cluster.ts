/**
 * A real cluster for process tests: `quoin up --ephemeral --json` on free ports, with its nodes killed, paused and found by
 * what they lead.
 */

import {
  type ClusterNode,
  type ClusterOptions,
  parsePort,
  QuoinCluster as ShippedCluster,
} from '../../../bench/support/quoin-cluster.js';
import { waitFor } from '../../../bench/support/wait.js';
import { computeSlot } from '../../../src/base/slots.js';
import { ELECTION_TIMEOUT_MS, LONG_ELECTION_TIMEOUT, LONG_QUORUM_TIMEOUT } from './fleet.js';

/** Options of `quoin up` for a test in which no leader fails. */
export const STEADY_LEADERS = ['--set', `cluster.electionTimeout=${LONG_ELECTION_TIMEOUT}`];

const TIMERS = [
  '--set',
  `cluster.electionTimeout=${ELECTION_TIMEOUT_MS}ms`,
  `quorum.timeout=${LONG_QUORUM_TIMEOUT}`,
];

export { type ClusterNode, parsePort, waitFor };

export class QuoinCluster extends ShippedCluster {
  /**
   * With the shipped timers a node closes its Redis connections after a stall of 1.5 s, which a busy machine can cause. So only a
   * test about failover passes `hasShippedTimers`. Settings in `args` take precedence.
   */
  static override start(
    options: ClusterOptions & { readonly hasShippedTimers?: boolean } = {},
  ): Promise<QuoinCluster> {
    const { hasShippedTimers = false, args = [] } = options;
    return ShippedCluster.start({ ...options, args: hasShippedTimers ? args : [...TIMERS, ...args] });
  }
}

/** The node that leads a key's slot, as `viaId` sees it; waits until there is one. */
export async function leaderOfKey(cluster: QuoinCluster, key: string, viaId?: string): Promise<ClusterNode> {
  const slot = computeSlot(Buffer.from(key));
  return await waitFor(`a leader for the slot of '${key}'`, 240_000, () => cluster.leaderOfSlot(slot, viaId));
}
