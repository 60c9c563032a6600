/** A leader that is stopped costs its clients one handover and no election timeout, and does not wait long for a successor. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import { defaultConfiguration } from '../../../src/config/types.js';
import { Checkpointer } from '../../../src/replication/checkpointer.js';
import { NodeWorld } from '../../support/nodes/nodes.js';

const { cluster } = defaultConfiguration();
const { electionTimeoutMs, heartbeatIntervalMs } = cluster;

/** The outcome depends on where the stop falls between the ticks of the other nodes. */
const STOP_TIMES_MS = Array.from({ length: 10 }, (_, index) => 1000 + 2 * index);
/** `quoin up` and Docker wait this long after SIGTERM. */
const KILL_AFTER_MS = 10_000;
/** The servers close their connections before the node stops. */
const CLIENT_GRACE_MS = 3000;

test('a preferred leader that stops does not get the lead back', async () => {
  for (const stopTimeMs of STOP_TIMES_MS) {
    const world = new NodeWorld(`stop ${stopTimeMs}`, 3);
    const nodes = await world.startAll({ electionTimeoutMs, heartbeatIntervalMs });
    await world.run(nodes[0]!, ['set', 'first', 'write']);
    // The preferred leader takes over meanwhile.
    await world.pass(3000);
    const findLeader = ({ data } = nodes[0]!) => {
      const bucket = data.bucketByName('default')!;
      return data.locate(bucket.slot ?? 0, bucket).leader;
    };
    const victim = nodes.findIndex(({ id }) => id === findLeader());
    const other = nodes[(victim + 1) % nodes.length]!;
    await world.run(other, ['incr', 'counter']);
    await world.pass(stopTimeMs);

    const leaders = [findLeader(other)];
    const stopped = nodes[victim]!.stop();
    const untilMs = world.scheduler.nowMs + 300;
    for (let count = 2; world.scheduler.nowMs < untilMs; count++) {
      const replies = world.submit(other, ['incr', 'counter']);
      const isAnswered = (): boolean => {
        const leader = findLeader(other);
        if (leader !== undefined && leader !== leaders.at(-1)) leaders.push(leader);
        return replies.length > 0;
      };
      await world.until('the write is answered', isAnswered, electionTimeoutMs / 4);
      expect(replies).toEqual([count]);
    }
    await world.settled(stopped);
    expect(leaders).toHaveLength(2);
  }
});

test('with a long election timeout, a leader without a successor stops before a supervisor would kill it', async () => {
  const world = new NodeWorld('no successor', 3);
  const nodes = await world.startAll({ electionTimeoutMs: 20_000, heartbeatIntervalMs });
  await world.run(nodes[0]!, ['set', 'first', 'write']);
  const { data } = nodes[0]!;
  const bucket = data.bucketByName('default')!;
  const leader = nodes.findIndex(({ id }) => id === data.locate(bucket.slot ?? 0, bucket).leader);
  for (const index of nodes.keys()) if (index !== leader) world.crash(index, 'keep');

  const beganAtMs = world.scheduler.nowMs;
  await world.settled(nodes[leader]!.stop());
  expect(world.scheduler.nowMs - beganAtMs).toBeLessThan(KILL_AFTER_MS - LIMITS.stopCheckpointMs);
});

/** Starts three nodes with a write in their logs, and returns the numbers of the leader and its followers. */
async function startWithLeader(seed: string, timeoutMs: number) {
  const world = new NodeWorld(seed, 3);
  const nodes = await world.startAll({ electionTimeoutMs: timeoutMs, heartbeatIntervalMs });
  await world.run(nodes[0]!, ['set', 'first', 'write']);
  await world.pass(3000);
  const { data } = nodes[0]!;
  const bucket = data.bucketByName('default')!;
  const leader = nodes.findIndex(({ id }) => id === data.locate(bucket.slot ?? 0, bucket).leader);
  return { world, nodes, leader, followers: [...nodes.keys()].filter((index) => index !== leader) };
}

describe.each([electionTimeoutMs, 20_000])('with an election timeout of %i ms', (timeoutMs) => {
  test.each(['process', 'disk'])(
    'a leader that stops passes over a successor whose %s hangs',
    async (part) => {
      // Either follower may be the first choice.
      for (const position of [0, 1]) {
        const { world, nodes, leader, followers } = await startWithLeader('hung successor', timeoutMs);
        const { process, disk } = world.machines[followers[position]!]!;
        if (part === 'disk') disk.hang();
        else process!.pauseUntil(world.scheduler.nowMs + 60_000);
        const other = nodes[followers[1 - position]!]!;
        const stopped = nodes[leader]!.stop();
        const replies = world.submit(other, ['incr', 'counter']);
        const withinMs = Math.min(timeoutMs, LIMITS.stopHandOverMs) / 2;
        await world.until('the write is answered', () => replies.length > 0, withinMs);
        expect(replies).toEqual([1]);
        await world.settled(stopped);
      }
    },
  );
});

test('a leader without a successor and with a slow checkpoint gives it up before a supervisor would kill it', async () => {
  const { world, nodes, leader, followers } = await startWithLeader('slow stop', 20_000);
  await world.run(nodes[leader]!, ['set', 'second', 'write']);
  for (const index of followers) world.crash(index, 'keep');
  const finish = vi.spyOn(Checkpointer.prototype, 'finish');
  onTestFinished(() => finish.mockRestore());
  const beganAtMs = world.scheduler.nowMs;
  const stopped = nodes[leader]!.stop();
  await world.until('the last checkpoint begins', () => finish.mock.calls.length > 0);
  const givesUpAfterMs = world.scheduler.nowMs - beganAtMs + finish.mock.calls[0]![0];
  expect(CLIENT_GRACE_MS + givesUpAfterMs).toBeLessThan(KILL_AFTER_MS);
  await world.settled(stopped);
});
