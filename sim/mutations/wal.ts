/** Planted bugs in nodes whose logs are damaged (see `index.ts`). */
import { SalvagedGroup } from '../../src/wal/salvaged-group.js';
import { patchMethod } from '../patch.js';
import type { Focus } from '../swarm.js';
import type { Mutation } from './mutation.js';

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

export const LOG_MUTATIONS: readonly Mutation[] = [
  {
    name: 'votes-before-repair',
    sentence: 'A node participates as if its log ended before the first damaged record.',
    focus: { ...ROTTEN_LOGS, eventualClients: 0, registerClients: 8 },
    firstSeed: 12,
    steps: 30_000,
    apply: () =>
      patchMethod(
        SalvagedGroup.prototype,
        'summarize',
        (original) =>
          function (this: SalvagedGroup, stateIndex) {
            const summary = original.call(this, stateIndex);
            let next = summary.baseIndex + 1;
            const spans = summary.spans.filter(({ first, last }) => {
              if (first !== next) return false;
              next = last + 1;
              return true;
            });
            return { ...summary, spans, isEndKnown: true };
          },
      ),
  },
];
