/** Which member a leader chooses as its successor, and how often it tries. */
import { describe, expect, test, vi } from 'vitest';
import type { LogStatus } from '../../../../src/protocol/log-core.js';
import { UNLIMITED_DISK_SPACE } from '../../../../src/replication/disk-space-status.js';
import { LeadershipTransfer } from '../../../../src/replication/log/leadership/leadership-transfer.js';
import { MemberIds } from '../../../../src/replication/log/leadership/member-ids.js';
import type { LogTiming } from '../../../../src/replication/log/replica/replica-host.js';
import { describeNode } from '../../../support/fakes/fake-node.js';
import { quietHub } from '../../../support/fakes/hub.js';
import { manualEnv } from '../../../support/fakes/manual-env.js';

const ELECTION_TIMEOUT_MS = 1500;
const CHECK_MS = 2000;

type Trait =
  | 'silent'
  | 'a learner'
  | 'a log replica'
  | 'gone'
  | 'full'
  | 'lagging'
  | 'starving'
  | 'disconnected'
  | 'receiving a snapshot'
  | 'behind'
  | 'stopping';

/** The leader n1. Its follower n2 has the longest log and these traits, and so has n3 if `areBoth`. */
function lead(traits: readonly Trait[] = [], areBoth = false) {
  const has = (trait: Trait, id: string): boolean =>
    traits.includes(trait) && (id === 'n2' || (areBoth && id === 'n3'));
  const without = (trait: Trait): string[] => ['n2', 'n3'].filter((id) => !has(trait, id));
  const env = manualEnv('transfer');
  env.clock.nowMs = 0;
  const peers = quietHub(env);
  vi.spyOn(peers, 'connected').mockImplementation((id) => !has('disconnected', id));
  const memberIds = new MemberIds();
  memberIds.follow({ nodes: ['n1', ...without('gone')].map((id) => describeNode(id)) });
  const state = { term: 1, accepts: true };
  const asked: string[] = [];
  const status = (): LogStatus => ({
    role: 'leader',
    term: state.term,
    leader: 'n1',
    commitIndex: has('behind', 'n2') ? 11 : 10,
    appliedIndex: 10,
    lastIndex: 11,
    configuration: {
      voters: ['n1', ...without('a learner')],
      outgoing: [],
      learners: ['n2', 'n3'].filter((id) => has('a learner', id)),
    },
    configurationIndex: 0,
    matchIndexes: new Map([
      ['n3', 9],
      ['n2', 10],
    ]),
    activePeers: new Set(without('silent')),
  });
  const transfer = new LeadershipTransfer({
    host: {
      self: 'n1',
      env,
      memberIds,
      peers,
      diskSpace: { ...UNLIMITED_DISK_SPACE, hasFreeSpace: (id) => !has('full', id) },
      timing: { electionTimeoutMs: ELECTION_TIMEOUT_MS } as LogTiming,
    },
    core: { status, transferLeadership: (to) => asked.push(to) > 0 && state.accepts },
    policy: { forceHandOver: (to) => asked.push(to) > 0, handsOverOnStop: true },
    lag: {
      isLagging: (id) => has('lagging', id) || has('starving', id),
      declinesLead: (id) => has('starving', id),
    },
    isReserve: (id) => has('a log replica', id),
    isSendingTo: (id) => has('receiving a snapshot', id),
    wake: () => {},
  });
  if (traits.includes('stopping')) transfer.noteRequest('n2');
  /** Makes a call at each of these times, and returns the members that each call has asked. */
  const askAt = (timesMs: readonly number[], call: (nowMs: number) => unknown): string[] =>
    timesMs.map((nowMs) => {
      call(nowMs);
      return asked.splice(0).join();
    });
  return { transfer, clock: env.clock, state, askAt };
}

describe('a leader that stops', () => {
  test.each<Trait>(['silent', 'a learner', 'a log replica', 'gone', 'lagging'])(
    'passes over the longest log if its member is %s',
    (trait) => {
      const { transfer, askAt } = lead([trait]);
      expect(askAt([0], (nowMs) => transfer.consider({ isStopping: true }, nowMs))).toEqual(['n3']);
    },
  );

  test('asks each member in turn, beginning with the longest log in each term', () => {
    const { transfer, state, askAt } = lead(['lagging'], true);
    expect(askAt([0, 1, 2], (nowMs) => transfer.consider({ isStopping: true }, nowMs))).toEqual([
      'n2',
      'n3',
      'n2',
    ]);
    state.term++;
    expect(askAt([3], (nowMs) => transfer.consider({ isStopping: true }, nowMs))).toEqual(['n2']);
    state.accepts = false;
    expect(askAt([4], (nowMs) => transfer.consider({ isStopping: true }, nowMs))).toEqual(['n3,n2']);
  });
});

