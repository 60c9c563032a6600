/** The reads that the application's thread answers by itself match a model, and every planted bug of them is caught. */
import { expect, it } from 'vitest';
import { readLocally } from '../../../sim/application/local-reads.js';
import { DIRECTORY_FOCUS, LOCAL_READ_MUTATIONS } from '../../../sim/mutations/application/local-reads.js';
import { runSimulation } from '../../../sim/run.js';
import { effort } from '../../support/effort.js';
import { describeCatching } from '../planted-bugs.js';

describeCatching(LOCAL_READ_MUTATIONS);

it.each(Array.from({ length: effort(30, 1) }, (_, index) => String(index + 1)))(
  'local reads match the model through checkpoints, kills, sleeps and stepped clocks, with seed %s',
  async (seed) => {
    const scenario = readLocally({ lives: 4, lifeMs: 1500 });
    const { violation } = await runSimulation({ seed, nodes: 1, steps: 0, focus: DIRECTORY_FOCUS, scenario });
    expect(violation).toBeUndefined();
  },
);
