import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { SeededRandom } from '../../../../sim/env/random.js';
import { changeLimits } from '../../../../sim/limits.js';
import { decode, encode } from '../../../../src/base/encoding/codec.js';
import { MESSAGE } from '../../../../src/peers/frame.js';
import { decodeSlotChunk } from '../../../../src/replication/log/transfer/slot-transfer-codec.js';
import { SNAPSHOT_MESSAGE } from '../../../../src/replication/log/transfer/snapshot-codec.js';
import { effort } from '../../../support/effort.js';
import { type Member, ReplicaWorld, type SeenMessage } from '../../../support/nodes/replica-world.js';

let restore: () => void;

beforeEach(() => {
  // Logs are cut at every checkpoint, and chunks are small: what takes a production node hours happens at once.
  restore = changeLimits({ retainedLogEntries: 0, maxFrameBytes: 2048 });
});

afterEach(() => restore());

/** Lets only the receiver's acknowledgement of the first chunk through. */
function onlyFirstAnswer(receiver: Member): (message: SeenMessage) => boolean {
  let answers = 0;
  return ({ kind, from }) => kind !== MESSAGE.slotProgress || from !== receiver.id || ++answers === 1;
}

const isChunk = ({ kind }: SeenMessage): boolean => kind === MESSAGE.slotChunk;

/** Returns a follower that is down and so far behind that its leader's log begins after its last entry. */
function laggard(world: ReplicaWorld, writes = 60): Member {
  const leader = world.leader();
  const follower = world.members.find((member) => member !== leader)!;
  world.run('SET', 'before', 'x');
  world.agree();
  world.until('its log is cut', () => follower.life.log.group(1).firstIndex() > 2);
  // This write makes the log's truncation durable.
  world.run('SET', 'before', 'y');
  world.agree();
  follower.crash();
  for (let i = 0; i < writes; i++) world.run('SET', `key-${i}`, `value-${i}`);
  const seenIndex = world.leader().replica.appliedIndex;
  world.until('the log is cut', () =>
    world.running.every(({ replica, life }) => {
      return replica.checkpointIndex >= seenIndex && life.log.group(1).firstIndex() > seenIndex - 5;
    }),
  );
  return follower;
}

