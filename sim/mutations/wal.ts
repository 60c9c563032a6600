/** Planted bugs in nodes whose logs are damaged (see `index.ts`). */
import { SalvagedGroup } from '../../src/wal/salvaged-group.js';
import { patchMethod } from '../patch.js';
import type { Scenario } from '../scenario.js';
import type { Focus } from '../swarm.js';
import { IDLE } from './focus.js';
import type { Mutation } from './mutation.js';
import { pickThree, reach, wait } from './scenarios.js';

/** Logs of one node or of all are damaged, but no record is damaged on all nodes. */
export const ROTTEN_LOGS: Focus = {
  rotEveryMs: 200,
  misplaceEveryMs: 0,
  wipeWithinMs: 0,
  bitFlipRate: 0,
  crashEveryMs: 2000,
  powerLossRate: 0,
  looseClients: 0,
  downMeanMs: 50,
  thinkMeanMs: 10,
  sync: 'always',
  disk: { syncFailureRate: 0 },
};

/** Of the two nodes that have the latest entries, one stays down, and the other returns with a damaged log. */
const damageOneOfTwoCopies: Scenario = async (cluster, until) => {
  const [behind, damaged, intact] = pickThree(cluster);
  await wait(until, 500);
  cluster.kill(behind, 'keep');
  await wait(until, 800);
  cluster.kill(intact, 'keep');
  cluster.rot(damaged, undefined);
  for (const node of [behind, damaged]) cluster.start(node);
  await wait(until, 2000);
  cluster.start(intact);
  await reach(until, 'a repaired log', () => damaged.state === 'running');
};

export const LOG_MUTATIONS: readonly Mutation[] = [
  {
    name: 'votes-before-repair',
    sentence: 'A node participates as if its log ended before the first damaged record.',
    checker: 'log agreement',
    focus: { ...IDLE, writeOnceClients: 4, checkpointIntervalMs: 10_000 },
    nodes: 3,
    scenario: damageOneOfTwoCopies,
    apply: () =>
      patchMethod(
        SalvagedGroup.prototype,
        'summarize',
        (original) =>
          function (this: SalvagedGroup, stateIndex) {
            const summary = original.call(this, stateIndex);
            const intact = new Set(
              this.heldAfter(summary.baseIndex).flatMap(({ index, isReadable }) =>
                isReadable ? [index] : [],
              ),
            );
            let end = summary.baseIndex;
            while (intact.has(end + 1)) end++;
            const spans = summary.spans
              .filter(({ first }) => first <= end)
              .map((span) => ({ ...span, last: Math.min(span.last, end) }));
            return { ...summary, spans, isEndKnown: true };
          },
      ),
  },
];
