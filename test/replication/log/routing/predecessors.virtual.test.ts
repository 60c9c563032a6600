/** A forwarded pipeline keeps its order when the leader misses or rejects one of its requests. */

import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { patchMethod } from '../../../../sim/patch.js';
import { computeSlot } from '../../../../src/base/slots.js';
import { ErrorReply } from '../../../../src/keyspace/reply.js';
import { MESSAGE, type MessageKind } from '../../../../src/peers/frame.js';
import { LogGroups } from '../../../../src/replication/log/log-groups.js';
import { CommandBatches } from '../../../../src/replication/log/replica/command-batches.js';
import type { Rejection } from '../../../../src/replication/log/replica/pending.js';
import { RequestSizeLimits } from '../../../../src/replication/log/replica/size-limits.js';
import { GroupDiskSpace } from '../../../../src/replication/log/replica/writes/group-disk-space.js';
import { WritePath } from '../../../../src/replication/log/replica/writes/write-path.js';
import { ExpectedRequests, Predecessors } from '../../../../src/replication/log/routing/predecessors.js';
import { NodeWorld, SPREAD_BUCKET } from '../../../support/nodes/nodes.js';
import { evalWords } from '../../../support/nodes/trial-machine.js';

function loseFirst(kind: MessageKind): () => void {
  let count = 0;
  return patchMethod(
    LogGroups.prototype,
    'receive',
    (receive) =>
      function (this: LogGroups, ...args) {
        if (args[1] !== kind || count++ > 0) receive.apply(this, args);
      },
  );
}

function rejectNext(rejection: Rejection, count = 1): () => void {
  const spy = vi.spyOn(WritePath.prototype, 'check');
  for (let i = 0; i < count; i++) spy.mockReturnValueOnce(rejection);
  return () => spy.mockRestore();
}

const asPush = (value: string): ReturnType<typeof evalWords> => ['RPUSH', 'list', value];

async function startFollower(keys: 'together' | 'spread') {
  const world = new NodeWorld('predecessors', 3);
  for (const number of [0, 1, 2]) await world.start(number, { buckets: [{ ...SPREAD_BUCKET, keys }] });
  const nodes = [...world.nodes.values()];
  await world.until('all nodes are ready', () => nodes.every((node) => node.status.ready()));
  await world.pass(2000);
  await world.run(nodes[0]!, ['DEL', 'list']);
  const bucket = nodes[0]!.data.bucketByName('default')!;
  const { leader } = nodes[0]!.data.locate(bucket.slot ?? computeSlot(Buffer.from('list')), bucket);
  const follower = nodes.find(({ id }) => id !== leader)!;
  /** Pushes the values in one pipeline, and returns the list. */
  const push = async (values: readonly string[], toCommand = asPush): Promise<unknown> => {
    const client = {};
    const replies = values.map((value) => world.submit(follower, toCommand(value), { client }));
    await world.until('all are answered', () => replies.every(({ length }) => length > 0));
    return world.run(follower, ['LRANGE', 'list', 0, -1]);
  };
  return { world, push };
}

describe.each(['together', 'spread'] as const)('with keys %s', (keys) => {
  test.each([
    ['is lost on its way', () => loseFirst(MESSAGE.forwardRequests)],
    ['arrives just before its slot is repaired', () => rejectNext('moved')],
  ])('no write overtakes one that %s', async (_fault, inject) => {
    const { push } = await startFollower(keys);
    onTestFinished(inject());
    expect(await push(['a', 'b', 'c'])).toEqual(['a', 'b', 'c']);
  });
});

test.each(['no-room', 'no-replicas', 'overloaded'] as const)(
  'no write overtakes one whose rejection (%s) is lost',
  async (rejection) => {
    const { push } = await startFollower('together');
    onTestFinished(rejectNext(rejection));
    onTestFinished(loseFirst(MESSAGE.forwardReplies));
    expect(await push(['a', 'b', 'c'])).toEqual(['a', 'b', 'c']);
  },
);

test('a write waits for an open one also when the write between them has failed', async () => {
  const { push } = await startFollower('together');
  onTestFinished(rejectNext('no-room', 2));
  onTestFinished(loseFirst(MESSAGE.forwardReplies));
  expect(await push(['a', 'b', 'c'])).toEqual(['a', 'c']);
});

