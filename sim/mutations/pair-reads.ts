/** Planted bugs of the reads that a follower and its leader confirm between them (`src/protocol/raft/pair-reads.ts`). */
import { LeaderReads } from '../../src/protocol/raft/reads.js';
import { LocalReads } from '../../src/replication/log/replica/reads/local-reads.js';
import { patchMethod, undoAll } from '../patch.js';
import type { Scenario } from '../scenario.js';
import type { Focus } from '../swarm.js';
import { IDLE } from './focus.js';
import type { Mutation } from './mutation.js';
import { findLeader, wait } from './scenarios.js';

/** Clients stay with their nodes. A leader that is cut off goes on leading long after the others have replaced it. */
const READERS: Focus = {
  ...IDLE,
  replication: 'raft',
  keysTogether: true,
  leaseReads: false,
  registerClients: 12,
  homeRate: 1,
  thinkMeanMs: 40,
  clientTimeoutMs: 50,
  electionTimeoutMs: 1000,
  heartbeatIntervalMs: 50,
};

/** Any key finds the one group of a bucket whose keys live together. */
const KEY = 'key';

/** The leader is cut off from the other members of its group. The nodes outside the group still reach it, and only it. */
const isolateLeader: Scenario = async (cluster, until) => {
  await wait(until, 300);
  const leader = findLeader(cluster, KEY);
  const { slotOwners, groups } = cluster.layout;
  const { members } = groups.find(({ id }) => id === slotOwners[cluster.slotOfKey(KEY)])!;
  const followers = cluster.nodes.filter((node) => node !== leader && members.includes(node.id));
  for (const follower of followers)
    for (const node of cluster.nodes.filter((other) => !followers.includes(other))) {
      cluster.fabric.block(follower.index, node.index);
      cluster.fabric.block(node.index, follower.index);
    }
  await wait(until, 1200);
  cluster.fabric.healAll();
  await wait(until, 300);
};

/** Leaders die one after the other, each before its followers know all that it has committed. */
const killLeaders: Scenario = async (cluster, until) => {
  for (let round = 0; round < 6; round++) {
    await wait(until, 200);
    const leader = findLeader(cluster, KEY);
    cluster.kill(leader, 'keep');
    await wait(until, 200);
    cluster.start(leader);
  }
};

export const PAIR_READ_MUTATIONS: readonly Mutation[] = [
  {
    name: 'any-node-confirms-reads',
    sentence: 'A leader takes every forwarded read as confirmed, also one from a node that has no vote.',
    checker: 'linearizability',
    focus: READERS,
    nodes: 4,
    scenario: isolateLeader,
    apply: () =>
      patchMethod(
        LocalReads.prototype,
        'add',
        (original) =>
          function (this: LocalReads, request) {
            if (request.sender === undefined) original.call(this, request);
            else this.serve(request);
          },
      ),
  },
  {
    name: 'term-confirms-later-reads',
    sentence: 'A leader takes the term that a follower has sent with one read as proof for all later reads.',
    checker: 'linearizability',
    focus: READERS,
    nodes: 3,
    scenario: isolateLeader,
    apply: () => {
      const confirmed = new WeakSet<LeaderReads>();
      return undoAll([
        patchMethod(
          LeaderReads.prototype,
          'admitConfirmed',
          (original) =>
            function (this: LeaderReads) {
              confirmed.add(this);
              return original.call(this);
            },
        ),
        patchMethod(
          LeaderReads.prototype,
          'leaseHolds',
          () =>
            function (this: LeaderReads) {
              return confirmed.has(this);
            },
        ),
      ]);
    },
  },
  {
    name: 'new-leader-confirms-reads',
    sentence: 'A leader confirms reads with a follower before it has committed an entry of its own term.',
    checker: 'linearizability',
    focus: { ...READERS, registerClients: 32, clientTimeoutMs: 300, syncStrategy: 'background' },
    nodes: 3,
    scenario: killLeaders,
    apply: () =>
      patchMethod(
        LeaderReads.prototype,
        'admitConfirmed',
        (original) =>
          function (this: LeaderReads) {
            // The read waits for no entry, and sees what the leader had applied as a follower.
            return original.call(this) ?? 0;
          },
      ),
  },
];
