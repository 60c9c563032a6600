import { afterAll, expect, test } from 'vitest';
import { changeLimits } from '../../../sim/limits.js';
import type { PrimaryPolicy } from '../../../src/keyspace/types.js';
import { MESSAGE } from '../../../src/peers/frame.js';
import { PRIMARY } from '../../../src/replication/log/primary/primary-protocol.js';
import { RAFT } from '../../../src/replication/log/raft-protocol.js';
import { testCaughtBugs } from '../../support/caught-bugs.js';
import {
  type Member,
  ReplicaWorld,
  type TestRequest,
  type WorldOptions,
} from '../../support/nodes/replica-world.js';
import { bucketOf } from '../../support/nodes/test-machine.js';

/** Logs are truncated early, so that a few writes are enough. */
afterAll(changeLimits({ retainedLogEntries: 20 }));

/** Buckets 0, 1 and 2 wait for no replica, for one, and for all. */
const ACKS: readonly PrimaryPolicy['acks'][] = [0, 1, 'all'];

function worldOf(seed: string, options: WorldOptions = {}): ReplicaWorld {
  const world = new ReplicaWorld({ seed, protocol: PRIMARY, ...options });
  for (const { buckets } of world.members)
    ACKS.forEach((acks, id) => {
      buckets.set(id, { ...bucketOf(id), replication: 'primary', primary: { acks } });
    });
  return world;
}

function othersThan(world: ReplicaWorld, member: Member): Member[] {
  return world.members.filter((other) => other !== member);
}

/** These members no longer hear any others, nor do others hear them. */
function isolate(world: ReplicaWorld, ...members: Member[]): void {
  const ids = new Set(members.map(({ id }) => id));
  world.filter = ({ from, to }) => ids.has(from) === ids.has(to);
}

test('replicas converge to the state of their primary', () => {
  const world = worldOf('same');
  for (let n = 0; n < 20; n++) world.run('SET', `k${n}`, n);
  world.agree();
  expect(world.run('GET', 'k19')).toBe('19');
  expect(world.failures).toEqual([]);
});

test('a bucket that waits for replica acks does not block other buckets', () => {
  const world = worldOf('acks');
  const primary = world.leader();
  const [near, far] = othersThan(world, primary);
  for (const bucketId of [0, 1, 2]) {
    const request = world.request(['SET', 'k', 'first'], { bucketId });
    primary.replica.enqueue(request);
    world.until('it is answered', () => request.outcomes.length > 0);
  }
  isolate(world, far!);
  const writes = [2, 1, 0].map((bucketId) => world.request(['SET', 'k', 'second'], { bucketId }));
  for (const write of writes) primary.replica.enqueue(write);
  const [all, one, none] = writes;
  world.until('one replica has it', () => one!.outcomes.length > 0);
  expect([all!.outcomes, none!.outcome]).toEqual([[], '+OK']);
  expect(near!.replica.status().commitIndex).toBe(primary.replica.status().commitIndex);
  const read = world.request(['GET', 'k'], { bucketId: 2 });
  primary.replica.enqueue(read);
  world.until('a read is answered once one replica has what it shows', () => read.outcomes.length > 0);
  expect([read.outcome, all!.outcomes]).toEqual(['second', []]);
  world.filter = () => true;
  world.until('all replicas have it', () => all!.outcomes.length > 0);
  expect(world.failures).toEqual([]);
});

test('the next primary has every write that one replica had acknowledged', () => {
  const world = worldOf('killed');
  for (let round = 0; round < 5; round++) {
    const primary = world.leader();
    const request = world.request(['INCR', 'n'], { bucketId: 1 });
    primary.replica.enqueue(request);
    world.until('it is answered', () => request.outcomes.length > 0);
    expect(request.outcome).toBe(round + 1);
    primary.crash();
    world.until('another leads', () => world.running.some(({ replica }) => replica.leading));
    primary.start();
  }
  world.agree();
  expect(world.failures).toEqual([]);
});

test.each([
  ['entries that its log still holds', 5, 60_000],
  ['more than its log holds by now', 100, 100],
])(
  'unreplicated writes of a partitioned primary are rolled back when it returns: %s',
  (_, writes, checkpointIntervalMs) => {
    const world = worldOf('returns', { checkpointIntervalMs });
    world.run('SET', 'k', 'known');
    world.agree();
    const primary = world.leader();
    const others = othersThan(world, primary);
    isolate(world, primary);
    const lost = Array.from({ length: writes }, (_, n) => world.request(['SET', 'k', `lost-${n}`]));
    let next = 0;
    while (next < lost.length && primary.replica.leading) {
      primary.replica.enqueue(lost[next]!);
      const asked = lost[next++]!;
      world.until('it is answered or rejected', () => asked.outcomes.length > 0);
    }
    expect(lost[0]!.outcome).toBe('+OK');
    world.until('another leads', () => others.some(({ replica }) => replica.leading));
    world.filter = () => true;
    world.until('the old one follows', () => !primary.replica.leading);
    expect(world.run('GET', 'k')).toBe('known');
    world.agree();
    expect(world.failures).toEqual([]);
  },
);

