/** The basis of runs that aim at one feature. */
import { FAULTS } from '../../sim/draws/faults.js';
import { FEATURES } from '../../sim/draws/features.js';
import type { Switch } from '../../sim/draws/switch.js';
import type { Focus } from '../../sim/swarm.js';

/** The shipped bucket, without clients and faults. */
export const IDLE: Focus = {
  ...Object.values<Switch>({ ...FEATURES, ...FAULTS }).reduce<Focus>(
    (focus, { off }) => Object.assign(focus, off),
    {},
  ),
  network: {
    slowFrameRate: 0,
    dropRate: 0,
    duplicateRate: 0,
    reorderRate: 0,
    resetRate: 0,
    meanExtraLatencyMs: 0.5,
  },
  disk: { syncFailureRate: 0, slowSyncRate: 0, syncMeanMs: 0.4 },
  thinkMeanMs: 20,
};
