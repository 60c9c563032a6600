/** Clusters of two releases keep their promises while nodes are updated and taken back; and planted bugs in levels are caught. */

import { expect, it } from 'vitest';
import { NEWER_RELEASE } from '../../sim/faults/updates.js';
import { LEVEL_MUTATIONS, UPDATED } from '../../sim/mutations/levels.js';
import type { Focus } from '../../sim/swarm.js';
import { variants } from '../support/effort.js';
import { expectPromisesKept } from './feature-runs.js';
import { markState } from './marks.js';
import { describeCatching } from './planted-bugs.js';

const HALF_UPDATED = markState(
  (cluster) => cluster.running().filter(({ release }) => release === NEWER_RELEASE).length >= 2,
);

const CLUSTERS: [string, Focus][] = [
  ['raft, with slots that move', { moveSlotsEveryMs: 300, eventualClients: 0, looseClients: 0 }],
  ['a ring', { topology: 'chord' }],
  ['mencius', { replication: 'mencius' }],
  ['primaries', { replication: 'primary' }],
];

it.each(variants(CLUSTERS, 2))(
  'an update ends at the newer level and breaks no promise: %s',
  async (_name, focus) => {
    for (const { faults } of await expectPromisesKept({ ...UPDATED, ...focus }, HALF_UPDATED))
      expect(faults.updatedNodes).toBeGreaterThanOrEqual(4);
  },
);

const OLD_DIRECTORIES: [string, Focus][] = [
  [
    'level 3, with slots that move',
    { oldLevel: 3, moveSlotsEveryMs: 300, eventualClients: 0, looseClients: 0 },
  ],
  ['level 2 of a ring', { oldLevel: 2, topology: 'chord' }],
  ['level 4 with primaries', { oldLevel: 4, replication: 'primary' }],
  ['level 4 with mencius', { oldLevel: 4, replication: 'mencius' }],
];

it.each(variants(OLD_DIRECTORIES))(
  'the first start on directories of %s breaks no promise',
  async (_name, focus) => {
    for (const { faults } of await expectPromisesKept({ ...UPDATED, ...focus }, HALF_UPDATED))
      expect(faults.firstStarts).toBeGreaterThan(0);
  },
);

describeCatching(LEVEL_MUTATIONS);
