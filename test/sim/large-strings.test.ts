/** Chunked strings are complete and written once under any faults, and their planted bugs are caught. */
import { it } from 'vitest';
import { CHUNK_MUTATIONS, CHUNKS } from '../../sim/mutations/large-strings.js';
import { variants } from '../support/effort.js';
import { expectPromisesKept } from './feature-runs.js';
import { describeCatching } from './planted-bugs.js';

it.each(variants(['raft', 'mencius', 'primary'] as const))(
  'strings in pieces keep their promises in a %s bucket',
  async (replication) => {
    await expectPromisesKept({ ...CHUNKS, replication });
  },
);

describeCatching(CHUNK_MUTATIONS);
