import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { listBucketAvailability } from '../../src/api/status/availability.js';
import { describeLastLeaderChange } from '../../src/api/status/phrases.js';
import { buildClusterStatus, type ClusterStatus, type NodeStatus } from '../../src/api/status/summary.js';
import { computeVerdict } from '../../src/api/status/verdict.js';
import { ClusterClient } from '../../src/cli/clients/cluster-client.js';
import { listAdvice } from '../../src/cli/status/advice.js';
import { fetchClusterStatus } from '../../src/cli/status/collect.js';
import { ANONYMOUS_LOGIN } from '../../src/client/transport/login.js';

const BUCKETS = [
  { name: 'default', replication: 'raft' },
  { name: 'cache', replication: 'quorum', n: 3, r: 1, w: 2 },
  { name: 'log', replication: 'quorum', n: 3, r: 1, w: 1 },
];

/** Returns a cluster's status in which the nodes in `down` do not respond and the groups that they led have no leader yet. */
function statusOf(count: number, down: readonly string[], returning: readonly string[] = []): ClusterStatus {
  const ids = Array.from({ length: count }, (_, index) => `n${index + 1}`);
  const group = { slots: 100, term: 1, commitIndex: 1, lag: null };
  return {
    name: 'test',
    epoch: 1,
    buckets: BUCKETS,
    movingSlots: 0,
    moves: { movingSlots: 0, movedSlots: 0, secondsLeft: null, paused: false },
    nodes: ids.map((id) => ({
      id,
      up: !down.includes(id),
      phase: down.includes(id) ? 'down' : 'serving',
      reason: '',
      ready: true,
      obstacles: [],
      filling: returning.includes(id),
      epoch: 1,
      leads: [],
      roles: ['storage', 'coordinator'],
      forgot: returning.includes(id),
      returning: returning.includes(id),
      leaving: false,
      spare: false,
      resp: '',
      http: '',
      grpc: '',
    })),
    groups: ids.map((id, index) => {
      const members = [...new Set([0, 1, 2].map((step) => ids[(index + step) % count] ?? ''))];
      const working = members.filter((member) => !down.includes(member) && !returning.includes(member));
      return {
        ...{ ...group, id: index + 1, leader: id, members, departing: [] },
        joining: members.filter((member) => returning.includes(member)),
        voters: members.length,
        working,
        votersUp: working.length,
      };
    }),
  };
}

function withLostRecords(status: ClusterStatus, on: readonly string[]): ClusterStatus {
  return {
    ...status,
    nodes: status.nodes.map((node) => ({ ...node, lostRecords: on.includes(node.id) ? 2 : 0 })),
  };
}

function formerly(status: ClusterStatus, replicas: readonly string[]): ClusterStatus {
  return { ...status, groups: status.groups.map((group) => ({ ...group, formerReplicas: [replicas] })) };
}

function waitingFor(status: ClusterStatus, waitsFor: readonly string[]): ClusterStatus {
  return { ...status, nodes: status.nodes.map((node) => (node.up ? { ...node, waitsFor } : node)) };
}

/** Gives each group a working member as its leader. */
function ledByOthers(status: ClusterStatus): ClusterStatus {
  return {
    ...status,
    groups: status.groups.map((group) => ({ ...group, leader: group.working[0] ?? null })),
  };
}

function withNode(status: ClusterStatus, id: string, changes: Partial<NodeStatus>): ClusterStatus {
  return {
    ...status,
    nodes: status.nodes.map((node) => (node.id === id ? { ...node, ...changes } : node)),
  };
}

/** Marks a node as up, but missing the writes that its groups made while it was down. */
function behind(status: ClusterStatus, id: string): ClusterStatus {
  const readinessReasons = status.groups.map(({ id: group }) => ({
    group,
    text: 'waits for the latest writes',
  }));
  const groups = status.groups.map((group) => ({
    ...group,
    working: group.working.filter((member) => member !== id),
  }));
  return withNode({ ...status, groups }, id, { ready: false, obstacles: readinessReasons });
}

/** All groups have a log for `mencius` buckets too, and this one has no leader of it. */
function withoutMencius(status: ClusterStatus, id: number): ClusterStatus {
  return {
    ...status,
    buckets: [{ name: 'events', replication: 'mencius' }, ...status.buckets],
    groups: status.groups.map((group) => {
      const { working, voters } = group;
      const leader = group.id === id ? null : group.leader;
      return { ...group, logs: [{ replication: 'mencius', leader, working, voters }] };
    }),
  };
}

