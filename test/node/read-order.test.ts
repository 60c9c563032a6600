/** The order of one client's reads, with replies at chosen positions. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { ErrorReply, type Reply } from '../../src/keyspace/reply.js';
import { ReadOrder } from '../../src/node/routing/read-order.js';
import type { ReadPosition } from '../../src/replication/read-position.js';
import type { Request } from '../../src/replication/request.js';
import { bucketOf, bytes, command } from '../support/nodes/test-machine.js';

const BUCKET = { ...bucketOf(0), slot: 1 };
const at = (index: number, logNumber = 1): ReadPosition => ({ logNumber, term: 1, index, offset: 0 });

function createClient() {
  const deferred: (() => void)[] = [];
  const sent: Request[] = [];
  const replies: Reply[] = [];
  const client = {};
  const order = new ReadOrder(
    { defer: (work) => void deferred.push(work) },
    (request) => void sent.push(request),
  );
  /** A read without keys may touch any. */
  const read = (keys: readonly string[]): void => {
    const index = replies.push(null) - 1;
    const request: Request = {
      definition: command(keys.length === 0 ? 'scan' : 'mget'),
      bucket: BUCKET,
      args: keys.map(bytes),
      completion: { complete: (reply) => replies.splice(index, 1, reply) },
      consistency: 'linearizable',
      ordered: false,
      client,
      session: undefined,
    };
    sent.push(order.track(request, 1));
  };
  const endIteration = (): void => {
    for (const work of deferred.splice(0)) work();
  };
  return { order, sent, replies, read, endIteration };
}

test('reads of a key never go back, in whatever order they run, fail, arrive and change their log', async () => {
  const pipelines = fc.array(fc.array(fc.constantFrom('a', 'b', 'c'), { maxLength: 2 }), { minLength: 6 });
  await fc.assert(
    fc.property(
      pipelines,
      fc.iterator(fc.noBias(fc.nat(9999)), { minLength: Infinity }),
      (reads, numbers) => {
        const draw = (below: number): number => Number(numbers.next().value) % below;
        const { sent, replies, read, endIteration } = createClient();
        const arriving: (() => void)[] = [];
        for (let time = 1; time < 5000 && (replies.length < reads.length || replies.includes(null)); time++) {
          if (replies.length < reads.length && draw(2) === 0) read(reads[replies.length]!);
          if (sent.length > 0 && draw(3) === 0) {
            const { completion } = sent.splice(draw(sent.length), 1)[0]!;
            // The slot migrates now and then, and indexes start again.
            const position = draw(4) === 0 ? undefined : at(time % 30, Math.floor(time / 30));
            const reply = position === undefined && draw(2) === 0 ? ErrorReply.of('TIMEOUT', 'late') : time;
            arriving.push(() => completion.complete(reply, position));
          }
          if (arriving.length > 0 && draw(3) === 0) arriving.splice(draw(arriving.length), 1)[0]!();
          if (draw(2) === 0) endIteration();
        }
        expect(replies).not.toContain(null);
        for (const key of ['a', 'b', 'c'] as const) {
          const times = replies
            .filter((_, index) => reads[index]!.length === 0 || reads[index]!.includes(key))
            .filter((reply) => typeof reply === 'number');
          expect(times).toEqual([...times].sort((left, right) => left - right));
        }
      },
    ),
    { numRuns: 500 },
  );
});

test('a pipeline takes three round trips, although its reads overtake each other wherever they can', () => {
  const { sent, replies, read, endIteration } = createClient();
  for (let count = 0; count < 1000; count++) read(['a']);
  let [rounds, time] = [0, 0];
  for (; sent.length > 0; rounds++) {
    const requests = sent.splice(0);
    if (!requests[0]!.ordered) requests.reverse();
    for (const { completion } of requests) completion.complete(++time, at(time));
    endIteration();
  }
  expect([rounds, replies.includes(null)]).toEqual([3, false]);
});

test('a reply that arrives in order is still compared with the completed reads before it', () => {
  const { sent, replies, read, endIteration } = createClient();
  for (const key of 'aba') read([key]);
  const [first, second, third] = sent.splice(0);
  first!.completion.complete(2, at(2));
  third!.completion.complete(1, at(1));
  second!.completion.complete(2, at(2));
  endIteration();
  expect([replies, sent.length]).toEqual([[2, 2, null], 1]);
});

test('a read that would run again fails when the node stops', () => {
  const { order, sent, replies, read, endIteration } = createClient();
  read(['a']);
  read(['a']);
  for (const [index, { completion }] of sent.splice(0).entries()) completion.complete(1, at(2 - index));
  order.stop();
  endIteration();
  expect([sent, replies]).toMatchObject([[], [1, { code: 'SHUTTING_DOWN' }]]);
});
