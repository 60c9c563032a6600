/** The settings of a node reach the core of each replica, and the group of the cluster map never risks an entry. */
import { expect, test, vi } from 'vitest';
import { LIMITS } from '../../../../src/base/limits.js';
import { buildCoreOptions } from '../../../../src/replication/log/replica/core-options.js';
import type { ReplicaHost, ReplicaStart } from '../../../../src/replication/log/replica/replica-host.js';
import { ReplicaWorld, type WorldOptions } from '../../../support/nodes/replica-world.js';

const MEMBERS = ['n1', 'n2', 'n3'];
const START: ReplicaStart = {
  group: 1,
  founders: MEMBERS,
  members: MEMBERS,
  configuration: undefined,
  appliedIndex: 0,
  stateMissing: false,
  isNewcomer: false,
};

function build(options: WorldOptions = {}) {
  const world = new ReplicaWorld({ keys: ['k'], ...options });
  const { host, groupLog } = world.member('n2').replica;
  const create = (changes: Partial<ReplicaHost> = {}, start: Partial<ReplicaStart> = {}) =>
    buildCoreOptions({ ...host, ...changes }, { ...START, ...start }, groupLog);
  return { world, host, create };
}

test.each([
  ['always', false, {}, false, false],
  ['never', false, {}, true, false],
  ['never', true, {}, true, true],
  ['always', true, {}, true, true],
  ['never', true, { isNewcomer: true }, true, false],
  ['never', true, { group: 0 }, false, false],
] as const)(
  'with sync %s, after a power loss (%s), a member %j may forget (%s) and recovers (%s)',
  (sync, mayLackWrites, start, mayForget, recovers) => {
    expect(build({ sync }).create({ mayLackWrites }, start)).toMatchObject({
      mayForget,
      recoveryTimeoutMs: recovers ? LIMITS.powerLossTimeoutMs : undefined,
    });
  },
);

test('a lease gets the wall clock, a tenth as its margin for drift, and the configured timeouts', () => {
  const { host, create } = build();
  const timing = { ...host.timing, leaseReads: true, leaderSilenceMs: 120 };
  const options = create({ timing });
  expect(options).toMatchObject({ ...timing, maxClockDrift: 0.1, nowMs: host.env.clock.monotonicMs() });
  expect(options.wallMs?.()).toBe(host.env.clock.wallMs());
});

test('a new group is first led by its preferred member, and a log replica is a full member only of the map', () => {
  const { host, create } = build();
  const [first, second] = [['n2', 'n1'], MEMBERS].map(
    (members) => create({}, { members }).firstElectionWaitMs!,
  );
  expect(first! + host.timing.heartbeatIntervalMs).toBeLessThanOrEqual(second!);
  vi.spyOn(host.memberIds, 'isLogMember').mockReturnValue(true);
  const options = [0, 1].map((group) => create({}, { group }));
  expect(options.map((each) => [each.isReserve('n2'), 'firstElectionWaitMs' in each])).toEqual([
    [false, true],
    [true, false],
  ]);
});

test('long work excuses a silence only if it began within an election timeout, and a response only on an open link', () => {
  const { host, create } = build();
  const { isSilenceExcused, silentMs } = create();
  vi.spyOn(host.busy, 'getHeartbeatsExcusedSinceMs').mockReturnValue(1000);
  vi.spyOn(host.busy, 'getResponsesExcusedSinceMs').mockReturnValue(2000);
  const connected = vi.spyOn(host.peers, 'connected').mockReturnValue(true);
  const cases = [
    ['heartbeat', 701],
    ['heartbeat', 700],
    ['response', 1701],
    ['response', 1700],
  ] as const;
  const judge = (member: string) =>
    cases.map(([awaited, heardAtMs]) => isSilenceExcused?.(member, awaited, heardAtMs));
  expect([judge('n1'), judge('gone')]).toEqual([
    [true, false, true, false],
    [false, false, false, false],
  ]);
  connected.mockReturnValue(false);
  expect(judge('n1')).toEqual([true, false, false, false]);
  vi.spyOn(host.peers, 'undeliveredMs').mockReturnValue(7);
  expect([silentMs?.('n1'), silentMs?.('gone')]).toEqual([7, Number.POSITIVE_INFINITY]);
});
