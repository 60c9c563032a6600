import { afterEach, describe, expect, test, vi } from 'vitest';
import { ByteWriter, DecodeError } from '../../../src/base/encoding/bytes.js';
import { LIMITS } from '../../../src/base/limits.js';
import { TimeBudget } from '../../../src/base/time-budget.js';
import { MemoryEngine } from '../../../src/engine/memory/memory-engine.js';
import { AntiEntropy } from '../../../src/protocol/anti-entropy/anti-entropy.js';
import { encodeQuorumMessage, MutationEncoder } from '../../../src/protocol/quorum/codec.js';
import { QuorumCore } from '../../../src/protocol/quorum/core.js';
import type {
  MutationPurpose,
  QuorumMessage,
  ReplicaSet,
  WriteOutcome,
} from '../../../src/protocol/quorum/types.js';
import { composeVersion } from '../../../src/protocol/time/hybrid-clock.js';
import { Driver } from '../../../src/replication/driver.js';
import { EventualRetention } from '../../../src/replication/quorum/eventual-retention.js';
import { HintedHandoff } from '../../../src/replication/quorum/hinted-handoff.js';
import { Journal } from '../../../src/replication/quorum/journal.js';
import { QuorumReplica } from '../../../src/replication/quorum/quorum-replica.js';
import { openLog } from '../../../src/wal/write-ahead-log.js';
import { NOW_MS, quorumBucket, StoreMachine } from '../../store/quorum-support.js';
import { lonelyTime } from '../../support/fakes/cluster-time.js';
import { quietHub } from '../../support/fakes/hub.js';
import { manualEnv } from '../../support/fakes/manual-env.js';

const ALONE: ReplicaSet = { members: ['n1'], includesSelf: true, others: [] };

/** The replica of n1 with all its parts, on a disk that a test may let wait. */
class Fixture {
  readonly env = manualEnv('quorum replica');
  readonly machine = new StoreMachine();
  readonly log = openLog(this.env.disk, this.env.clock, '/log', { syncStrategy: 'blocking' });
  readonly failures: Error[] = [];
  mayApply = true;
  readonly journal: Journal;
  readonly replica: QuorumReplica;

  constructor() {
    const { env, machine, log } = this;
    env.clock.nowMs = NOW_MS;
    machine.store.openBucket(quorumBucket(1));
    const peers = quietHub(env);
    const random = () => 0.5;
    this.journal = new Journal({
      log,
      note: () => undefined,
      encodeMetadata: () => Buffer.alloc(0),
      restoreMetadata: () => {},
      waitingBytes: () => 0,
    });
    this.replica = new QuorumReplica({
      env,
      time: lonelyTime(env.clock),
      peers,
      driver: new Driver(env.clock, log, peers, (error) => this.failures.push(error)),
      journal: this.journal,
      core: new QuorumCore({
        self: 'n1',
        ordinal: 0,
        store: machine.store,
        random,
        timing: {
          timeoutMs: 2000,
          maxClockDriftMs: 2000,
          speculationQuantile: 0.99,
          minSpeculationMs: 2,
          readRepairChance: 0,
        },
        lastVersion: 0,
        maxUnackedBytes: LIMITS.maxUncommittedBytes,
      }),
      antiEntropy: new AntiEntropy({
        self: 'n1',
        contents: machine.store.contents,
        random,
        intervalMs: 10_000,
        maxBytesPerSecond: 1e6,
        responseTimeoutMs: 5000,
        graceMs: 3_600_000,
        maxClockDriftMs: 2000,
      }),
      handoff: new HintedHandoff({
        engine: new MemoryEngine(),
        getOrdinal: (node) => Number(node.slice(1)) - 1,
        getNodeId: (ordinal) => `n${ordinal + 1}`,
        knowsBucket: () => true,
        random,
        maxHintBytes: 1e6,
        maxHintAgeMs: 1_800_000,
        bytesPerSecond: 1e6,
        responseTimeoutMs: 2000,
      }),
      repairTime: new TimeBudget({ monotonicMs: () => 0 }, 1),
      retention: new EventualRetention({
        clock: { monotonicMs: () => 0 },
        bounded: machine.store.bounded,
        peers,
        findReplicas: () => undefined,
      }),
      takeRemovals: () => machine.store.takeRemovals(),
      checkpointer: { mayApply: () => this.mayApply },
      isFull: () => false,
    });
  }

  /** Writes one key at this node alone and starts the submitted writes. The returned list receives the outcome. */
  write(key: string, options: { durable?: boolean; value?: Buffer } = {}): WriteOutcome[] {
    const outcomes: WriteOutcome[] = [];
    this.replica.submit({
      kind: 'write',
      bucketId: 1,
      key: Buffer.from(key),
      value: options.value ?? Buffer.from('v'),
      expiresAtMs: 0,
      replicas: ALONE,
      w: 1,
      durable: options.durable ?? false,
      hinted: false,
      written: (outcome) => outcomes.push(outcome),
    });
    this.replica.beginSubmitted();
    return outcomes;
  }

  /** A peer sends one mutation. */
  receive(
    key: string,
    extra: Buffer = Buffer.alloc(0),
    { isBehind = false, purpose = 'write' }: { isBehind?: boolean; purpose?: MutationPurpose } = {},
  ): void {
    const encoder = new MutationEncoder();
    encoder.add(1, Buffer.from(key), Buffer.from('v'), composeVersion(this.env.clock.nowMs, 0, 1), 0);
    const message: QuorumMessage = {
      kind: 'mutate',
      id: 1,
      purpose,
      durable: true,
      batch: encoder.take(),
    };
    const writer = new ByteWriter();
    encodeQuorumMessage(writer, message);
    this.replica.receive('n2', Buffer.concat([writer.take(), extra]), isBehind);
  }
}