describe('a leader that is unhealthy', () => {
  test.each<Trait>(['full', 'lagging', 'starving', 'stopping'])(
    'passes over a member that is %s',
    (trait) => {
      const { transfer, askAt } = lead([trait]);
      expect(askAt([0], (nowMs) => transfer.consider({ isDiskFull: true }, nowMs))).toEqual(['n3']);
    },
  );

  test.each<[Trait, boolean, string]>([
    ['lagging', false, ''],
    ['starving', false, 'n2'],
    ['starving', true, ''],
  ])(
    'takes a %s member only if that starves and the leader does not (it does: %s)',
    (trait, isStarving, asked) => {
      const { transfer, askAt } = lead([trait], true);
      const starvation = { isStarving, shouldHandOver: false, followsLead: false };
      expect(askAt([0], (nowMs) => transfer.consider({ isDiskFull: true, starvation }, nowMs))).toEqual([
        asked,
      ]);
    },
  );

  test('tries another member after a failed attempt', () => {
    const { transfer, askAt } = lead();
    expect(
      askAt([0, CHECK_MS - 1, CHECK_MS], (nowMs) => transfer.consider({ isDiskFull: true }, nowMs)),
    ).toEqual(['n2', '', 'n3']);
  });
});

describe('the preferred member', () => {
  test.each<Trait>([
    'silent',
    'full',
    'lagging',
    'disconnected',
    'receiving a snapshot',
    'behind',
    'stopping',
  ])('does not get the lead while it is %s', (trait) => {
    const { transfer, askAt } = lead([trait]);
    expect(askAt([0], (nowMs) => transfer.consider({ preferred: 'n2' }, nowMs))).toEqual(['']);
  });

  test('gets it back two election timeouts after it has handed over', () => {
    const { transfer, askAt } = lead(['stopping']);
    expect(askAt([2999, 3000], (nowMs) => transfer.consider({ preferred: 'n2' }, nowMs))).toEqual(['', 'n2']);
  });

  test('is asked after a longer pause for each attempt that has blocked writes, within one term', () => {
    const { transfer, state, askAt } = lead();
    const offer = (nowMs: number): void => transfer.consider({ preferred: 'n2' }, nowMs);
    expect(askAt([0, 2000, 4000, 8000, 10_000], offer)).toEqual(['n2', '', 'n2', '', 'n2']);
    state.term++;
    state.accepts = false;
    expect(askAt([12_000, 13_000, 14_000], offer)).toEqual(['n2', '', 'n2']);
  });
});

test.each<Trait>(['silent', 'a log replica', 'lagging'])(
  'a leader without a state regularly asks a member that is not %s',
  (trait) => {
    const { transfer, askAt } = lead([trait]);
    const timesMs = [0, 1, ...[1, 2, 3, 4].map((checks) => checks * CHECK_MS)];
    expect(askAt(timesMs, (nowMs) => transfer.consider({ isStateMissing: true }, nowMs))).toEqual([
      'n3',
      '',
      'n3',
      'n3',
      'n3',
      'n3',
    ]);
  },
);

test('a leader without a state asks no learner, and asks a member as soon as that votes', () => {
  const traits: Trait[] = ['a learner'];
  const { transfer, askAt } = lead(traits, true);
  const tick = (nowMs: number): void => transfer.consider({ isStateMissing: true }, nowMs);
  expect(askAt([0], tick)).toEqual(['']);
  traits.pop();
  expect(askAt([20], tick)).toEqual([expect.stringMatching(/^n[23]$/)]);
});

test('a leader that lacks keys asks another member although the preferred one is down', () => {
  const { transfer, askAt } = lead(['silent']);
  const tick = (nowMs: number): void => transfer.consider({ preferred: 'n2', areSlotsMissing: true }, nowMs);
  expect(askAt([0, 1, CHECK_MS], tick)).toEqual(['n3', '', 'n3']);
});

test.each([
  ['a later term soon after a transfer', 2, 100, { reason: 'disk-full', to: 'n2' }],
  ['a later term long after a transfer that failed', 2, 2 * ELECTION_TIMEOUT_MS, { reason: 'deposed' }],
])('a leader that sees %s names the reason', (_, term, nowMs, stepDown) => {
  const { transfer, clock, state } = lead();
  transfer.consider({ isDiskFull: true }, 0);
  transfer.consider({ isStopping: true }, 0);
  state.term = term;
  clock.nowMs = nowMs;
  expect(transfer.endLeadership(1)).toEqual(stepDown);
});
