import { expect, test } from 'vitest';
import { canRefill } from '../../src/topology/renewal/refill-rule.js';
import type { ReplicaReport } from '../../src/topology/topology.js';

/** The node c is empty. */
const GROUP = { id: 1, members: ['a', 'b', 'c'] };
const FOLLOWER: ReplicaReport = {
  log: 1,
  member: 'b',
  voters: GROUP.members,
  outgoing: [],
  isLeader: false,
  isConfirmed: false,
  hasData: true,
  isInDoubt: false,
};
const LEADER = { ...FOLLOWER, member: 'a', isLeader: true, isConfirmed: true };

test.each<[string, boolean, ReplicaReport[]]>([
  ['a confirmed leader and a follower', true, [LEADER, FOLLOWER]],
  ['a leader that has passed no barrier', false, [{ ...LEADER, isConfirmed: false }, FOLLOWER]],
  ['a leader that only its lease confirms', false, [LEADER]],
  ['a leader without the data', false, [{ ...LEADER, hasData: false }, FOLLOWER]],
  ['a follower that has lost its own disk', false, [LEADER, { ...FOLLOWER, member: 'b@new' }]],
  ['no majority of the outgoing voters', false, [{ ...LEADER, outgoing: ['a', 'c', 'd'] }, FOLLOWER]],
])('a group with %s can refill an empty node: %s', (_name, expected, replicas) => {
  expect(canRefill({ buckets: [] }, GROUP, replicas)).toBe(expected);
});

test.each<[0 | 1 | 'all', string, boolean, ReplicaReport[]]>([
  [0, 'its primary', true, [LEADER]],
  [0, 'both replicas', false, [FOLLOWER, { ...FOLLOWER, member: 'a' }]],
  [1, 'both replicas', true, [FOLLOWER, { ...FOLLOWER, member: 'a' }]],
  [1, 'a replica that has lost power', false, [FOLLOWER, { ...FOLLOWER, member: 'a', isInDoubt: true }]],
  ['all', 'one replica', true, [FOLLOWER]],
  ['all', 'no replica', false, []],
])('a manual shard with acks %s and %s can refill an empty node: %s', (acks, _name, expected, replicas) => {
  const bucket = { id: 0, name: 'default', replication: 'primary', engine: 'lmdb', ttlMs: 0 } as const;
  const map = { buckets: [{ ...bucket, primary: { acks } }] };
  expect(canRefill(map, { ...GROUP, name: 'shard0' }, replicas)).toBe(expected);
});
