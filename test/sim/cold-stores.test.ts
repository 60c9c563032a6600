/** Clients of nodes whose reads and entries wait for the disk. */
import { it } from 'vitest';
import { variants } from '../support/effort.js';
import { expectPromisesKept } from './feature-runs.js';
import { CRASH } from './marks.js';

it.each(variants(['raft', 'mencius', 'primary'] as const))(
  'cold stores keep the order of reads and writes with %s',
  async (replication) => {
    await expectPromisesKept(
      {
        replication,
        engine: 'lmdb',
        coldReadMs: 3,
        registerClients: 2,
        pipelineClients: 2,
      },
      CRASH,
      3,
    );
  },
);
