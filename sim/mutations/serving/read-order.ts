/** Planted bugs in the order of a connection's reads. */
import { ReadOrder } from '../../../src/node/routing/read-order.js';
import { patchMethod } from '../../patch.js';
import { IDLE } from '../focus.js';
import type { Mutation } from '../mutation.js';
import { runFor } from '../scenarios.js';

export const READ_ORDER_MUTATIONS: readonly Mutation[] = [
  {
    name: 'read-overtakes-read',
    sentence: 'A pipelined read is not repeated when an earlier read of its key has seen a later state.',
    checker: 'pipelines',
    focus: { ...IDLE, keysTogether: true, pipelineClients: 12, thinkMeanMs: 5 },
    nodes: 3,
    scenario: runFor(1000),
    apply: () => patchMethod(ReadOrder.prototype, 'track', () => (request) => request),
  },
];
