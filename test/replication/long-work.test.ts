/** Announced work on whole nodes: peers wait for a node that lives, and replace one that has stopped. */
import { expect, onTestFinished, test, vi } from 'vitest';
import type { BucketSpecification } from '../../src/cluster/map.js';
import { PulseSender } from '../../src/env/pulse-sender.js';
import { DEFAULT_BUCKET, NodeWorld, type StartOptions } from '../support/nodes/nodes.js';
import { evalWords } from '../support/nodes/trial-machine.js';

/** In the simulator this takes about four seconds. */
const SLOW = "for i = 1, 1190 do redis.call('ping') end return redis.call('incr', KEYS[1])";

async function startCluster(bucket: Partial<BucketSpecification> = {}, options: StartOptions = {}) {
  onTestFinished(() => void vi.restoreAllMocks());
  const world = new NodeWorld('long work', 3);
  const buckets = [{ ...DEFAULT_BUCKET, keys: 'together', ...bucket } as BucketSpecification];
  const nodes = await world.startAll({ buckets, ...options });
  await world.run(nodes[0]!, ['SET', 'ready', 1]);
  // Leadership moves to the preferred members first.
  await world.pass(2000);
  const description = nodes[0]!.data.bucketByName('default')!;
  const number = nodes.findIndex(
    ({ id }) => id === nodes[0]!.data.locate(description.slot!, description).leader,
  );
  const others = [0, 1, 2].filter((other) => other !== number);
  const [leader, follower] = [nodes[number]!, nodes[others[0]!]!];
  const process = world.machines[number]!.process!;
  const beginWork = async () => {
    const replies = world.submit(leader, evalWords(SLOW, 'runs'));
    await world.until('the leader is busy', () => process.busyUntilMs > world.scheduler.nowMs + 3000);
    return replies;
  };
  const listTerms = () => follower.status.groupStatus().map(({ local }) => local?.term);
  return { world, number, others, leader, follower, process, beginWork, listTerms };
}

test.each([
  ['raft', 'during', 100],
  ['raft', 'just after', 4300],
  ['mencius', 'during', 100],
  ['primary', 'during', 100],
] as const)('a %s leader that stops %s long work is replaced soon', async (replication, _when, afterMs) => {
  const { world, follower, process, beginWork } = await startCluster({ replication });
  expect(process.pulseThread).toBeUndefined();
  await beginWork();
  await world.pass(afterMs);
  const stoppedAtMs = world.scheduler.nowMs;
  process.pauseUntil(stoppedAtMs + 600_000);
  expect(await world.run(follower, ['SET', 'k', 1])).toBe('+OK');
  expect(world.scheduler.nowMs - stoppedAtMs).toBeLessThan(2500);
});

test('a busy leader stays although its pulse links break and its followers stall', async () => {
  const { world, others, process, beginWork, listTerms } = await startCluster();
  const terms = listTerms();
  const replies = await beginWork();
  const links = [...world.fabric.connections].filter(
    ({ dialled }) => dialled.process === process.pulseThread,
  );
  expect(links.length).toBe(2);
  for (const link of links) link.reset();
  await world.pass(500);
  for (const other of others) world.machines[other]!.process!.pauseUntil(world.scheduler.nowMs + 1500);
  await world.pass(5000);
  expect([replies, listTerms()]).toEqual([[1], terms]);
});

test.each([
  ['whose pulse thread opens no links', {}, true],
  ['at level 2', { release: { version: 'older', lowestLevel: 1, highestLevel: 2 } }, false],
])('a busy leader %s stays for the announced time', async (_name, options, hasThread) => {
  const { world, process, beginWork, listTerms } = await startCluster({}, options);
  vi.spyOn(PulseSender.prototype, 'order').mockImplementation(() => {});
  const terms = listTerms();
  const replies = await beginWork();
  await world.pass(5000);
  expect([replies, listTerms(), process.pulseThread !== undefined]).toEqual([[1], terms, hasThread]);
});