test('the last leader change is the later of transfer and election, unless another node leads by now', () => {
  const { groups } = statusOf(3, []);
  const lastTransfer = { group: 1, log: 1, term: 1, from: 'n2', to: 'n1', reason: 'disk-full', atMs: 0 };
  const lastElection = {
    ...lastTransfer,
    group: 2,
    log: 2,
    from: 'n3',
    to: 'n2',
    reason: 'election',
    atMs: 5000,
  };
  expect(describeLastLeaderChange({ groups, lastTransfer }, 9000)).toBe(
    'group 1 from n2 to n1, 9 s ago, because n2 had a full disk',
  );
  expect(describeLastLeaderChange({ groups, lastTransfer, lastElection }, 9000)).toBe(
    'group 2 from n3 to n2, 4 s ago, because n3 had stopped or could not be reached',
  );
  expect(
    describeLastLeaderChange({ groups, lastTransfer: { ...lastTransfer, to: 'n3' } }, 9000),
  ).toBeUndefined();
});

test('a cluster is healthy when all its nodes serve', () => {
  expect(computeVerdict(statusOf(3, []))).toEqual({
    healthy: true,
    text: 'healthy: all 3 nodes serve',
    troubles: [],
    changes: [],
    buckets: BUCKETS.map(({ name }) => ({ name, ability: 'available' })),
  });
  expect(computeVerdict(statusOf(1, [])).text).toBe('healthy: the node serves');
});

test.each([
  [
    'one node of three',
    statusOf(3, ['n2']),
    'n2 is down; 1 of 3 groups has no leader; default is available for some keys only; cache and log still can be read and written',
  ],
  [
    'one node of three whose groups others lead by now',
    ledByOthers(statusOf(3, ['n2'])),
    'n2 is down; all buckets can be read and written',
  ],
  [
    'a node that has come back and lacks what it missed',
    behind(statusOf(3, []), 'n3'),
    'n3 is not ready: the next node must not be stopped yet; all buckets can be read and written',
  ],
  [
    'the next node while one that has come back lacks what it missed',
    behind(ledByOthers(statusOf(3, ['n2'])), 'n3'),
    'n2 is down; n3 is not ready: the next node must not be stopped yet; default is unavailable; cache and log still can be read and written',
  ],
  [
    'an answer from a node that others reach',
    withNode(statusOf(3, []), 'n2', { phase: 'silent' }),
    'n2 is up, but did not answer in time; all buckets can be read and written',
  ],
  [
    'a leader for one log of a group',
    withoutMencius(statusOf(3, []), 2),
    '1 of 3 groups has no leader for mencius buckets; events is available for some keys only; default, cache and log still can be read and written',
  ],
  [
    'room on most disks',
    withNode(withNode(statusOf(3, []), 'n1', { disk: 'full' }), 'n2', { disk: 'full' }),
    'the disk of n1 is full; the disk of n2 is full; default and cache are read-only; log still can be read and written',
  ],
  [
    'most of the former replicas of keys that have new ones',
    formerly(ledByOthers(statusOf(5, ['n1'])), ['n1', 'n9', 'n2']),
    'n1 is down; cache is read-only; default and log still can be read and written',
  ],
  [
    'two nodes of three',
    statusOf(3, ['n1', 'n2']),
    'n1 and n2 are down; 2 of 3 groups have no leader; default is unavailable; cache is read-only; log still can be read and written',
  ],
  [
    'two nodes of five',
    statusOf(5, ['n1', 'n2']),
    'n1 and n2 are down; 2 of 5 groups have no leader; default and cache are available for some keys only; log still can be read and written',
  ],
  [
    'a node that came back without its disk',
    statusOf(3, [], ['n3']),
    'n3 has lost its state and serves eventual buckets only until groups have taken it in again; all buckets can be read and written; in progress: n3 is returning to 3 groups',
  ],
  [
    'a node whose keys have too few replicas without it',
    waitingFor(statusOf(5, ['n2']), ['n2']),
    'n2 is down; 1 of 5 groups has no leader; some keys can be copied to further nodes only from n2: start it again, or give it up (`quoin cluster remove n2`); default is available for some keys only; cache and log still can be read and written',
  ],
  [
    'records that no replica has',
    withLostRecords(statusOf(3, []), ['n1', 'n3']),
    'records are damaged on every replica, and reads of them fail: 2 on n1 and 2 on n3 (their logs name the keys); all buckets can be read and written',
  ],
])('says what still works without %s', (_name, status, text) => {
  expect(computeVerdict(status)).toMatchObject({ healthy: false, text: `not healthy: ${text}` });
});

