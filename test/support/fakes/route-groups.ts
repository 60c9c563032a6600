/** The logs of a protocol as routes to them see them, on a node n1 without replicas. */
import type { Clock } from '../../../src/env/env.js';
import type { BucketDescription } from '../../../src/keyspace/types.js';
import type { PeerHub } from '../../../src/peers/peer-hub.js';
import { AbandonedRequests } from '../../../src/replication/abandoned-requests.js';
import type { RouteGroups } from '../../../src/replication/log/routing/log-route.js';
import type { ReadGroups } from '../../../src/replication/log/routing/replica-reads.js';
import { bucketOf } from '../nodes/test-machine.js';

export interface RouteGroupsOptions {
  readonly peers: PeerHub;
  readonly clock: Pick<Clock, 'monotonicMs' | 'running'>;
  /** Default: one with id 0. */
  readonly buckets?: ReadonlyMap<number, BucketDescription>;
}

export function routeGroups(
  { peers, clock, buckets = new Map([[0, bucketOf(0)]]) }: RouteGroupsOptions,
  changes: Partial<RouteGroups & ReadGroups> = {},
): RouteGroups & ReadGroups {
  return {
    host: {
      self: 'n1',
      env: { clock },
      time: { at: (monotonicMs) => monotonicMs },
      clientClock: { behindClusterMs: () => 0 },
      peers,
      driver: { schedule: () => {} },
      busy: {
        delaysRequests: () => false,
        abandoned: new AbandonedRequests('', { sendMessage: () => false }),
      },
      leaders: { of: () => undefined },
      level: { inUse: 1 },
      known: { bucketsById: buckets, current: undefined, blocked: undefined },
    },
    routes: new Map(),
    replicaReads: { trySend: () => false },
    requestsForwarded: 0,
    member: () => undefined,
    routeOfSlot: () => undefined,
    getLogNumber: (group) => group,
    ...changes,
  };
}
