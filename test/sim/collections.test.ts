/** Members of sets are taken once, whatever fails, and the planted bugs of collections are caught. */
import { expect, it } from 'vitest';
import { COLLECTION_MUTATIONS, COLLECTIONS } from '../../sim/mutations/collections.js';
import { runSimulation } from '../../sim/run.js';
import { variants } from '../support/effort.js';
import { describeCatching, TIMEOUT_MS } from './planted-bugs.js';

it.each(variants(['raft', 'mencius', 'primary'] as const))(
  'collections in a %s bucket keep their promises',
  async (replication) => {
    const focus = { ...COLLECTIONS, replication };
    const result = await runSimulation({ seed: '3', steps: 9000, nodes: 4, focus });
    expect(result.violation).toBeUndefined();
  },
  TIMEOUT_MS,
);

describeCatching(COLLECTION_MUTATIONS);
