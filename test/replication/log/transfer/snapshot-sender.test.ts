/** Which members may receive a snapshot, and when its sender lets the log continue from it. */
import { describe, expect, test, vi } from 'vitest';
import { decode } from '../../../../src/base/encoding/codec.js';
import { SnapshotAdmission } from '../../../../src/replication/log/replica/snapshot-admission.js';
import { PHASE, SNAPSHOT_MESSAGE } from '../../../../src/replication/log/transfer/snapshot-codec.js';
import { SnapshotSender } from '../../../../src/replication/log/transfer/snapshot-sender.js';
import { startGroup } from '../replica/small-group.js';

describe('the sender of a snapshot as of entry 10', () => {
  function begin() {
    const { host } = startGroup().leader.replica;
    const sent: string[] = [];
    vi.spyOn(host.peers, 'sendMessage').mockImplementation(
      (_to, _kind, _log, body) => sent.push(decode(SNAPSHOT_MESSAGE, Buffer.from(body)).kind) > 0,
    );
    const state = { settledIndex: 100, hasAllData: true };
    const sender = new SnapshotSender(
      {
        logNumber: 1,
        host,
        isSettled: (index) => index <= state.settledIndex,
        isSettledOnlyWith: () => false,
        hasAllDataFor: () => state.hasAllData,
      },
      'n2',
      1,
      {
        baseIndex: 10,
        baseTerm: 1,
        metadata: Buffer.alloc(0),
        configuration: { voters: ['n1'], outgoing: [], learners: [] },
      },
    );
    sender.begin(0);
    expect(sent.splice(0)).toEqual(['head']);
    const report = (phase: number, nowMs = 0, reflectsIndex = 0, lackedSlots = 0): void =>
      sender.acknowledged({ snapshotId: sender.snapshotId, phase, reflectsIndex, lackedSlots }, nowMs);
    return { sender, sent, state, report };
  }

  test.each([
    [0, 10],
    [12, 12],
  ])(
    'confirms slots that reflect entry %i only once entry %i is safe from a power failure',
    (reflectsIndex, neededIndex) => {
      const { sender, sent, state, report } = begin();
      state.settledIndex = neededIndex - 1;
      report(PHASE.fetched, 0, reflectsIndex);
      sender.tick(10);
      expect(sent).toEqual([]);
      state.settledIndex++;
      for (const nowMs of [20, 1500]) sender.tick(nowMs);
      expect(sent).toEqual(['end']);
    },
  );

  test.each([
    [1, false, []],
    [1, true, ['end']],
    [0, false, ['end']],
  ])(
    'confirms it with %i missing slots only if the receiver cannot lose their last copy (%s)',
    (lackedSlots, hasAllData, kinds) => {
      const { sent, state, report } = begin();
      state.hasAllData = hasAllData;
      report(PHASE.fetched, 0, 0, lackedSlots);
      expect(sent).toEqual(kinds);
    },
  );

  test('is done only when the receiver has made it durable', () => {
    const { sender, sent, report } = begin();
    const states = [PHASE.fetching, PHASE.fetched, PHASE.durable].map((phase) => {
      report(phase);
      return [sender.state, ...sent.splice(0)].join();
    });
    expect(states).toEqual(['sending', 'sending,end', 'done']);
  });

  test('offers it again each second to a receiver that has fallen silent, and gives up after 15', () => {
    const { sender, sent, state, report } = begin();
    state.settledIndex = 0;
    report(PHASE.fetched, 1000);
    const states = [3000, 3001, 4000, 4001, 16_001].map((nowMs) => {
      sender.tick(nowMs);
      state.settledIndex = 100;
      return [sender.state, ...sent.splice(0)].join();
    });
    expect(states).toEqual(['sending', 'sending,head', 'sending', 'sending,head', 'failed']);
  });
});

test.each([
  ['a learner that is added by an applied entry', 'n3', {}, true],
  ['no learner that is added by a later entry', 'n3', { appliedIndex: 4 }, false],
  ['no learner while the state is incomplete', 'n3', { isComplete: false }, false],
  ['a voter, whatever the state is', 'n2', { appliedIndex: 4, isComplete: false }, true],
  ['no voter that may have data which the leader lacks', 'n2', { hasAllData: false }, false],
  ['no node outside the group', 'n4', {}, false],
])('a snapshot goes to %s', (_, member, changes, isAdmitted) => {
  const { replica } = startGroup().leader;
  const { appliedIndex, isComplete, hasAllData } = {
    appliedIndex: 5,
    isComplete: true,
    hasAllData: true,
    ...changes,
  };
  const configuration = { voters: ['n1', 'n2'], outgoing: [], learners: ['n3'] };
  const admission = new SnapshotAdmission({
    core: { status: () => ({ ...replica.status(), configuration, configurationIndex: 5 }) },
    policy: replica.policy,
    state: { appliedIndex },
    memberIds: replica.host.memberIds,
    isComplete: () => isComplete,
    hasAllDataFor: () => hasAllData,
  });
  expect(admission.admits(member)).toBe(isAdmitted);
});
