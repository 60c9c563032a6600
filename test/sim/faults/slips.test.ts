/** Slips of an operator that are undone (`sim/slips`). A campaign runs each on three and five nodes of every topology. */
import { expect, test } from 'vitest';
import { SLIP_MUTATIONS } from '../../../sim/mutations/serving/slips.js';
import { SLIP_NAMES } from '../../../sim/slips/choice.js';
import { runSlip } from '../../../sim/slips/run.js';
import { IS_CAMPAIGN } from '../../support/effort.js';

const MAX_SEEDS = 30;
const ALL = SLIP_NAMES.flatMap((slip) =>
  (['managed', 'static', 'chord'] as const).flatMap((topology) =>
    [3, 5].map((nodes) => ({ slip, topology, nodes })),
  ),
);
/** The planted bugs add empty disks in a sharded store, the first disk of a grown cluster, and a restore. */
const SAMPLE: typeof ALL = [
  { slip: 'empty-disks', topology: 'managed', nodes: 5 },
  { slip: 'empty-disks', topology: 'chord', nodes: 5 },
  { slip: 'swapped-directories', topology: 'static', nodes: 3 },
  { slip: 'foreign-directory', topology: 'chord', nodes: 3 },
  { slip: 'edited-file', topology: 'static', nodes: 3 },
  { slip: 'wrong-secret', topology: 'chord', nodes: 3 },
];

test.each(IS_CAMPAIGN ? ALL : SAMPLE)('$slip on $nodes nodes of $topology loses no write', async (choice) => {
  const { violation, operations } = await runSlip('4', choice);
  expect(violation).toBeUndefined();
  expect(operations).toBeGreaterThan(0);
});

test('a seed with a restore replays exactly', async () => {
  const choice = { slip: 'restore', topology: 'managed', nodes: 3 } as const;
  expect(await runSlip('1', choice)).toEqual(await runSlip('1', choice));
});

test.each(SLIP_MUTATIONS)('the simulator catches $name by $checker', async (mutation) => {
  const { slips = {}, checker } = mutation;
  const removeBug = mutation.apply();
  let seed = 1;
  try {
    while ((await runSlip(String(seed), slips)).violation?.checker !== checker)
      expect(++seed).toBeLessThan(MAX_SEEDS);
  } finally {
    removeBug();
  }
  expect((await runSlip(String(seed), slips)).violation).toBeUndefined();
});
