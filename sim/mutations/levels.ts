/** Planted bugs in clusters of two releases. */
import { NodeLevel } from '../../src/base/node-level.js';
import { PeerListener } from '../../src/node/peer-listener.js';
import { PeerReleases } from '../../src/services/levels/peer-releases.js';
import { NEWER_RELEASE } from '../faults/updates.js';
import { patchGetter, patchMethod, undoAll } from '../patch.js';
import type { Focus } from '../swarm.js';
import { withoutSlowFaults } from './focus.js';
import type { Mutation } from './mutation.js';

/** Runs in which nodes are upgraded and rolled back. */
export const UPDATED: Focus = { updateEveryMs: 150, counterClients: 3, ringChangesEveryMs: 0 };

/** Few other faults, so that the level rises early. Logs are short, so that a node that was away needs a snapshot. */
const UPDATED_CALMLY: Focus = {
  ...UPDATED,
  crashEveryMs: 0,
  awayEveryMs: 0,
  partitionEveryMs: 0,
  pauseEveryMs: 0,
  diskStallEveryMs: 0,
  misplaceEveryMs: 0,
  rotEveryMs: 0,
  wipeWithinMs: 0,
  eventualClients: 0,
  looseClients: 0,
  registerClients: 1,
  thinkMeanMs: 50,
  electionTimeoutMs: 300,
  heartbeatIntervalMs: 100,
  checkpointIntervalMs: 200,
  limits: { retainedLogEntries: 0 },
};

export const LEVEL_MUTATIONS: readonly Mutation[] = [
  {
    name: 'level-stays-old',
    sentence: 'A node serves at the level of its old directory.',
    checker: 'levels',
    focus: withoutSlowFaults({ ...UPDATED_CALMLY, oldLevel: 4 }),
    nodes: 3,
    apply: () =>
      patchMethod(
        NodeLevel.prototype,
        'reach',
        (original) =>
          function (this: NodeLevel, source) {
            if (source.name !== 'this release') original.call(this, source);
          },
      ),
  },
  {
    name: 'level-entry-too-early',
    sentence: 'A node proposes a command of its release before the cluster has reached its level.',
    checker: 'levels',
    focus: withoutSlowFaults(UPDATED_CALMLY),
    nodes: 4,
    apply: () => patchGetter(NodeLevel.prototype, 'isBelowRelease', () => false),
  },
  {
    name: 'level-snapshot-for-older-node',
    sentence: 'An older node notices a higher level only in entries, and so reads a snapshot of that level.',
    checker: 'levels',
    focus: withoutSlowFaults(UPDATED_CALMLY),
    nodes: 4,
    apply: () =>
      undoAll([
        patchMethod(
          PeerListener.prototype,
          'onHello',
          (original) =>
            function (this: PeerListener, hello, speaks) {
              return original.call(this, { ...hello, level: undefined }, speaks);
            },
        ),
        patchMethod(
          NodeLevel.prototype,
          'reach',
          (original) =>
            function (this: NodeLevel, source) {
              if (source.level <= this.release.highestLevel || source.name === 'an entry')
                original.call(this, source);
            },
        ),
      ]),
  },
  {
    name: 'level-ignores-silent-nodes',
    sentence: 'The level rises although a node that does not answer still has the older release.',
    checker: 'levels',
    focus: { ...UPDATED_CALMLY, awayEveryMs: 100, awayMeanMs: 15_000, thinkMeanMs: 500 },
    firstSeed: 2,
    nodes: 4,
    apply: () =>
      patchMethod(
        PeerReleases.prototype,
        'queryAll',
        (original) =>
          async function (this: PeerReleases) {
            const reports = await original.call(this);
            const assumed = { ...NEWER_RELEASE, keepsLevelMs: 0 };
            return Object.assign(new Map(reports), { get: (node: string) => reports.get(node) ?? assumed });
          },
      ),
  },
];
