/** Messages and changes of leader in the middle of a snapshot, and what checkpoints record meanwhile. */
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { changeLimits } from '../../../../sim/limits.js';
import { decode, encode, varint } from '../../../../src/base/encoding/codec.js';
import { MESSAGE } from '../../../../src/peers/frame.js';
import {
  PHASE,
  SNAPSHOT_ACKNOWLEDGEMENT,
  SNAPSHOT_MESSAGE,
} from '../../../../src/replication/log/transfer/snapshot-codec.js';
import { append, entry } from '../../../protocol/raft/bench.js';
import { bucketOf } from '../../../support/nodes/test-machine.js';
import { failReplica, startGroup } from '../replica/small-group.js';

/** Returns a group whose follower has missed compacted entries, and has got this far with its snapshot. */
function beginSnapshot(phase: 'fetching' | 'fetched', losesState = false) {
  onTestFinished(changeLimits({ retainedLogEntries: 0 }));
  const group = startGroup({ checkpointIntervalMs: 50 });
  const { world, leader, follower } = group;
  group.isolate(follower);
  leader.buckets.set(5, bucketOf(5));
  world.until('a bucket is open', () => leader.replica.machine.buckets.has(5));
  for (const value of ['missed', 'new']) world.run('SET', 'k', value);
  const { replica } = follower;
  world.until('the log is compacted', () => leader.replica.groupLog.firstIndex() > replica.appliedIndex + 1);
  if (losesState) replica.state.discard();
  world.filter = ({ kind, body }) =>
    phase === 'fetching'
      ? kind !== MESSAGE.slotChunk
      : kind !== MESSAGE.snapshot || decode(SNAPSHOT_MESSAGE, body).kind !== 'end';
  world.until('the snapshot has begun', () => replica.state.incoming !== undefined);
  world.pass(100);
  const { snapshot } = replica.state.incoming!;
  const tell = (kind: 'end' | 'gone', changes = {}, from = leader.id): string => {
    const { snapshotId, term } = snapshot;
    replica.receiveSnapshot(
      from,
      MESSAGE.snapshot,
      encode(SNAPSHOT_MESSAGE, { kind, snapshotId, term, ...changes }),
    );
    return replica.state.current.name;
  };
  /** Returns the messages of this kind that arrive within some time. */
  const collect = (wanted: number, durationMs = 50): Buffer[] => {
    const bodies: Buffer[] = [];
    world.seen = ({ kind, body }) => void (kind === wanted && bodies.push(Buffer.from(body)));
    world.pass(durationMs);
    return [...bodies];
  };
  return { ...group, replica, snapshot, tell, collect };
}