test('a replica that is far behind gets a snapshot', () => {
  const world = worldOf('snapshot', { checkpointIntervalMs: 100 });
  const away = othersThan(world, world.leader())[0]!;
  world.run('SET', 'k', 'old');
  away.crash();
  for (let n = 0; n < 100; n++) world.run('SET', 'k', n);
  world.until('the log is cut', () => world.leader().replica.groupLog.firstIndex() > 50);
  away.start();
  world.agree();
  world.until('its log goes on from there', () => away.replica.groupLog.firstIndex() > 50);
  world.filter = ({ kind }) => kind !== MESSAGE.snapshot;
  world.run('SET', 'k', 'after');
  world.agree();
  expect(world.failures).toEqual([]);
});

/**
 * Gives a member a snapshot whose slots reflect a write that no other log has, and then stops the primary.
 * The log of the third member ends before the base of the snapshot.
 */
function loseReflectedWrite() {
  const world = worldOf('reflected', { checkpointIntervalMs: 100 });
  const primary = world.leader();
  const receiver = othersThan(world, primary)[0]!;
  receiver.crash();
  for (let n = 0; n < 100; n++) world.run('SET', 'k', n);
  world.until('the log is cut', () => primary.replica.groupLog.firstIndex() > 50);
  world.agree();
  let isFetching = false;
  world.filter = ({ from, to, kind }) => {
    if (kind === MESSAGE.slotRequest) return isFetching;
    const isProbe = to === receiver.id && !isFetching;
    return from !== primary.id || kind !== MESSAGE.raft || isProbe;
  };
  world.run('SET', 'other', 'v');
  receiver.start();
  world.until('the snapshot begins', () => receiver.replica.stateMissing);
  expect(world.run('SET', 'k', 'late')).toBe('+OK');
  isFetching = true;
  world.until('the snapshot is installed', () => receiver.replica.groupLog.firstIndex() > 50);
  primary.crash();
  world.filter = () => true;
  return { world };
}

test('a snapshot includes the entries that it reflects, so its receiver can lead and apply writes', () => {
  const { world } = loseReflectedWrite();
  expect(world.run('GET', 'k')).toBe('late');
  expect(world.run('APPEND', 'k', 'r')).toBe(5);
  world.agree();
});

test.each([PRIMARY, RAFT])(
  'a replica of $replication serves reads locally while it is within the staleness bound',
  (protocol) => {
    const world = new ReplicaWorld({ seed: 'recent', protocol });
    world.run('SET', 'k', 'old');
    world.agree();
    const primary = world.leader();
    const [replica] = othersThan(world, primary);
    const read = (maxStalenessMs: number): TestRequest => {
      const request = world.request(['GET', 'k']);
      replica!.replica.reads.readRecent(request, maxStalenessMs);
      return request;
    };
    const first = read(1000);
    expect(first.outcomes).toEqual([]);
    world.until('the leader has said how far it is', () => first.outcomes.length > 0);
    isolate(world, replica!);
    const write = world.request(['SET', 'k', 'new']);
    primary.replica.enqueue(write);
    world.until('it is written', () => write.outcomes.length > 0);
    expect([first.outcome, read(1000).outcome]).toEqual(['old', 'old']);
    world.pass(1000);
    const tooOld = read(1000);
    world.until('the read is rejected', () => tooOld.outcomes.length > 0);
    expect(tooOld.outcome).toEqual({ refused: 'not-leader' });
  },
);

test('a replica does not wait for a read index whose entry the next primary lacks', () => {
  const world = worldOf('lost read index');
  const primary = world.leader();
  expect(world.run('SET', 'k', 'kept')).toBe('+OK');
  world.agree();
  const others = othersThan(world, primary);
  world.filter = ({ body }) => !body.includes('lost');
  for (let n = 0; n < 5; n++) expect(world.run('SET', 'k', 'lost')).toBe('+OK');
  const reads = others.map(({ replica }) => {
    const read = world.request(['GET', 'k']);
    replica.reads.enqueueFollowerRead(read);
    return read;
  });
  world.pass(50);
  expect(reads.flatMap(({ outcomes }) => outcomes)).toEqual([]);
  primary.crash();
  world.leader();
  world.until('both reads have ended', () => reads.every(({ outcomes }) => outcomes.length > 0), 5000);
});

test('a deposed primary does not acknowledge a write that waited for a replica', () => {
  const world = worldOf('replaced');
  const primary = world.leader();
  const write = (): unknown => {
    const request = world.request(['SET', 'k', 'v'], { bucketId: 1 });
    primary.replica.enqueue(request);
    world.until('it is answered or rejected', () => request.outcomes.length > 0);
    return request.outcome;
  };
  expect(write()).toBe('+OK');
  isolate(world, primary);
  expect(write()).toHaveProperty('refused');
});

test('the log keeps the entries that are applied while a checkpoint is written', () => {
  const world = worldOf('slow checkpoints', { checkpointIntervalMs: 100, commitLatencyMs: 50 });
  const { replica } = world.leader();
  for (let n = 0; n < 2000 && replica.groupLog.firstIndex() < 30; n++) world.run('SET', 'k', n);
  expect(replica.groupLog.firstIndex()).toBeGreaterThanOrEqual(30);
  expect(replica.groupLog.firstIndex()).toBeLessThanOrEqual(replica.checkpointIndex + 1);
});

testCaughtBugs({
  'primary-answers-alone': 'does not block other buckets',
  'primary-answers-one-entry-early': 'does not block other buckets',
  'primary-takes-all-for-stored': 'does not block other buckets',
  'primary-acknowledges-when-replaced': 'a deposed primary does not acknowledge',
  'compacts-beyond-checkpoint': 'while a checkpoint is written',
});
