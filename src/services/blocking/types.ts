/** What blocked clients and their wait queues use of their node. */
import type { KnownMap } from '../../cluster/known-map.js';
import type { Clock } from '../../env/env.js';
import type { PeerHub } from '../../peers/peer-hub.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { Driver } from '../../replication/driver.js';
import type { Leaders } from '../../replication/log/leadership/leaders.js';
import type { ReplicatedLogs } from '../../replication/log/replicated-logs.js';

export interface WaitsHost {
  readonly clock: Clock;
  readonly self: NodeId;
  readonly peers: PeerHub;
  readonly driver: Driver;
  readonly known: KnownMap;
  readonly leaders: Leaders;
  readonly logs: ReplicatedLogs;
}
