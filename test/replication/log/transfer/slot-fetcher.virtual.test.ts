import { beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { changeLimits } from '../../../../sim/limits.js';
import { LIMITS } from '../../../../src/base/limits.js';
import { computeKeyHash, computeSlot } from '../../../../src/base/slots.js';
import { MESSAGE } from '../../../../src/peers/frame.js';
import { type Member, ReplicaWorld, type TestRequest } from '../../../support/nodes/replica-world.js';
import { bucketOf, bytes } from '../../../support/nodes/test-machine.js';
import { evalWords } from '../../../support/nodes/trial-machine.js';

const KEYS = Array.from({ length: 30 }, (_, i) => `key-${i}`);
const SHIPPED_FRAME_BYTES = LIMITS.maxFrameBytes;

// Chunks are small, and logs are truncated at every checkpoint.
beforeEach(() => changeLimits({ retainedLogEntries: 0, maxFrameBytes: 256 }));

function filled(seed: string): ReplicaWorld {
  const world = new ReplicaWorld({ seed });
  for (const key of KEYS) world.run('SET', key, `value of ${key}`);
  world.agree();
  return world;
}

/** Corrupts these keys in the engine, and notifies the replica. */
function lose({ life, replica }: Member, keys: readonly string[]): void {
  const engine = life.engines.open(bucketOf(0));
  for (const key of keys) engine.put(computeKeyHash(bytes(key)), bytes(key), bytes('damaged'), 1, 0);
  expect(replica.slots.repair(keys.map((key) => computeSlot(bytes(key))))).toBe(true);
}

const areWhole = (world: ReplicaWorld): boolean =>
  world.running.every(({ replica }) => replica.machine.missingSlots.size === 0);

describe('members that lack slots', () => {
  test('fetch them from each other concurrently, even without a leader', () => {
    const world = filled('leaderless');
    world.filter = ({ kind }) => kind !== MESSAGE.raft && kind !== MESSAGE.heartbeat;
    world.until('no node leads', () => world.running.every(({ replica }) => !replica.leading), 10_000);
    for (const [position, member] of world.members.entries())
      lose(
        member,
        KEYS.filter((_key, i) => i % 3 === position),
      );
    world.until('all slots are whole', () => areWhole(world));
    expect(world.running.some(({ replica }) => replica.leading)).toBe(false);
    world.until('that is durable', () =>
      world.running.every(({ replica }) => replica.slots.fetcher.repairedSlots === 10),
    );
    world.filter = () => true;
    world.agree();
    for (const key of KEYS) expect(world.run('GET', key)).toBe(`value of ${key}`);
  });

  test.each([
    ['a follower', false],
    ['the leader', true],
  ])('fetch large ones in chunks while their keys are written: %s', (_who, leads) => {
    onTestFinished(changeLimits({ maxBufferedSlotBytes: 600 }));
    const world = new ReplicaWorld({ seed: 'large slot' });
    for (let i = 0; i < 60; i++) world.run('SET', `{t}${i}`, 'v'.repeat(50));
    world.agree();
    const member = world.members.find((candidate) => (candidate === world.leader()) === leads)!;
    let chunks = 0;
    world.seen = ({ kind }) => {
      if (kind !== MESSAGE.slotChunk) return;
      const key = `{t}${(chunks++ * 7) % 70}`;
      const leader = world.running.find(({ replica }) => replica.leading);
      leader?.replica.enqueue(world.request(chunks % 3 === 0 ? ['DEL', key] : ['APPEND', key, 'x']));
    };
    lose(member, ['{t}1', '{t}2']);
    world.until('it is whole', () => areWhole(world));
    expect(chunks).toBeGreaterThan(20);
    expect(world.members.some(({ replica }) => replica.stateMissing)).toBe(false);
    world.agree();
  });

  test('fetch only the sections of a large slot that differ', () => {
    onTestFinished(changeLimits({ maxFrameBytes: SHIPPED_FRAME_BYTES, sectionKeys: 8 }));
    const world = new ReplicaWorld({ seed: 'sections' });
    const keys = Array.from({ length: 400 }, (_, i) => `{t}${i}`);
    for (const key of keys) world.run('SET', key, 'v'.repeat(100));
    world.agree();
    let sentBytes = 0;
    world.seen = ({ kind, body }) => {
      if (kind === MESSAGE.slotChunk) sentBytes += body.length;
    };
    lose(world.members.find((member) => member !== world.leader())!, ['{t}7']);
    world.until('it is whole', () => areWhole(world));
    expect(sentBytes).toBeLessThan(5000);
    world.agree();
  });

  test('return no wrong reply during the repair, and apply each write once', () => {
    const world = filled('busy');
    const answers: number[] = [];
    for (let round = 0; round < 6; round++) {
      const leader = world.leader();
      const early: TestRequest[] = KEYS.slice(0, 5).map((key) => world.request(['INCR', `{${key}}count`]));
      for (const request of early) leader.replica.enqueue(request);
      lose(leader, KEYS.slice(0, 10));
      lose(world.members.find((member) => member !== leader)!, KEYS.slice(5, 15));
      for (const key of KEYS.slice(0, 10)) expect(world.run('GET', key)).toBe(`value of ${key}`);
      answers.push(Number(world.run('INCR', '{key-7}count')));
      world.until('the early ones have ended', () => early.every(({ outcome }) => outcome !== undefined));
      for (const { outcome } of early) expect([round + 1, { refused: 'missing' }]).toContainEqual(outcome);
    }
    expect(answers).toEqual([1, 2, 3, 4, 5, 6]);
    world.until('all slots are whole', () => areWhole(world));
    world.agree();
    for (const key of KEYS.slice(0, 5)) expect(world.run('GET', `{${key}}count`)).toBe('6');
  });

  test('reject the writes that are queued behind a rejected script, but only those of its slot', () => {
    const world = filled('queued');
    const leader = world.leader();
    const script = evalWords("return redis.call('append', KEYS[1], 'a')", 'key-1');
    const requests = [script, ['APPEND', 'key-1', 'b'], ['SET', 'key-2', 'c']].map((words) =>
      world.request(words),
    );
    for (const request of requests) leader.replica.enqueue(request);
    lose(leader, ['key-1']);
    world.until('all have ended', () => requests.every(({ outcome }) => outcome !== undefined));
    expect(world.run('GET', 'key-1')).toBe('value of key-1');
    expect(requests.map(({ outcome }) => outcome)).toEqual([
      { refused: 'moved' },
      { refused: 'moved' },
      '+OK',
    ]);
  });

  test('remember them across a crash, and fetch them afterwards', () => {
    const world = filled('crash');
    const member = world.members.find((candidate) => candidate !== world.leader())!;
    world.filter = ({ kind }) => kind !== MESSAGE.slotChunk;
    lose(member, KEYS);
    const { commits } = member;
    world.run('SET', 'other', 'x');
    world.until('a checkpoint has noted it', () => member.commits > commits + 1);
    member.crash();
    member.start();
    expect(member.replica.machine.missingSlots.size).toBe(30);
    world.filter = () => true;
    world.until('all slots are whole', () => areWhole(world));
    world.agree();
  });

  test('accept a snapshot from a leader that lacks slots, and fetch these from other members', () => {
    const world = filled('snapshot');
    const leader = world.leader();
    const [behind, whole] = world.members.filter((member) => member !== leader) as [Member, Member];
    behind.crash();
    for (const key of KEYS) world.run('SET', key, 'newer');
    const { appliedIndex } = leader.replica;
    world.until(
      'the log is cut',
      () => leader.life.log.group(1).firstIndex() > appliedIndex - 5 && leader.replica.leading,
    );
    // The leader gets nothing from the member that has them all.
    world.filter = ({ kind, from, to }) =>
      kind !== MESSAGE.slotChunk || to !== leader.id || from === behind.id;
    lose(leader, KEYS.slice(0, 10));
    behind.start();
    world.until(
      'it has all of them',
      () => behind.replica.appliedIndex >= appliedIndex && !behind.replica.stateMissing,
    );
    expect(behind.replica.machine.missingSlots.size).toBe(0);
    world.filter = () => true;
    world.until('all slots are whole', () => areWhole(world));
    world.agree();
    expect(whole.replica.slots.fetcher.repairedSlots).toBe(0);
  });

  test('merge their readable records, and lose only those that no member can read', () => {
    const world = new ReplicaWorld({ seed: 'remains' });
    const keys = Array.from({ length: 4 }, (_, i) => `{slot}${i}`);
    for (const key of keys) world.run('SET', key, `value of ${key}`);
    world.agree();
    for (const [position, { life }] of world.members.entries())
      for (const key of [keys[position]!, keys[3]!]) {
        const token = computeKeyHash(bytes(key));
        const engine = life.engines.open(bucketOf(0));
        engine.remove(token, bytes(key));
        engine.damage.addRange(token, token + 1);
      }
    world.until('they have noticed', () => !areWhole(world));
    world.until('the slot is whole', () => areWhole(world));
    for (const key of keys.slice(0, 3)) expect(world.run('GET', key)).toBe(`value of ${key}`);
    expect(world.run('GET', keys[3]!)).toContain('damaged on every replica');
    // No replica knows whether the lost range had this key.
    expect(world.run('DEL', keys[3]!)).toBe(0);
    world.agree();
    for (const { life } of world.members) expect(life.engines.open(bucketOf(0)).damage.size).toBe(0);
  });

  test('keep their data if there is no other member to repair from', () => {
    const world = new ReplicaWorld({ seed: 'alone', members: 1 });
    world.run('SET', 'k', 'v');
    expect(world.leader().replica.slots.repair([computeSlot(bytes('k'))])).toBe(false);
    expect(world.run('GET', 'k')).toBe('v');
  });
});
