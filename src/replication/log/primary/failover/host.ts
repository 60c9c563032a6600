/** What failovers need from their node. */
import type { Logger } from '../../../../base/logger.js';
import type { KnownMap } from '../../../../cluster/known-map.js';
import type { Clock } from '../../../../env/env.js';
import type { PeerHub } from '../../../../peers/peer-hub.js';
import type { NodeId } from '../../../../protocol/log-core.js';
import type { ConditionWaiter } from '../../../condition-waiter.js';
import type { Driver } from '../../../driver.js';
import type { Leaders } from '../../leadership/leaders.js';
import type { ReplicatedLogs } from '../../replicated-logs.js';
import type { ShardEpochs } from './shard-epochs.js';

export interface FailoversHost {
  readonly self: NodeId;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly peers: PeerHub;
  readonly known: KnownMap;
  readonly logs: ReplicatedLogs;
  readonly leaders: Leaders;
  readonly epochs: ShardEpochs;
  readonly conditions: ConditionWaiter;
  readonly driver: Driver;
}

export interface FailoverOptions {
  /** Appoints a primary even if acknowledged writes may be lost. */
  readonly force?: boolean | undefined;
  /** Cancels an order for which no client waits any more. */
  readonly signal?: AbortSignal | undefined;
}

/** How long nodes have to report. */
export const REPORT_TIMEOUT_MS = 1000;
/** How much longer a member has if it may hold the only copy of a write. With the other waits this fits the timeout of the CLI. */
export const SLOW_REPORT_MS = 3000;
/** How often members check whether their group needs a successor. */
export const VACANCY_CHECK_MS = 1000;
/** How long a successor may take to receive missing entries and to become known as the leader. */
export const PRIMARY_CHANGE_MS = 10_000;

export function isLinked({ self, peers }: FailoversHost, node: NodeId): boolean {
  return node === self || peers.connected(node);
}
