/** Two data nodes and a log replica, of which any one is killed, cut off or loses its disk. */
import { describe, expect, it } from 'vitest';
import { LOG_REPLICA_MUTATIONS, LOG_REPLICAS } from '../../sim/mutations/log-replicas.js';
import { runSimulation } from '../../sim/run.js';
import type { Focus } from '../../sim/swarm.js';
import { effort, variants } from '../support/effort.js';
import { describeCatching } from './planted-bugs.js';

const run = (seed: string, focus: Focus) =>
  runSimulation({ seed, steps: effort(12_000, 6000), nodes: 3, focus: { ...focus, logNodes: 1 } });

describe('two data nodes and a log replica', () => {
  it.each(
    variants<[string, string, Focus]>([
      ['when any of them dies or loses its disk', '2', LOG_REPLICAS],
      ['whatever happens', '3', {}],
    ]),
  )('keep their promises %s (seed %s)', async (_what, seed, focus) => {
    expect((await run(seed, focus)).violation).toBeUndefined();
  });
});

describeCatching(LOG_REPLICA_MUTATIONS);
