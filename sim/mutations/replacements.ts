/** Planted bugs that have an effect when nodes are replaced and return with the same ids, and the faults that find them. */
import { MapState } from '../../src/cluster/map-state.js';
import { patchMethod } from '../patch.js';
import type { Focus } from '../swarm.js';
import type { Mutation } from './mutation.js';

/** One node after the other is replaced. Some are stopped meanwhile, and know only the former owner of an id. */
export const REPLACEMENTS: Focus = {
  replaceNodesEveryMs: 50,
  registerClients: 4,
  counterClients: 3,
  writeOnceClients: 1,
  transferClients: 0,
  expiryClients: 0,
  bucketClients: 0,
  thinkMeanMs: 40,
  crashEveryMs: 600,
  downMeanMs: 600,
  massCrashRate: 0,
  awayEveryMs: 1500,
  awayMeanMs: 2500,
  partitionEveryMs: 0,
  pauseEveryMs: 0,
  diskStallEveryMs: 0,
  electionTimeoutMs: 150,
  heartbeatIntervalMs: 30,
  checkpointIntervalMs: 500,
  network: { meanExtraLatencyMs: 0.5, slowFrameRate: 0 },
  disk: { syncMeanMs: 0.4, slowSyncRate: 0, syncFailureRate: 0 },
};

/** The map does not record that a node has joined, as in versions in which nodes had no separate names in their groups. */
function joinAsFormerMember(): () => void {
  return patchMethod(
    MapState.prototype,
    'apply',
    (original) =>
      function (this: MapState, payload) {
        return original.call(
          this,
          Buffer.from(payload.toString('utf8').replace('"joined":true', '"joined":false')),
        );
      },
  );
}

export const REPLACEMENT_MUTATIONS: readonly Mutation[] = [
  {
    name: 'joins-as-former-member',
    sentence: 'A node that joins takes part in its groups as the member that had its id before.',
    focus: REPLACEMENTS,
    firstSeed: 12,
    steps: 30_000,
    apply: joinAsFormerMember,
  },
  {
    name: 'joins-with-used-turns',
    sentence: 'The same with Mencius: it skips instances that the former member has used.',
    focus: { ...REPLACEMENTS, replication: 'mencius' },
    firstSeed: 4,
    steps: 30_000,
    apply: joinAsFormerMember,
  },
];
