/** Settings that keep an aimed run short, and its outcome independent of the seed. */
import type { Focus } from '../swarm.js';

/** Switches off the faults that take seconds to heal, unless the focus asks for them. The seed still draws the others. */
export function withoutSlowFaults(focus: Focus): Focus {
  return {
    awayEveryMs: 0,
    wipeWithinMs: 0,
    misplaceEveryMs: 0,
    rotEveryMs: 0,
    bitFlipRate: 0,
    brokenLinkEveryMs: 0,
    exchangeEveryMs: 0,
    moveSlotsEveryMs: 0,
    moveRate: 0,
    oneWayRate: 0,
    pauseEveryMs: 0,
    diskStallEveryMs: 0,
    clockJumpEveryMs: 0,
    clockSkewMaxMs: 0,
    clockDriftMax: 0,
    wrongClockMs: 0,
    lastingFault: 'none',
    healOnlyMajority: false,
    downMeanMs: 200,
    partitionMeanMs: 300,
    electionTimeoutMs: 300,
    heartbeatIntervalMs: 100,
    ...focus,
    network: {
      meanExtraLatencyMs: 2,
      slowFrameRate: 0,
      dropRate: 0,
      resetRate: 0,
      reorderRate: 0,
      duplicateRate: 0,
      ...focus.network,
    },
    disk: { syncMeanMs: 2, syncFailureRate: 0, slowSyncRate: 0, ...focus.disk },
  };
}

/** No faults and no clients. A scenario adds those that it needs. */
export const IDLE: Focus = withoutSlowFaults({
  crashEveryMs: 0,
  partitionEveryMs: 0,
  registerClients: 0,
  counterClients: 0,
  writeOnceClients: 0,
  transferClients: 0,
  expiryClients: 0,
  bucketClients: 0,
  eventualClients: 0,
  looseClients: 0,
  thinkMeanMs: 50,
  homeRate: 0,
  clientTimeoutMs: 300,
});
