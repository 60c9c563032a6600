/** Reads that a follower and its leader confirm between them: what they cost, and their order. */
import { describe, expect, test } from 'vitest';
import { CALM_NETWORK } from '../../../sim/env/network-faults.js';
import type { Node } from '../../../src/node/node.js';
import { PendingReads } from '../../../src/replication/log/replica/reads/pending-reads.js';
import type { ReadConsistency } from '../../../src/replication/request.js';
import { ManualClock } from '../../support/fakes/manual-env.js';
import { NodeWorld, SPREAD_BUCKET, type StartOptions } from '../../support/nodes/nodes.js';
import { type Member, ReplicaWorld, type TestRequest } from '../../support/nodes/replica-world.js';
import { plain } from '../../support/nodes/test-machine.js';

const ROUND_TRIP_MS = 10;
const READS = 10;
const BUCKET = { ...SPREAD_BUCKET, keys: 'together' } as const;

class DistantNodes {
  readonly world: NodeWorld;
  readonly leader: Node;
  readonly followers: readonly Node[];
  readonly outsiders: readonly Node[];

  private constructor(world: NodeWorld) {
    this.world = world;
    const nodes = [...world.nodes.values()];
    const { data, status } = nodes[0]!;
    const bucket = data.bucketByName('default')!;
    const { group, leader } = data.locate(bucket.slot!, bucket);
    const { members } = status.map()!.groups.find(({ id }) => id === group)!;
    const others = nodes.filter((_, number) => `n${number + 1}` !== leader);
    const isMember = (node: Node): boolean => members.includes(`n${nodes.indexOf(node) + 1}`);
    this.leader = nodes.find((node) => !others.includes(node))!;
    this.followers = others.filter(isMember);
    this.outsiders = others.filter((node) => !isMember(node));
  }

  static async start(count: number, options: StartOptions = {}): Promise<DistantNodes> {
    const world = new NodeWorld('pair reads', count);
    const [first] = await world.startAll({ buckets: [BUCKET], ...options });
    await world.run(first!, ['SET', 'k', 'v']);
    world.fabric.faults = { ...CALM_NETWORK, minimumLatencyMs: ROUND_TRIP_MS / 2, meanExtraLatencyMs: 0 };
    // Leadership goes to the preferred members first.
    await world.pass(2000);
    return new DistantNodes(world);
  }

  /** Returns the mean duration of a read in round trips. Each directly follows a write, which its node does not know to be committed. */
  async countRoundTrips(node: Node, consistency: ReadConsistency = 'linearizable'): Promise<number> {
    const { world, leader } = this;
    let totalMs = 0;
    for (let i = 0; i < READS; i++) {
      await world.run(leader, ['SET', 'k', `v${i}`]);
      // A round for the leader's own client is in flight, and must not delay the read.
      world.submit(leader, ['GET', 'k']);
      const beganMs = world.scheduler.nowMs;
      expect(await world.run(node, ['GET', 'k'], { consistency })).toBe(`v${i}`);
      totalMs += world.scheduler.nowMs - beganMs;
    }
    return totalMs / READS / ROUND_TRIP_MS;
  }
}

describe('a linearizable read', () => {
  test('takes one round trip at a follower of three voters, and two at a node outside the group', async () => {
    const nodes = await DistantNodes.start(4);
    for (const follower of nodes.followers) {
      expect(await nodes.countRoundTrips(follower)).toBeCloseTo(1, 1);
      expect(await nodes.countRoundTrips(follower, 'follower')).toBeCloseTo(1, 1);
    }
    expect(await nodes.countRoundTrips(nodes.outsiders[0]!)).toBeGreaterThanOrEqual(2);
  });

  test.each<[string, number, StartOptions]>([
    ['with five voters', 5, { replicas: 5 }],
    ['with a primary', 3, { buckets: [{ ...BUCKET, replication: 'primary', primary: { acks: 1 } }] }],
  ])('waits for a heartbeat round of the leader %s', async (_, count, options) => {
    const nodes = await DistantNodes.start(count, options);
    const roundTrips = await nodes.countRoundTrips(nodes.followers[0]!);
    expect(roundTrips).toBeGreaterThanOrEqual(2);
    expect(roundTrips).toBeLessThan(3);
  });

  test('is not answered by a deposed leader that a follower still reaches', async () => {
    const { world, leader, followers } = await DistantNodes.start(5, {
      replicas: 5,
      electionTimeoutMs: 2000,
    });
    const [near, ...far] = followers;
    const toNumber = (node: Node): number => [...world.nodes.values()].indexOf(node);
    world.separate([leader, near!].map(toNumber), far.map(toNumber));
    await world.pass(800);
    expect(await world.run(far[0]!, ['SET', 'k', 'new'])).toBe('+OK');
    const replies = (['linearizable', 'follower'] as const).map((consistency) =>
      world.submit(near!, ['GET', 'k'], { consistency }),
    );
    await world.pass(100);
    world.fabric.healAll();
    await world.until('both are answered', () => replies.every(({ length }) => length > 0));
    expect(replies.flat().map(plain)).toEqual(['new', 'new']);
  });
});

