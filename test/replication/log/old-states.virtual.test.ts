import { afterAll, expect, test } from 'vitest';
import { changeLimits } from '../../../sim/limits.js';
import { ByteReader } from '../../../src/base/encoding/bytes.js';
import { computeKeyHash, computeSlot } from '../../../src/base/slots.js';
import { MESSAGE } from '../../../src/peers/frame.js';
import { decodeRaftMessage } from '../../../src/protocol/raft/codec.js';
import { decodeGroupNote, encodeGroupNote, groupNoteName } from '../../../src/replication/group-note.js';
import { PRIMARY } from '../../../src/replication/log/primary/primary-protocol.js';
import { RAFT } from '../../../src/replication/log/raft-protocol.js';
import { openLog } from '../../../src/wal/write-ahead-log.js';
import { type Member, ReplicaWorld, type WorldOptions } from '../../support/nodes/replica-world.js';
import { bucketOf, bytes } from '../../support/nodes/test-machine.js';

/** A copy holds few slots. */
afterAll(changeLimits({ maxFrameBytes: 256 }));

const KEYS = Array.from({ length: 30 }, (_, i) => `key-${i}`);
const LOST = KEYS.slice(0, 20);

function filled(options: WorldOptions): ReplicaWorld {
  const world = new ReplicaWorld(options);
  for (const key of KEYS) world.run('SET', key, `value of ${key}`);
  world.agree();
  untilDurable(world);
  return world;
}

function untilDurable(world: ReplicaWorld): void {
  world.until('all is durable', () =>
    world.running.every(({ replica }) => replica.checkpointIndex === replica.appliedIndex),
  );
}

/**
 * Stops all members and leaves them as log repair does when one more entry exists only in the state of some members: all logs
 * begin after that entry, and the other members' states are from before it.
 */
function stopBefore(world: ReplicaWorld, hasEntry: (member: Member) => boolean): void {
  const { running } = world;
  untilDurable(world);
  const { logNumber, appliedIndex, term } = running[0]!.replica;
  const last = { index: appliedIndex + 1, term: term + 1 };
  for (const member of running) member.crash();
  for (const member of world.members) {
    const { machine, contents } = member;
    const { env } = machine.start();
    const log = openLog(env.disk, env.clock, '/data/log', { syncStrategy: 'blocking' });
    log.resetTo(logNumber, last.index, last.term);
    let isDone = false;
    log.commit(() => {
      isDone = true;
    });
    world.until('the log begins there', () => isDone);
    machine.kill('keep');
    if (!hasEntry(member)) continue;
    const name = groupNoteName(logNumber);
    const note = decodeGroupNote(logNumber, contents.notes.get(name)!);
    contents.notes.set(name, encodeGroupNote({ ...note, appliedIndex: last.index, appliedTerm: last.term }));
  }
}

/** The disk has damaged these keys. */
function lose({ life, replica }: Member, keys: readonly string[]): void {
  const engine = life.engines.open(bucketOf(0));
  for (const key of keys) engine.put(computeKeyHash(bytes(key)), bytes(key), bytes('damaged'), 1, 0);
  replica.slots.repair(keys.map((key) => computeSlot(bytes(key))));
}

const areWhole = (world: ReplicaWorld): boolean =>
  world.members.every(({ replica }) => !replica.stateMissing && replica.machine.missingSlots.size === 0);

function asksForVotes(body: Buffer): boolean {
  const { kind } = decodeRaftMessage(new ByteReader(body));
  return kind === 'pre-vote-request' || kind === 'vote-request';
}

test.each([PRIMARY, RAFT])(
  'slots that the newest state of a $replication group lacks are fetched from older states',
  (protocol) => {
    const world = filled({ seed: 'newest', protocol });
    const [newest, ...older] = world.members;
    stopBefore(world, (member) => member === newest);
    for (const member of world.members) member.start();
    expect(older.map(({ replica }) => replica.stateMissing)).toEqual([true, true]);
    lose(newest!, LOST);
    world.run('SET', 'meanwhile', 'x');
    world.until('all are whole', () => areWhole(world));
    for (const key of KEYS) expect(world.run('GET', key)).toBe(`value of ${key}`);
    world.agree();
  },
);

test.each([PRIMARY, RAFT])(
  'a $replication member without a state lets one with unrecoverable slots lead, which are lost',
  (protocol) => {
    const world = filled({ seed: 'nobody', protocol });
    const away = world.member('n3');
    const others = world.members.filter((member) => member !== away);
    away.crash();
    world.run('SET', KEYS[29]!, 'newer');
    world.agree();
    stopBefore(world, (member) => member !== away);
    for (const member of world.members) member.start();
    for (const member of others) lose(member, LOST);
    world.filter = ({ from, kind, body }) => from === away.id || kind !== MESSAGE.raft || !asksForVotes(body);
    if (protocol === RAFT) world.until('it leads', () => away.replica.leading);
    else {
      // A primary without a state could make the others drop theirs, so the member does not even campaign.
      world.pass(10_000);
      expect(away.replica.leading).toBe(false);
    }
    world.filter = () => true;
    expect(away.replica.stateMissing).toBe(true);
    world.until('another one leads', () => others.some(({ replica }) => replica.leading));
    expect(world.run('GET', KEYS[29]!)).toBe('newer');
    world.until('all are whole', () => areWhole(world));
    for (const key of LOST) expect(world.run('GET', key)).toContain('damaged on every replica');
    expect(world.run('SET', KEYS[0]!, 'written again')).toBe('+OK');
    world.agree();
    for (const { life } of world.members)
      expect(life.engines.open(bucketOf(0)).damage.size).toBeGreaterThan(0);
  },
);
