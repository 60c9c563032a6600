/** All applications run together on three nodes, while nodes and instances fail. */
import { expect, it } from 'vitest';
import { IDLE } from '../../../sim/mutations/focus.js';
import { runFor } from '../../../sim/mutations/scenarios.js';
import { type RunOptions, runSimulation } from '../../../sim/run.js';
import { isAnyRunTracked } from '../../../src/client/transactions/outer-writes.js';

const RUN: RunOptions = {
  seed: '1',
  nodes: 3,
  steps: 0,
  scenario: runFor(2500),
  focus: {
    ...IDLE,
    keysTogether: true,
    transactionCallers: 3,
    tableCallers: 3,
    jobCallers: 3,
    orderedJobCallers: 3,
    lockCallers: 3,
    scheduleCallers: 3,
    thinkMeanMs: 150,
    crashEveryMs: 2000,
    instanceFaultEveryMs: 1500,
  },
};

it('a seed with the real client repeats in one process, and leaves no transaction behind', async () => {
  const first = await runSimulation(RUN);
  expect(first.violation).toBeUndefined();
  for (const counter of [
    'checkedCommits',
    'checkedRows',
    'checkedJobs',
    'checkedJobOrders',
    'checkedHolders',
    'watchedRows',
    'checkedTours',
    'instanceFaults',
  ])
    expect(first.faults[counter], counter).toBeGreaterThan(0);
  expect(await runSimulation(RUN)).toEqual(first);
  expect(isAnyRunTracked()).toBe(false);
});