describe('a forwarded read with the term of its follower', () => {
  function start() {
    const world = new ReplicaWorld({ seed: 'pair reads' });
    world.run('SET', 'k', 'v');
    const leader = world.leader();
    const [one, other] = world.members.filter((member) => member !== leader);
    const forward = ({ id }: Member, followedTerm: number | undefined): TestRequest => {
      const read = Object.assign(world.request(['GET', 'k']), { sender: id, followedTerm });
      leader.replica.enqueue(read);
      return read;
    };
    // No round ends from now on.
    world.filter = () => false;
    return { world, one: one!, other: other!, term: leader.replica.term, forward };
  }

  test("skips the heartbeat round only if that term is the leader's", () => {
    const { world, one, other, term, forward } = start();
    const reads = [forward(one, term), forward(one, term + 1), forward(other, term - 1)];
    world.pass(50);
    expect(reads.map(({ outcome }) => outcome)).toEqual(['v', undefined, undefined]);
  });

  test.each([
    ['in the same loop iteration', 0],
    ['in an earlier loop iteration', 5],
  ])('stays behind a read that the same node sent without a term %s', (_, pauseMs) => {
    const { world, one, other, term, forward } = start();
    const first = forward(one, undefined);
    if (pauseMs > 0) world.pass(pauseMs);
    const reads = [first, forward(one, term), forward(other, term)];
    world.pass(50);
    expect(reads.map(({ outcome }) => outcome)).toEqual([undefined, undefined, 'v']);
    world.filter = () => true;
    world.until('the round has ended', () => first.outcome !== undefined);
    expect(reads.map(({ outcome }) => outcome)).toEqual(['v', 'v', 'v']);
  });

  test('is rejected together with the read that it waits behind', () => {
    const { world, one, term, forward } = start();
    const first = forward(one, undefined);
    world.pass(5);
    const second = forward(one, term);
    world.until('the leader has stepped down', () => first.outcome !== undefined);
    expect([first.outcome, second.outcome]).toEqual([{ refused: 'not-leader' }, { refused: 'not-leader' }]);
  });
});

test('a confirmed read waits for its own index, although an earlier one needs less', () => {
  const served: string[] = [];
  const server = { serveRead: (read: string) => void served.push(read), refuseRead: () => {} };
  const reads = new PendingReads(new ManualClock(), server);
  reads.addConfirmed('earlier', 'n2', 5);
  reads.addConfirmed('later', 'n3', 6);
  reads.serve(5);
  expect(served).toEqual(['earlier']);
  reads.serve(6);
  expect(served).toEqual(['earlier', 'later']);
});

test('a follower that has failed confirms no read with its last term', () => {
  const world = new ReplicaWorld({ seed: 'failed follower' });
  world.run('SET', 'k', 'v');
  world.agree();
  const leader = world.leader();
  const { replica } = world.members.find((member) => member !== leader)!;
  expect(replica.reads.getFollowedTerm(leader.id)).toBe(leader.replica.term);
  replica.guard(() => {
    throw new Error('an entry cannot be applied');
  });
  expect(replica.reads.getFollowedTerm(leader.id)).toBeUndefined();
});