describe('a receiver', () => {
  test('decides only for the snapshot that it has fetched, from its sender, in a term that it follows', () => {
    const { tell, snapshot, other } = beginSnapshot('fetched');
    const others = [
      tell('end', { snapshotId: 0 }),
      tell('end', {}, other.id),
      tell('end', { term: snapshot.term - 1 }),
    ];
    expect([...others, tell('end')]).toEqual(['spooling', 'spooling', 'spooling', 'deciding']);
  });

  test('does not decide before it has all slots, and resumes its state when the sender has given up', () => {
    const { tell } = beginSnapshot('fetching');
    expect([tell('end'), tell('gone')]).toEqual(['spooling', 'whole']);
  });

  test('waits with a snapshot of a later term until it follows that leader', () => {
    const { replica, leader, snapshot, tell, world } = beginSnapshot('fetched');
    const later = { snapshotId: 7, term: snapshot.term + 1 };
    world.filter = ({ kind }) => kind !== MESSAGE.snapshot;
    replica.receiveSnapshot(leader.id, MESSAGE.snapshot, encode(SNAPSHOT_MESSAGE, { ...snapshot, ...later }));
    world.until('it is fetched', () => replica.state.incoming?.download?.progress !== undefined);
    expect(tell('end', later)).toBe('spooling');
  });

  test('gives up a decided snapshot for no other', () => {
    const { world, replica, leader, snapshot, tell } = beginSnapshot('fetched');
    tell('end');
    const next = { ...snapshot, snapshotId: 7, baseIndex: 1000 };
    replica.receiveSnapshot(leader.id, MESSAGE.snapshot, encode(SNAPSHOT_MESSAGE, next));
    expect([tell('gone'), world.failures]).toEqual(['deciding', []]);
  });

  test.each(['is deposed', 'is gone'])('resumes its state when the sender %s', (event) => {
    const { world, replica, leader, other } = beginSnapshot('fetching');
    world.filter = ({ kind }) => kind !== MESSAGE.slotChunk && kind !== MESSAGE.snapshot;
    if (event === 'is gone') for (const member of [leader, other]) member.crash();
    else leader.replica.core.transferLeadership(other.id, leader.life.env.clock.monotonicMs());
    world.until('it has its state again', () => replica.isReady, event === 'is gone' ? 20_000 : 500);
    expect(world.member('n2').spoolPaths).toEqual([]);
  });

  test.each([false, true])(
    'reports an older snapshot as durable only if it has a state (lost: %s)',
    (losesState) => {
      const { replica, leader, snapshot, tell, collect } = beginSnapshot('fetching', losesState);
      tell('gone');
      const older = { ...snapshot, snapshotId: 7, baseIndex: replica.appliedIndex };
      replica.receiveSnapshot(leader.id, MESSAGE.snapshot, encode(SNAPSHOT_MESSAGE, older));
      const reports = collect(MESSAGE.snapshotAcknowledgement).map((body) =>
        decode(SNAPSHOT_ACKNOWLEDGEMENT, body),
      );
      expect(reports.filter(({ snapshotId }) => snapshotId === 7).map(({ phase }) => phase)).toEqual(
        losesState ? [] : [PHASE.durable],
      );
    },
  );

  test.each([false, true])(
    'continues its log and reports the snapshot only after its checkpoint (state lost: %s)',
    (losesState) => {
      const { world, replica, leader, follower, snapshot, tell, collect, untilApplied, heal } = beginSnapshot(
        'fetched',
        losesState,
      );
      const before = [replica.status().lastIndex, replica.checkpointIndex];
      world.commitLatencyMs = 1000;
      tell('end');
      const phases = collect(MESSAGE.snapshotAcknowledgement, 600).map(
        (body) => decode(SNAPSHOT_ACKNOWLEDGEMENT, body).phase,
      );
      expect(phases).not.toContain(PHASE.durable);
      expect([replica.status().lastIndex, replica.checkpointIndex]).toEqual(before);
      const { baseIndex, baseTerm } = snapshot;
      expect(replica.note()).toMatchObject({
        appliedIndex: baseIndex,
        appliedTerm: baseTerm,
        snapshotIndex: baseIndex,
        stateMissing: !losesState,
      });
      world.commitLatencyMs = 1;
      heal();
      world.until('the snapshot is durable', () => replica.checkpointIndex >= baseIndex);
      untilApplied();
      expect([replica.note().snapshotIndex, follower.digests()]).toEqual([baseIndex, leader.digests()]);
    },
  );

  test('accepts no entry between its decision and the end of the installation', () => {
    const { world, replica, tell } = beginSnapshot('fetched');
    world.commitLatencyMs = 1000;
    tell('end');
    const { term, lastIndex, leader } = replica.status();
    replica.core.step(
      leader!,
      append(term, [lastIndex, replica.getTerm(lastIndex)], [entry(lastIndex + 1, term)]),
      0,
    );
    expect(replica.status().lastIndex).toBe(lastIndex);
  });

  test('continues its log from the snapshot only when the entries that have just arrived are in it', () => {
    const { world, replica, snapshot, tell } = beginSnapshot('fetched', true);
    const { core, groupLog } = replica;
    const planRestore = core.planRestore.bind(core);
    vi.spyOn(core, 'planRestore').mockImplementationOnce((index, term) => {
      const { lastIndex, leader } = replica.status();
      const entries = Array.from({ length: index - lastIndex }, (_, at) => entry(lastIndex + at + 1, term));
      core.step(leader!, append(term, [lastIndex, replica.getTerm(lastIndex)], entries), 0);
      replica.markDirty();
      return planRestore(index, term);
    });
    const restore = core.restore.bind(core);
    const terms: number[] = [];
    vi.spyOn(core, 'restore').mockImplementation((index, term, configuration) => {
      terms.push(groupLog.term(index));
      restore(index, term, configuration);
    });
    tell('end');
    world.until('the snapshot is installed', () => replica.state.current.name === 'whole');
    expect(terms).toEqual([snapshot.baseTerm]);
  });

  test('keeps the acknowledged entries that follow the snapshot in its log', () => {
    const { world, leader, follower, untilApplied } = startGroup();
    const { replica } = follower;
    world.commitLatencyMs = 100;
    replica.state.discard();
    world.until('it installs a snapshot', () => replica.state.current.name === 'installing');
    world.run('SET', 'k', 'new');
    world.pass(10);
    world.filter = () => false;
    world.until('the snapshot is installed', () => replica.state.current.name === 'whole');
    expect(replica.groupLog.lastIndex()).toBe(leader.replica.appliedIndex);
    world.filter = () => true;
    untilApplied();
  });

  test('still lacks its state if it has become the leader before the snapshot is durable', () => {
    const { world, replica, tell } = beginSnapshot('fetched', true);
    vi.spyOn(replica.core, 'planRestore').mockReturnValueOnce('ignore');
    tell('end');
    world.until('the checkpoint has ended', () => replica.state.current.name !== 'installing');
    expect([replica.stateMissing, replica.note().stateMissing]).toEqual([true, true]);
  });

  test.each([false, true])(
    'tells the sender when the snapshot is durable, and removes its spool (state lost: %s)',
    (losesState) => {
      const { world, leader, follower, snapshot, tell } = beginSnapshot('fetched', losesState);
      const finished = vi.spyOn(leader.replica.core, 'snapshotFinished');
      tell('end');
      world.pass(200);
      expect([finished.mock.calls, follower.spoolPaths]).toEqual([[[follower.id, snapshot.baseIndex]], []]);
    },
  );

  test('keeps one snapshot alive for as long as its slots take, and gets its buckets with it', () => {
    const { world, replica, heal, untilApplied } = beginSnapshot('fetching');
    const { incoming } = replica.state;
    world.pass(3500);
    expect(replica.state.incoming === incoming).toBe(true);
    heal();
    untilApplied();
    expect(replica.machine.buckets.has(5)).toBe(true);
  });

  test('removes its spool when it leaves the group', () => {
    const { replica, follower } = beginSnapshot('fetched');
    replica.retire(() => {});
    expect(follower.spoolPaths).toEqual([]);
  });

  test('does not continue its log if it has failed before that checkpoint', () => {
    const { world, replica, follower, tell } = beginSnapshot('fetched', true);
    const lastIndex = replica.groupLog.lastIndex();
    tell('end');
    failReplica(world, follower);
    world.pass(100);
    expect(replica.groupLog.lastIndex()).toBe(lastIndex);
  });
});

