/** Chunked strings are complete and written once under any faults, and their planted bugs are caught. */
import { expect, it } from 'vitest';
import { CHUNK_MUTATIONS, CHUNKS } from '../../sim/mutations/large-strings.js';
import { runSimulation } from '../../sim/run.js';
import { effort, IS_CAMPAIGN } from '../support/effort.js';
import { describeCatching, TIMEOUT_MS } from './planted-bugs.js';

it.each(IS_CAMPAIGN ? (['raft', 'mencius', 'primary'] as const) : (['raft'] as const))(
  'strings in pieces keep their promises in a %s bucket',
  async (replication) => {
    const focus = { ...CHUNKS, replication };
    const result = await runSimulation({ seed: '3', steps: effort(9000), nodes: 4, focus });
    expect(result.violation).toBeUndefined();
  },
  TIMEOUT_MS,
);

describeCatching(CHUNK_MUTATIONS);
