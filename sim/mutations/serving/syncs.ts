/** Planted bugs that sync on the event loop of a serving node. */
import { DirectoryFiles } from '../../../src/node/directory/directory-files.js';
import { SyncChooser } from '../../../src/wal/sync-chooser.js';
import { patchMethod } from '../../patch.js';
import { IDLE } from '../focus.js';
import type { Mutation } from '../mutation.js';
import { restartEach, runFor } from '../scenarios.js';

export const SYNC_MUTATIONS: readonly Mutation[] = [
  {
    name: 'log-blocks-with-peers',
    sentence: 'A node with peers syncs its log on the event loop.',
    checker: 'blocking syncs',
    focus: { ...IDLE, syncStrategy: 'auto', sync: 'always' },
    nodes: 3,
    scenario: runFor(200),
    apply: () => patchMethod(SyncChooser.prototype, 'choose', () => () => 'blocking'),
  },
  {
    name: 'start-of-peer-blocks',
    sentence: 'A node records the start of a peer with a sync on the event loop.',
    checker: 'blocking syncs',
    focus: { ...IDLE, syncStrategy: 'auto' },
    nodes: 3,
    scenario: restartEach(100, 200),
    apply: () => patchMethod(DirectoryFiles.prototype, 'serve', () => () => {}),
  },
];