describe('a sender', () => {
  test('keeps its log from the base of the snapshot on, until it is deposed', () => {
    const { world, leader, other, snapshot } = beginSnapshot('fetching');
    for (const value of ['a', 'b']) world.run('SET', 'k', value);
    world.pass(200);
    const { groupLog, core } = leader.replica;
    expect(groupLog.firstIndex()).toBe(snapshot.baseIndex + 1);
    world.filter = ({ from }) => from !== 'n2';
    core.transferLeadership(other.id, leader.life.env.clock.monotonicMs());
    world.until('its log is compacted', () => groupLog.firstIndex() > snapshot.baseIndex + 1, 500);
  });

  test('reports a failure if the receiver stays silent', () => {
    const { leader, follower } = beginSnapshot('fetching');
    const finished = vi.spyOn(leader.replica.core, 'snapshotFinished');
    follower.crash();
    leader.replica.tick(leader.life.env.clock.monotonicMs() + 15_001);
    expect(finished.mock.calls).toEqual([[follower.id, undefined]]);
  });

  test.each(['needs', 'requests'])(
    'sends nothing to a member that %s a snapshot, if that would destroy its last copy of a slot',
    (reason) => {
      onTestFinished(changeLimits({ retainedLogEntries: 0 }));
      const { world, leader, follower, isolate, heal, untilApplied } = startGroup({
        checkpointIntervalMs: 50,
      });
      const hasAllData = vi.spyOn(leader.replica, 'hasAllDataFor').mockReturnValue(false);
      isolate(follower);
      for (const value of ['missed', 'new']) world.run('SET', 'k', value);
      world.pass(200);
      if (reason === 'requests') follower.replica.state.discard();
      heal();
      world.pass(500);
      expect(follower.replica.state.current.name).toBe(reason === 'needs' ? 'whole' : 'missing');
      hasAllData.mockRestore();
      untilApplied();
    },
  );

  test('does not take the report of another snapshot for the end of its own', () => {
    const { leader, follower, collect } = beginSnapshot('fetching');
    const finished = vi.spyOn(leader.replica.core, 'snapshotFinished');
    const report = { snapshotId: 0, phase: PHASE.durable, reflectsIndex: 0, lackedSlots: 0 };
    leader.replica.receiveSnapshot(
      follower.id,
      MESSAGE.snapshotAcknowledgement,
      encode(SNAPSHOT_ACKNOWLEDGEMENT, report),
    );
    expect(collect(MESSAGE.snapshot).map((body) => decode(SNAPSHOT_MESSAGE, body).kind)).toEqual(['gone']);
    expect(finished).not.toHaveBeenCalled();
  });

  test.each(['leads', 'follows', 'has no state', 'withholds its state'])(
    'answers a request only if it leads with a whole state: it %s',
    (role) => {
      const { world, leader, follower, other } = startGroup();
      const { replica } = role === 'follows' ? other : leader;
      if (role === 'has no state') replica.state.discard();
      if (role === 'withholds its state') vi.spyOn(replica, 'isStateWithheld', 'get').mockReturnValue(true);
      let count = 0;
      world.seen = ({ kind, to }) => void (kind === MESSAGE.snapshot && to === follower.id && count++);
      for (let copy = 0; copy < 2; copy++)
        replica.receiveSnapshot(follower.id, MESSAGE.snapshotRequest, encode(varint, 0));
      world.pass(10);
      expect(count).toBe(role === 'leads' ? 1 : 0);
    },
  );
});

test('a checkpoint lets the log be compacted only if the state was whole at its start and at its end', () => {
  onTestFinished(changeLimits({ retainedLogEntries: 0 }));
  const { replica } = startGroup({ checkpointIntervalMs: 600_000 }).follower;
  const note = replica.note();
  expect([replica.checkpointed({ ...note, stateMissing: true }), replica.checkpointIndex]).toEqual([0, 0]);
  expect(replica.checkpointed(note)).toBe(replica.appliedIndex);
  replica.state.discard();
  expect(replica.checkpointed(note)).toBe(0);
});
