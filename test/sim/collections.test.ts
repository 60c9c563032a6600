/** Members of sets are taken once, whatever fails, and the planted bugs of collections are caught. */
import { it } from 'vitest';
import { COLLECTION_MUTATIONS, COLLECTIONS } from '../../sim/mutations/collections.js';
import { variants } from '../support/effort.js';
import { expectPromisesKept } from './feature-runs.js';
import { describeCatching } from './planted-bugs.js';

it.each(variants(['raft', 'mencius', 'primary'] as const))(
  'collections in a %s bucket keep their promises',
  async (replication) => {
    await expectPromisesKept({ ...COLLECTIONS, replication });
  },
);

describeCatching(COLLECTION_MUTATIONS);
