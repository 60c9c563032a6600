/** A router over routes to linearizable buckets, without the rest of a node. */
import { SeededRandom } from '../../../sim/env/random.js';
import { RunningClock } from '../../../src/base/running-clock.js';
import type { Clock } from '../../../src/env/env.js';
import { Router } from '../../../src/node/routing/router.js';
import type { Route } from '../../../src/replication/request.js';

export interface RouterOptions {
  readonly routes: ReadonlyMap<number, Route>;
  /** The groups that own the slots; undefined: the cluster is not known yet. */
  readonly owners: () => Uint16Array | undefined;
  readonly clock?: Pick<Clock, 'setTimer'>;
  /** Begins the logs of a bucket. */
  readonly beginLogs?: () => Promise<void>;
}

const NO_CLOCK: Pick<Clock, 'setTimer'> = { setTimer: () => ({ cancel: () => {} }) };

export function routerOf({ routes, owners, clock = NO_CLOCK, beginLogs }: RouterOptions): Router {
  return new Router({
    clock: {
      defer: (callback) => void setImmediate(callback),
      monotonicMs: () => 0,
      running: new RunningClock({ monotonicMs: () => 0 }),
      ...clock,
    },
    env: { random: new SeededRandom('router') },
    known: {
      get current() {
        const slotOwners = owners();
        return slotOwners && { slotOwners, epoch: 1 };
      },
      bucketsByName: new Map(),
      epoch: 1,
      latestEpoch: 1,
    },
    runtimes: [{ replication: 'raft', routes }],
    eventual: { fence: () => 0 },
    conditions: { until: (condition) => Promise.resolve(condition()) },
    topology: {
      slots: { plan: () => Promise.resolve() },
      buckets: { update: () => beginLogs?.() ?? Promise.resolve(), flush: () => Promise.resolve() },
    },
  });
}