test('a full disk rejects a long pipeline at once, and hardly delays the accepted write behind it', async () => {
  const { world, push } = await startFollower('together');
  onTestFinished(rejectNext('no-room', 100));
  const beganMs = world.scheduler.nowMs;
  expect(await push([...new Array<string>(100).fill('rejected'), 'last'])).toEqual(['last']);
  expect(world.scheduler.nowMs - beganMs).toBeLessThan(100);
});

describe('a command that is rejected after the next has been sent', () => {
  const SCRIPT = "return redis.call('RPUSH', KEYS[1], ARGV[1])";
  const asScript = (value: string) => evalWords(SCRIPT, 'list', value);
  const asFirstScript = (value: string) => (value === 'a' ? asScript(value) : asPush(value));
  const tooLarge = ErrorReply.of('OVERLOADED', 'the write needs too much memory');

  /** The disks are full for this number of scripts. */
  function fillDisks(count: number): void {
    const spy = vi.spyOn(GroupDiskSpace.prototype, 'takes');
    let left = count;
    // A request is asked about at its arrival, and its queued command after the trial.
    spy.mockImplementation((command) => !('hasScript' in command) || left-- <= 0);
    onTestFinished(() => spy.mockRestore());
  }

  test.each([
    ['scripts', asScript],
    ['plain writes', asFirstScript],
  ])('a script that a full disk has rejected runs before the %s behind it', async (_later, toCommand) => {
    const { push } = await startFollower('together');
    fillDisks(1);
    onTestFinished(loseFirst(MESSAGE.forwardReplies));
    expect(await push(['a', 'b', 'c'], toCommand)).toEqual(['a', 'b', 'c']);
  });

  test('a write that was too large at its arrival runs before the writes behind it', async () => {
    const { push } = await startFollower('together');
    const spy = vi.spyOn(RequestSizeLimits.prototype, 'checkSize').mockReturnValueOnce(tooLarge);
    onTestFinished(() => spy.mockRestore());
    onTestFinished(loseFirst(MESSAGE.forwardReplies));
    expect(await push(['a', 'b', 'c'])).toEqual(['a', 'b', 'c']);
  });

  test('a write that was too large when it was measured in the queue runs before the writes behind it', async () => {
    const { push } = await startFollower('together');
    const spy = vi.spyOn(CommandBatches.prototype, 'add').mockImplementationOnce(function (
      this: CommandBatches,
      request,
    ) {
      this.addUnmeasured(request, 1, () => tooLarge);
    });
    onTestFinished(() => spy.mockRestore());
    onTestFinished(loseFirst(MESSAGE.forwardReplies));
    expect(await push(['a', 'b', 'c'])).toEqual(['a', 'b', 'c']);
  });

  test('a full disk rejects a long pipeline of scripts at once', async () => {
    const { world, push } = await startFollower('together');
    fillDisks(100);
    const beganMs = world.scheduler.nowMs;
    expect(await push([...new Array<string>(100).fill('rejected'), 'last'], asScript)).toEqual(['last']);
    expect(world.scheduler.nowMs - beganMs).toBeLessThan(200);
  });
});

test('a rejection counts for the requests that arrived before it until it is acknowledged, also after its retry', () => {
  const expected = new ExpectedRequests();
  expected.noteRejected(1);
  expected.noteArrived(1, 1);
  expect([0, 1].map((count) => expected.wasRejectedSince(1, count))).toEqual([true, false]);
  expected.noteArrived(3, 2);
  expect(expected.wasRejectedSince(1, 0)).toBe(false);
});

test('the predecessor of a request is the last pending one of the same client and slot', () => {
  const predecessors = new Predecessors();
  const client = {};
  expect(predecessors.add(client, 7, 1, 1)).toBe(0);
  expect(predecessors.add(client, 8, 2, 1)).toBe(0);
  expect(predecessors.add({}, 7, 3, 1)).toBe(0);
  expect(predecessors.add(client, 7, 4, 1)).toBe(1);
  expect(predecessors.add(client, 8, 5, 3)).toBe(0);
});

test('a skipped request is expected until it arrives or is acknowledged', () => {
  const expected = new ExpectedRequests();
  const list = (): number[] => [1, 2, 3, 4, 5].filter((sequence) => expected.has(sequence));
  expected.noteArrived(5, 2);
  expect(list()).toEqual([2, 3, 4]);
  expected.noteArrived(4, 3);
  expect(list()).toEqual([3]);
});
