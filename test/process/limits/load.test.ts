/** A real node with a capped heap meets each limit on load, and then goes through a checkpoint and a restart. */
import { afterAll, afterEach, beforeAll, describe, test } from 'vitest';
import { LIMITS, type LimitName } from '../../../src/base/limits.js';
import { divideMemoryBudget } from '../../../src/base/memory/budget.js';
import { IS_CAMPAIGN } from '../../support/effort.js';
import { getSlackAddress, LOAD_PROBES, SLACK_SECRET } from './load-probes.js';
import { ProbedNode } from './probed-node.js';
import { MIB } from './probes.js';

const HEAP_MB = 512;
/** Up to twice the heap, the budget alone decides the shares. */
const USUAL_BUDGET_MB = 2 * HEAP_MB;
const PROBES = Object.entries(LOAD_PROBES).filter(([, { isVariant }]) => IS_CAMPAIGN || !isVariant);
const BUDGETS_MB = new Set(PROBES.map(([, { budgetMb = USUAL_BUDGET_MB }]) => budgetMb));

describe.each([...BUDGETS_MB])('with a budget of %i MiB', (budgetMb) => {
  divideMemoryBudget(budgetMb * MIB);
  const probes = PROBES.filter(([, probe]) => (probe.budgetMb ?? USUAL_BUDGET_MB) === budgetMb).map(
    ([name, probe]) => [name, LIMITS[name as LimitName], probe] as const,
  );
  divideMemoryBudget();
  let node: ProbedNode;
  const start = (): Promise<void> =>
    node.start(
      `limits.memory=${budgetMb}mb`,
      `slack.listen=${getSlackAddress(node)}`,
      'storage.checkpointInterval=3s',
    );

  beforeAll(async () => {
    const slack = { signingSecret: SLACK_SECRET, permissions: [{ users: ['*'], allow: ['put'] }] };
    node = await ProbedNode.prepare(HEAP_MB, {
      nodes: 2,
      hasElections: true,
      cluster: { join: [] },
      sections: { slack },
    });
    await start();
  });
  afterEach(() => node.expectAlive());
  afterAll(() => node?.fleet.stop());

  test.each(probes)('%s: the node handles %i', (_, limit, probe) => probe.run(node, limit));

  test('the written data survives a checkpoint and a crash', async () => {
    await node.crashAfterCheckpoint();
    await start();
    for (const [, limit, probe] of probes) await probe.verify?.(node, limit);
  });
});
