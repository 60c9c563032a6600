/** Planted bugs in strings that are stored in pieces. */
import { PiecedWrite } from '../src/server/large-requests/pieced-write.js';
import { PiecedString } from '../src/store/pieces/pieced-string.js';
import type { Mutation } from './mutation.js';
import { patchMethod } from './patch.js';
import type { Focus } from './swarm.js';

/**
 * Short strings go in pieces, and so do transactions, while slots move, are lost on nodes, and these crash. The pieces of a write that
 * is held up expire soon.
 */
export const PIECES: Focus = {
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
    valuePieceBytes: 50,
    maxLargeBytesInFlight: 400,
    unfinishedWriteMs: 50,
  },
};

export const PIECE_MUTATIONS: readonly Mutation[] = [
  {
    name: 'head-without-all-pieces',
    sentence: 'A head is accepted although some of its pieces have expired.',
    focus: PIECES,
    apply() {
      return patchMethod(PiecedString.prototype, 'isReceived', () => () => true);
    },
  },
  {
    name: 'pieces-of-a-key-expire',
    sentence: 'Pieces still count as those of an unfinished write when a key has their head.',
    focus: PIECES,
    apply() {
      return patchMethod(PiecedString.prototype, 'keep', () => () => {});
    },
  },
  {
    name: 'large-write-without-session',
    sentence: 'The command that names the pieces lacks the session of its client.',
    focus: PIECES,
    steps: 30_000,
    apply() {
      return patchMethod(
        PiecedWrite.prototype,
        'next',
        (next) =>
          function (this: PiecedWrite) {
            const request = next.call(this);
            return request && { ...request, session: undefined };
          },
      );
    },
  },
];