describe('a follower that needs a snapshot', () => {
  test('gets the whole state slot by slot, and then follows the log', () => {
    const world = new ReplicaWorld({ seed: 'whole' });
    const follower = laggard(world);
    let chunks = 0;
    world.seen = (message) => {
      if (isChunk(message)) chunks++;
    };
    follower.start();
    world.agree();
    expect(chunks).toBeGreaterThan(3);
    world.run('SET', 'after', 'y');
    world.agree();
    expect(world.failures).toEqual([]);
  });

  test('gets a slot larger than a frame in chunks, while its keys are written', () => {
    const world = new ReplicaWorld({ seed: 'large slot' });
    const value = 'v'.repeat(1000);
    for (let i = 0; i < 100; i++) world.run('SET', `{t}${i}`, value);
    const follower = laggard(world, 10);
    for (let i = 0; i < 50; i++) world.run('SET', `{t}${i}`, `${value}!`);
    let largest = 0;
    let chunks = 0;
    world.seen = ({ kind, body }) => {
      if (kind !== MESSAGE.slotChunk) return;
      largest = Math.max(largest, body.length);
      const key = `{t}${(chunks++ * 7) % 120}`;
      world.leader().replica.enqueue(world.request(chunks % 3 === 0 ? ['DEL', key] : ['APPEND', key, 'x']));
    };
    follower.start();
    world.agree();
    expect(chunks).toBeGreaterThan(50);
    expect(largest).toBeLessThan(5000);
  });

  test('keeps the durable snapshot across an immediate crash', () => {
    const world = new ReplicaWorld({ seed: 'durable' });
    const follower = laggard(world);
    follower.start();
    world.until(
      'the snapshot is in',
      () => follower.replica.appliedIndex > 10 && !follower.replica.stateMissing,
    );
    world.until('it is durable', () => follower.replica.checkpointIndex > 10);
    const { checkpointIndex } = follower.replica;
    follower.crash();
    follower.start();
    expect(follower.replica.appliedIndex).toBeGreaterThanOrEqual(checkpointIndex);
    expect(follower.replica.state.rules.hasCopy).toBe(true);
    world.agree();
  });

  test('gets it under write load, with slots that reflect different indexes', () => {
    const world = new ReplicaWorld({ seed: 'during' });
    const follower = laggard(world, 120);
    const reflected = new Set<number>();
    let number = 0;
    const pending = new Set<() => unknown>();
    world.seen = (message) => {
      if (!isChunk(message)) return;
      const leader = world.running.find(({ replica }) => replica.leading);
      if (leader === undefined) return;
      reflected.add(decodeSlotChunk(message.body).index);
      for (const key of [`key-${number % 120}`, `new-${number}`, 'count']) {
        const words = key === 'count' ? ['INCR', key] : ['SET', key, `during-${number}`];
        const request = world.request(words);
        leader.replica.enqueue(request);
        pending.add(() => request.outcome);
      }
      number++;
    };
    follower.start();
    world.agree();
    world.until('all writes are answered', () => [...pending].every((outcome) => outcome() !== undefined));
    world.agree();
    expect(reflected.size).toBeGreaterThan(3);
    expect(world.run('GET', 'count')).toBe(String(number));
  });

  test('recovers from lost chunks and lost progress reports', () => {
    for (const lost of [MESSAGE.slotChunk, MESSAGE.slotProgress]) {
      const world = new ReplicaWorld({ seed: `lost-${lost}` });
      const follower = laggard(world);
      const chance = new SeededRandom('lost');
      let count = 0;
      world.filter = ({ kind }) => {
        if (kind !== lost || !chance.chance(0.1)) return true;
        count++;
        return false;
      };
      follower.start();
      world.agree();
      expect(count).toBeGreaterThan(3);
    }
  });

  test('gets lost chunks resent although its send queue is never empty', () => {
    const world = new ReplicaWorld({ seed: 'busy link' });
    const follower = laggard(world);
    let lost = 0;
    world.filter = (message) => !isChunk(message) || ++lost > 4;
    for (const { life } of world.running) life.hub.queuedBytes = () => 1;
    follower.start();
    world.agree();
    expect(lost).toBeGreaterThan(4);
  });

  test('is sent at most one window of unacknowledged chunks', () => {
    const world = new ReplicaWorld({ seed: 'window' });
    const follower = laggard(world);
    const numbers = new Set<number>();
    world.seen = (message) => {
      if (isChunk(message)) numbers.add(decodeSlotChunk(message.body).number);
    };
    world.filter = onlyFirstAnswer(follower);
    follower.start();
    world.until('chunks come', () => numbers.size > 0);
    world.pass(5000);
    expect([...numbers].sort((left, right) => left - right)).toEqual([0, 1, 2, 3, 4]);
  });

  test('makes its source read only a few slots at a time, also when they are empty', () => {
    // Frames are so large that the bytes of a chunk alone would not limit it.
    restore();
    restore = changeLimits({ retainedLogEntries: 0, maxFrameBytes: 256 * 1024 });
    const world = new ReplicaWorld({ seed: 'empty slots' });
    const follower = laggard(world);
    const counts: number[] = [];
    world.seen = (message) => {
      if (isChunk(message)) counts.push(decodeSlotChunk(message.body).reader.u32());
    };
    follower.start();
    world.until('chunks come', () => counts.some((count) => count > 0));
    expect(Math.max(...counts)).toBeLessThanOrEqual(128);
  });

  test('gets no duplicate chunk, and is not timed out, on a slow link', () => {
    const world = new ReplicaWorld({ seed: 'slow' });
    const follower = laggard(world);
    let chunks = 0;
    const ids = new Set<number>();
    world.seen = (message) => {
      if (!isChunk(message)) return;
      chunks++;
      ids.add(decodeSlotChunk(message.body).transferId);
    };
    world.filter = onlyFirstAnswer(follower);
    const hubs = world.running.map(({ life }) => life.hub);
    for (const hub of hubs) {
      hub.queuedBytes = () => 1;
      hub.sentBytes = () => 0;
    }
    follower.start();
    world.until('chunks come', () => chunks > 0);
    world.pass(40_000);
    expect(chunks).toBe(5);
    for (const hub of hubs) hub.queuedBytes = () => 0;
    world.filter = () => true;
    world.agree();
    expect(ids.size).toBe(1);
  });

  test('is not timed out while a slow disk makes the snapshot durable', () => {
    const world = new ReplicaWorld({ seed: 'slow disk' });
    const follower = laggard(world);
    const ids = new Set<number>();
    world.seen = (message) => {
      if (isChunk(message)) ids.add(decodeSlotChunk(message.body).transferId);
    };
    world.commitLatencyMs = 20_000;
    follower.start();
    world.pass(50_000);
    expect(follower.replica.stateMissing).toBe(false);
    expect(ids.size).toBe(1);
    world.commitLatencyMs = 1;
    world.agree();
  });

  test('starts again with a new leader when the sender dies half-way', () => {
    const world = new ReplicaWorld({ seed: 'abandoned' });
    const follower = laggard(world);
    let chunks = 0;
    world.filter = (message) => !isChunk(message) || ++chunks < 3;
    follower.start();
    world.until('the state is on its way', () => follower.replica.stateMissing && chunks >= 3);
    const sender = world.leader();
    sender.crash();
    world.filter = () => true;
    world.until('it has the state', () => !follower.replica.stateMissing);
    sender.start();
    world.agree();
  });

  test('gets the same snapshot again if it restarts with its old state before the leader times out', () => {
    const world = new ReplicaWorld({ seed: 'old state' });
    const follower = laggard(world);
    const snapshotIds = new Set<number>();
    let isAcknowledged = false;
    world.seen = ({ kind, body }) => {
      if (kind === MESSAGE.snapshot) snapshotIds.add(decode(SNAPSHOT_MESSAGE, body).snapshotId);
      isAcknowledged ||= kind === MESSAGE.snapshotAcknowledgement;
    };
    follower.start();
    world.until('the metadata is acknowledged', () => isAcknowledged);
    follower.crash();
    follower.start();
    expect(follower.replica.stateMissing).toBe(false);
    world.agree();
    expect(snapshotIds.size).toBe(1);
  });

  test('survives a crash at any point of the transfer', () => {
    const POINTS = 40;
    for (let tried = 0; tried < Math.min(POINTS, effort(6, 3)); tried++) {
      const point = (tried * 7) % POINTS;
      const world = new ReplicaWorld({ seed: `point-${point}`, checkpointIntervalMs: 50 + point * 3 });
      const follower = laggard(world, 20);
      let left = point;
      world.seen = (message) => {
        if (message.to === follower.id && isChunk(message)) left--;
      };
      follower.start();
      world.until('the point is reached', () => left <= 0 || follower.replica.checkpointIndex > 15);
      world.pass(point % 7);
      follower.crash(point % 2 === 0 ? 'lose' : 'tear');
      follower.start();
      world.agree();
    }
  });
});

