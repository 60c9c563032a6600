/** A log replica has no snapshot to send, so its election must not contradict the last state that agrees with its log. */
import { expect, it } from 'vitest';
import type { Env } from '../../../src/env/env.js';
import type { LogCoreOptions } from '../../../src/protocol/log-core-options.js';
import { PrimaryCore } from '../../../src/protocol/primary/core.js';
import { UNLIMITED_DISK_SPACE } from '../../../src/replication/disk-space-status.js';
import {
  LeadershipTransfer,
  type LeadingReplica,
} from '../../../src/replication/log/leadership/leadership-transfer.js';
import { manualEnv } from '../../support/fakes/manual-env.js';
import { MemoryLog } from '../raft/memory-log.js';

const EMPTY = Buffer.alloc(0);

/** Starts a member that has applied entries of these terms. */
function startMember(
  id: string,
  terms: readonly number[],
  compactedIndex = 0,
  options: Partial<LogCoreOptions> = {},
) {
  const log = new MemoryLog();
  log.append(terms.map((term, at) => ({ index: at + 1, term, payload: EMPTY })));
  log.compact(compactedIndex);
  const core = new PrimaryCore({
    id,
    log,
    hardState: { term: 2, votedFor: '' },
    appliedIndex: terms.length,
    nowMs: 0,
    random: () => 0,
    configuration: {
      index: terms.length,
      configuration: { voters: ['n1', 'n2', 'l1'], outgoing: [], learners: [] },
    },
    isReserve: (member) => member === 'l1',
    electionTimeoutMs: 150,
    heartbeatIntervalMs: 30,
    maxClockDrift: 0.1,
    leaseReads: false,
    maxAppendBytes: 64,
    maxInflightAppends: 4,
    maxInflightAppendBytes: 128,
    maxUncommittedBytes: 2000,
    ...options,
  });
  return { id, log, core };
}

/** Runs one tick of the members that can reach each other. */
function tick(members: readonly ReturnType<typeof startMember>[], nowMs: number): void {
  for (const { id, log, core } of members) {
    core.tick(nowMs);
    const { entries, messages, messagesAfterPersist } = core.takeEffects();
    log.append(entries);
    core.persisted(log.lastIndex(), log.term(log.lastIndex()));
    for (const { to, message } of [...messages, ...messagesAfterPersist])
      members.find((member) => member.id === to)?.core.step(id, message, nowMs);
  }
}

it.each([0, 4])(
  'a log replica hands over to a former primary that is ahead of it and has dropped %i entries',
  (compactedIndex) => {
    const first = startMember('n1', [1, 1]);
    const second = startMember('n2', [1, 2, 2, 2], compactedIndex);
    const reserve = startMember('l1', [1, 2]);
    let nowMs = 0;
    for (; nowMs < 1000; nowMs += 10) tick([first, reserve], nowMs);
    expect([reserve.core.status().role, first.core.isContradicted]).toEqual(['leader', true]);
    // With deferred syncs every leader proposes empty entries.
    reserve.core.propose(EMPTY, nowMs);

    for (; nowMs < 2000; nowMs += 10) {
      tick([first, reserve, second], nowMs);
      reserve.core.transferLeadership('n2', nowMs);
    }
    expect(second.core.status()).toMatchObject({ role: 'leader', lastIndex: 5 });
  },
);

it('a log replica hands over to another data node when its first choice has lost power', () => {
  const voters = ['n1', 'n2', 'n3', 'l1', 'l2'];
  const isReserve = (member: string): boolean => member.startsWith('l');
  const options = {
    isReserve,
    configuration: { index: 1, configuration: { voters, outgoing: [], learners: [] } },
  };
  // The former primary n3 is down, so n1 cannot learn whether it has lost entries, and does not campaign.
  const recovering = startMember('n1', [2], 0, { ...options, recoveryTimeoutMs: 60_000 });
  const healthy = startMember('n2', [2], 0, options);
  const reserve = startMember('l1', [2, 2], 0, options);
  const members = [recovering, healthy, reserve, startMember('l2', [2], 0, options)];
  const transfer = new LeadershipTransfer({
    host: {
      self: 'l1',
      env: manualEnv('reserve') as Env,
      timing: { electionTimeoutMs: 1000 },
      memberIds: { getNodeId: (member: string) => member, getMemberId: (node: string) => node },
      diskSpace: UNLIMITED_DISK_SPACE,
      peers: { connected: (node: string) => node !== 'n3' },
    } as LeadingReplica['host'],
    core: reserve.core,
    lag: { isLagging: () => false, declinesLead: () => false },
    policy: { forceHandOver: () => expect.fail('the handover is not forced'), handsOverOnStop: true },
    isReserve,
    isSendingTo: () => false,
    wake: () => {},
  });
  for (let nowMs = 0; nowMs < 3000; nowMs += 10) {
    tick(members, nowMs);
    transfer.consider({ isLogReplica: true }, nowMs);
  }
  expect([recovering, healthy].map(({ core }) => core.status().role)).toContain('leader');
});
