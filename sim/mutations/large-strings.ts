/** Planted bugs in strings that are stored in chunks. */
import { ChunkedWrite } from '../../src/node/routing/chunked-write.js';
import { ChunkedString } from '../../src/types/large-strings/chunked-string.js';
import { patchMethod } from '../patch.js';
import type { Focus } from '../swarm.js';
import { IDLE, withoutSlowFaults } from './focus.js';
import type { Mutation } from './mutation.js';
import { runFor } from './scenarios.js';

/**
 * Even short strings and transactions are split into chunks, while slots migrate, nodes lose slots, and nodes crash. The chunks
 * of a stalled write expire quickly.
 */
export const CHUNKS: Focus = {
  largeStringClients: 8,
  counterClients: 0,
  registerClients: 1,
  transferClients: 1,
  expiryClients: 0,
  bucketClients: 0,
  eventualClients: 0,
  looseClients: 0,
  evictingClients: 0,
  moveSlotsEveryMs: 300,
  loseSlotsEveryMs: 600,
  crashEveryMs: 500,
  thinkMeanMs: 10,
  limits: {
    maxSmallRequestBytes: 48,
    maxWholeValueBytes: 64,
    valueChunkBytes: 50,
    maxLargeBytesInFlight: 400,
    unfinishedWriteMs: 50,
  },
};

export const CHUNK_MUTATIONS: readonly Mutation[] = [
  {
    name: 'head-without-all-pieces',
    sentence: 'The metadata of a string is accepted although some of its chunks have expired.',
    checker: 'large strings',
    nodes: 3,
    focus: {
      ...IDLE,
      largeStringClients: 8,
      limits: { ...CHUNKS.limits },
      network: { ...IDLE.network, slowFrameRate: 0.03, slowFrameMs: 300 },
    },
    scenario: runFor(3000),
    apply() {
      return patchMethod(ChunkedString.prototype, 'isReceived', () => () => true);
    },
  },
  {
    name: 'pieces-of-a-key-expire',
    sentence: 'Chunks still count as an unfinished write after a key refers to them.',
    checker: 'large strings',
    focus: withoutSlowFaults(CHUNKS),
    apply() {
      return patchMethod(ChunkedString.prototype, 'keep', () => () => {});
    },
  },
  {
    name: 'large-write-without-session',
    sentence: 'The command that names the chunks lacks the session of its client.',
    checker: 'large strings',
    focus: CHUNKS,
    steps: 30_000,
    apply() {
      return patchMethod(
        ChunkedWrite.prototype,
        'next',
        (next) =>
          function (this: ChunkedWrite) {
            const request = next.call(this);
            return request && { ...request, session: undefined };
          },
      );
    },
  },
];
