/** The logs of one protocol on this node (`LogGroups`), as routes and replica reads use them. */
import type { NodeLevel } from '../../base/node-level.js';
import type { KnownMap } from '../../cluster/known-map.js';
import type { Clock } from '../../env/env.js';
import type { PeerHub } from '../../peers/peer-hub.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { ClusterTime } from '../../protocol/time/cluster-time.js';
import type { BusyNotices } from '../busy-notices.js';
import type { ClientClock } from '../client-clock.js';
import type { Driver } from '../driver.js';
import type { Leaders } from './leadership/leaders.js';
import type { DataReplica } from './replica/data-replica.js';

export interface LocalGroups {
  readonly host: {
    readonly self: NodeId;
    readonly env: { readonly clock: Pick<Clock, 'monotonicMs' | 'running'> };
    readonly time: Pick<ClusterTime, 'at'>;
    readonly clientClock: Pick<ClientClock, 'behindClusterMs'>;
    readonly peers: PeerHub;
    readonly driver: Pick<Driver, 'schedule'>;
    readonly busy: Pick<BusyNotices, 'delaysRequests' | 'abandoned'>;
    readonly leaders: Pick<Leaders, 'of'>;
    readonly level: Pick<NodeLevel, 'inUse'>;
    readonly known: Pick<KnownMap, 'bucketsById' | 'current' | 'blocked'>;
  };
  /** Number of requests that were sent to other nodes since the start. */
  requestsForwarded: number;
  /** Returns this node's replica of a group, if the node is a member of the group. */
  member(group: number): DataReplica | undefined;
}