describe('a snapshot receiver', () => {
  test('ignores chunks that it has not requested, and chunks after a gap', () => {
    const world = new ReplicaWorld({ seed: 'foreign' });
    const follower = laggard(world);
    const chunks: SeenMessage[] = [];
    world.filter = (message) => {
      if (!isChunk(message)) return true;
      chunks.push({ ...message, body: Buffer.from(message.body) });
      return false;
    };
    follower.start();
    world.until('chunks were caught', () => chunks.length >= 3);
    const before = follower.digests();
    const [first, second] = chunks as [SeenMessage, SeenMessage];
    const give = (from: string, { body }: SeenMessage): void =>
      follower.replica.slots.receive(from, MESSAGE.slotChunk, body);
    give(first.from, second);
    give(world.members.find(({ id }) => id !== first.from && id !== follower.id)!.id, first);
    expect(follower.digests()).toEqual(before);
    follower.crash();
    follower.start();
    give(first.from, first);
    expect(follower.digests()).toEqual(before);
    world.filter = () => true;
    world.agree();
  });

  test('ignores a snapshot that is not newer than its applied index', () => {
    const world = new ReplicaWorld({ seed: 'older' });
    const follower = laggard(world);
    let head: Buffer | undefined;
    world.seen = ({ kind, body }) => {
      if (kind === MESSAGE.snapshot) head ??= Buffer.from(body);
    };
    follower.start();
    world.agree();
    world.run('SET', 'after', 'x');
    world.agree();
    const leader = world.leader();
    follower.crash();
    follower.start();
    world.agree();
    follower.replica.receiveSnapshot(leader.id, MESSAGE.snapshot, head!);
    expect(follower.replica.stateMissing).toBe(false);
  });

  test('rejects a snapshot older than its log, so that it can restart at any time', () => {
    const world = new ReplicaWorld({ seed: 'older-state', checkpointIntervalMs: 100 });
    const follower = laggard(world);
    // The follower loses its state half-way, and keeps a log that begins at what it had durably.
    let chunks = 0;
    world.filter = (message) => !isChunk(message) || ++chunks < 2;
    follower.start();
    world.until('the state is on its way', () => follower.replica.stateMissing);
    world.pass(300);
    // Metadata of an outdated snapshot from the current leader, as sent by a leader that has only just begun to apply its log.
    const leader = world.leader();
    expect(follower.life.log.group(1).firstIndex()).toBeGreaterThan(2);
    const { term } = leader.replica;
    for (const body of oldSnapshot(term, leader.replica.machine.encodeMetadata()))
      follower.replica.receiveSnapshot(leader.id, MESSAGE.snapshot, body);
    // The checkpoint that would make it durable, and no later one.
    const { commits } = follower;
    world.until('a checkpoint is durable', () => follower.commits > commits);
    follower.crash();
    expect(() => follower.start()).not.toThrow();
    world.filter = () => true;
    world.agree();
  });
});

/** Returns the metadata and end messages of a snapshot, by default as of index 1. */
function oldSnapshot(term: number, metadata: Buffer, baseIndex = 1): Buffer[] {
  const header = { snapshotId: 7, term };
  const configuration = { voters: ['n1', 'n2', 'n3'], outgoing: [], learners: [] };
  return [
    encode(SNAPSHOT_MESSAGE, { ...header, kind: 'head', baseIndex, baseTerm: 1, metadata, configuration }),
    encode(SNAPSHOT_MESSAGE, { ...header, kind: 'end' }),
  ];
}

test('a receiver ignores the snapshot of an earlier term', () => {
  const world = new ReplicaWorld({ seed: 'earlier term' });
  world.run('SET', 'k', 'v');
  world.agree();
  const leader = world.leader();
  const { replica } = world.members.find((member) => member !== leader)!;
  const offer = (term: number): boolean => {
    const [head] = oldSnapshot(term, leader.replica.machine.encodeMetadata(), 1000);
    replica.receiveSnapshot(leader.id, MESSAGE.snapshot, head!);
    return replica.state.incoming !== undefined;
  };
  expect([offer(replica.term - 1), offer(replica.term)]).toEqual([false, true]);
});