test('a cluster that has not formed is not healthy', () => {
  expect(computeVerdict({ ...statusOf(3, []), epoch: null }).healthy).toBe(false);
});

test('says what is in progress, and counts no group that is new and owns nothing', () => {
  const status = statusOf(4, []);
  const [first, second, ...others] = status.groups;
  const fresh = { ...first!, id: 5, leader: null, slots: 0, members: ['n4'] };
  const changing = {
    ...status,
    moves: { movingSlots: 7, movedSlots: 0, secondsLeft: null, paused: false },
    nodes: status.nodes.map((node) => ({ ...node, leaving: node.id === 'n2' })),
    groups: [
      { ...first!, members: ['n1', 'n3', 'n4'], joining: ['n4'], departing: ['n2'] },
      second!,
      ...others,
      fresh,
    ],
  };
  expect(computeVerdict(changing)).toMatchObject({
    healthy: true,
    text: 'healthy: all 4 nodes serve; in progress: n2 is leaving and still holds 3 groups with 300 slots; n4 is joining 1 group; 7 slots to move to other groups',
  });
});

test('calls a node down only when no other one has a link to it', async () => {
  const silent = createServer(() => {});
  await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => {
    silent.closeAllConnections();
    silent.close();
  });
  const http = `127.0.0.1:${(silent.address() as AddressInfo).port}`;
  const nodes = [
    { id: 'n1', self: true, connected: true, http },
    { id: 'n2', self: false, connected: true, http },
    { id: 'n3', self: false, connected: false, http },
  ];
  const map = { self: 'n1', phase: 'serving', name: 'test', epoch: 1, nodes, groups: [], buckets: [] };
  const cluster = await ClusterClient.open({
    address: http,
    map,
    login: ANONYMOUS_LOGIN,
    typed: [],
    timeoutMs: 100,
  });
  const status = await fetchClusterStatus(cluster, 100);
  expect(status.nodes.map(({ id, up, phase }) => [id, up, phase])).toEqual([
    ['n1', true, 'serving'],
    ['n2', true, 'silent'],
    ['n3', false, 'down'],
  ]);
});

test('a bucket whose keys live together needs its own group alone', () => {
  const status = statusOf(5, ['n1', 'n2']);
  const groups = status.groups.map((group, index) => ({
    ...group,
    slotRanges: [{ from: index * 100, to: index * 100 + 99 }],
  }));
  const buckets = [50, 350].map((slot) => ({ name: `at ${slot}`, replication: 'raft', slot }));
  expect(listBucketAvailability({ ...status, groups, buckets })).toEqual([
    { name: 'at 50', ability: 'unavailable' },
    { name: 'at 350', ability: 'available' },
  ]);
});

/** All keys of the bucket `orders` are in slot 7, which has this share of the requests that n2 answers. */
function busyWith(busyShare: number, share: number): ClusterStatus {
  const status = withNode(statusOf(3, []), 'n2', { load: { busyShare, hottestSlot: { slot: 7, share } } });
  return { ...status, buckets: [...BUCKETS, { name: 'orders', replication: 'raft', slot: 7 }] };
}

test('names a bucket that would be faster with its keys spread over all groups', () => {
  expect(listAdvice(busyWith(0.97, 0.8))).toEqual([expect.stringMatching(/^bucket orders keeps n2 busy /)]);
  expect(listAdvice(busyWith(0.7, 0.8))).toEqual([]);
  expect(listAdvice(busyWith(0.97, 0.3))).toEqual([]);
  // The slot of a key in a bucket whose keys are spread already.
  expect(listAdvice({ ...busyWith(0.97, 0.8), buckets: BUCKETS })).toEqual([]);
});

test('an empty node that answers no request is shown with the reason that a member reports', () => {
  const nodes = [
    { id: 'n1', self: true },
    { id: 'n2', connected: true, waitReason: 'the reason' },
  ];
  const view = { self: 'n1', phase: 'serving', epoch: 1, nodes };
  const status = buildClusterStatus(view, [view, {}]);
  expect(status.nodes[1]).toMatchObject({ phase: 'starting', reason: 'the reason' });
  expect(computeVerdict(status).text).toContain('not healthy: n2 waits with an empty data directory');
});