describe('the replica of eventual buckets', () => {
  afterEach(() => {
    vi.restoreAllMocks();
  });

  test('accepts only hints from a coordinator with an outdated replica set', () => {
    const { machine, receive } = bound();
    receive('write', undefined, { isBehind: true });
    receive('repair', undefined, { isBehind: true, purpose: 'repair' });
    receive('hint', undefined, { isBehind: true, purpose: 'hint' });
    receive('known');
    const held = ['write', 'repair', 'hint', 'known'].filter((key) =>
      machine.store.read(1, Buffer.from(key)),
    );
    expect(held).toEqual(['hint', 'known']);
  });

  test('acknowledges a durable write after the journal sync, and a non-durable one immediately', () => {
    const { replica, env, write, journal } = bound();
    expect(write('memory')).toMatchObject([{ ok: true }]);
    const durable = write('disk', { durable: true });
    expect(durable).toEqual([]);
    env.clock.run();
    expect(durable).toMatchObject([{ ok: true }]);
    expect(journal.lastIndex).toBeGreaterThan(0);
    expect(replica.takesMutations).toBe(true);
  });

  test('syncs non-durable writes within 100 ms', () => {
    const { env, write, log, replica } = bound();
    const before = log.statistics().syncs;
    write('memory');
    env.clock.run();
    expect(log.statistics().syncs).toBe(before);
    env.clock.nowMs += 100;
    replica.tick(env.clock.nowMs);
    env.clock.run();
    expect(log.statistics().syncs).toBe(before + 1);
  });

  test('journals the first non-durable write immediately, and batches those that follow', () => {
    const { env, write, journal } = bound();
    const before = journal.lastIndex;
    write('first');
    env.clock.run();
    expect(journal.lastIndex).toBe(before + 1);
    for (const key of ['second', 'third', 'fourth']) {
      expect(write(key)).toMatchObject([{ ok: true }]);
      env.clock.run();
    }
    expect(journal.lastIndex).toBe(before + 1);
    env.clock.advance(5);
    env.clock.run();
    expect(journal.lastIndex).toBe(before + 2);
  });

  test('sends more hints soon after some were acknowledged', () => {
    const { env, write, replica } = bound();
    write('first');
    env.clock.run();
    vi.spyOn(HintedHandoff.prototype, 'hasEffects').mockReturnValue(true);
    const taken = vi.spyOn(HintedHandoff.prototype, 'takeEffects');
    const writer = new ByteWriter();
    encodeQuorumMessage(writer, { kind: 'mutated', id: 1, notes: [] });
    replica.receive('n2', writer.take());
    env.clock.run();
    env.clock.advance(5);
    env.clock.run();
    expect(taken).toHaveBeenCalledTimes(1);
  });

  test('flushes the pending batch when a durable write arrives', () => {
    const { env, write, journal } = bound();
    write('first');
    env.clock.run();
    const before = journal.lastIndex;
    write('gathered');
    const durable = write('durable', { durable: true });
    env.clock.run();
    expect(durable).toMatchObject([{ ok: true }]);
    expect(journal.lastIndex).toBe(before + 2);
  });

  test('flushes the pending batch when it stops', () => {
    const { env, write, journal, replica } = bound();
    write('first');
    env.clock.run();
    const before = journal.lastIndex;
    write('gathered');
    replica.stop();
    expect(replica.finish()).toBe(true);
    expect(journal.lastIndex).toBe(before + 1);
    expect(env.clock.waitingMs).toEqual([]);
  });

  test('sheds writes under checkpoint backpressure, and accepts them again afterwards', () => {
    const fixture = bound();
    const { replica, machine } = fixture;
    fixture.setMayApply(false);
    expect(replica.takesMutations).toBe(false);
    fixture.receive('shed');
    expect(machine.value(1, 'shed')).toBeUndefined();
    expect(replica.batchesShed).toBe(1);
    fixture.setMayApply(true);
    fixture.receive('taken');
    expect(machine.value(1, 'taken')).toBe('v');
  });

  test('limits the unsynced bytes of its journal', () => {
    const { replica, env, write } = bound();
    const value = Buffer.alloc(900_000);
    // No iteration runs, so the writes are neither collected nor synced.
    for (let i = 0; i < 80; i++) write(`k${i}`, { value });
    const awaiting: Parameters<QuorumReplica['collect']>[0] = [];
    replica.collect(awaiting);
    expect(awaiting).toHaveLength(1);
    expect(replica.takesMutations).toBe(false);
    replica.synced();
    expect(replica.takesMutations).toBe(true);
    env.clock.run();
  });

  test('journals acknowledged writes when it stops, and accepts no more', () => {
    const { replica, write, journal, machine, receive } = bound();
    write('late');
    replica.stop();
    const before = journal.lastIndex;
    expect(replica.finish()).toBe(true);
    expect(journal.lastIndex).toBe(before + 1);
    receive('too late');
    expect(machine.value(1, 'too late')).toBeUndefined();
    expect(write('refused')).toEqual([{ ok: false, reason: 'unreachable' }]);
  });

  test('rejects a message with trailing bytes', () => {
    const { receive } = bound();
    expect(() => receive('k', Buffer.from('x'))).toThrow(DecodeError);
  });
});

/** The fixture with its methods as functions. */
function bound() {
  const fixture = new Fixture();
  return {
    env: fixture.env,
    log: fixture.log,
    machine: fixture.machine,
    journal: fixture.journal,
    replica: fixture.replica,
    write: (key: string, options?: Parameters<Fixture['write']>[1]) => fixture.write(key, options),
    receive: (...args: Parameters<Fixture['receive']>) => fixture.receive(...args),
    setMayApply: (mayApply: boolean) => {
      fixture.mayApply = mayApply;
    },
  };
}
