/** Slots with damage on every replica. */
import { beforeEach, describe, expect, test } from 'vitest';
import { changeLimits } from '../../../../sim/limits.js';
import { decode } from '../../../../src/base/encoding/codec.js';
import { computeKeyHash, computeSlot } from '../../../../src/base/slots.js';
import type { Engine } from '../../../../src/engine/types.js';
import { MESSAGE } from '../../../../src/peers/frame.js';
import { SLOT_REQUEST } from '../../../../src/replication/log/transfer/slot-transfer-codec.js';
import { describeNode } from '../../../support/fakes/fake-node.js';
import { type Member, ReplicaWorld } from '../../../support/nodes/replica-world.js';
import { bucketOf, bytes } from '../../../support/nodes/test-machine.js';

const KEYS = Array.from({ length: 40 }, (_, i) => `{slot}${i}`);
const SLOT = computeSlot(bytes('slot'));

beforeEach(() => changeLimits({ retainedLogEntries: 0, maxFrameBytes: 256 }));

function filled(seed: string): ReplicaWorld {
  const world = new ReplicaWorld({ seed });
  for (const key of KEYS) world.run('SET', key, `value of ${key}`);
  world.agree();
  return world;
}

const engineOf = ({ life }: Member): Engine => life.engines.open(bucketOf(0));

/** These keys cannot be read any more, and their names are unknown. */
function loseKeys(member: Member, keys: readonly string[]): void {
  const engine = engineOf(member);
  for (const key of keys) {
    const token = computeKeyHash(bytes(key));
    engine.remove(token, bytes(key));
    engine.damage.addRange(token, token + 1);
  }
}

const lack = ({ replica }: Member): boolean => replica.machine.missingSlots.has(SLOT);

describe('a slot with damage on every replica', () => {
  test('is merged chunk by chunk, and only keys that no replica can read are lost', () => {
    const world = filled('parts');
    for (const [position, member] of world.members.entries())
      loseKeys(member, [...KEYS.filter((_key, i) => i % 4 === position), KEYS[3]!]);
    let largestBytes = 0;
    let parts = 0;
    world.seen = ({ kind, body }) => {
      if (kind !== MESSAGE.slotChunk) return;
      parts++;
      largestBytes = Math.max(largestBytes, body.length);
    };
    world.until('they have noticed', () => world.members.every(lack));
    world.until('the slot is whole', () => !world.members.some(lack));
    expect(parts).toBeGreaterThan(20);
    expect(largestBytes).toBeLessThan(1000);
    for (const key of KEYS)
      expect(world.run('GET', key)).toEqual(
        key === KEYS[3] ? expect.stringContaining('damaged on every replica') : `value of ${key}`,
      );
    world.agree();
  });

  test('keeps all other keys when a command needs one that no replica can read', () => {
    const world = filled('needed');
    const key = bytes(KEYS[0]!);
    const token = computeKeyHash(key);
    // The command comes before any repair.
    world.filter = ({ kind }) => kind !== MESSAGE.recordsRequest;
    for (const member of world.members) {
      engineOf(member).remove(token, key);
      engineOf(member).damage.add(token, key, 1);
    }
    const request = world.request(['APPEND', KEYS[0]!, 'x']);
    world.leader().replica.enqueue(request);
    world.until('all have noticed', () => world.members.every(lack));
    world.filter = () => true;
    world.until('the slot is whole', () => !world.members.some(lack));
    expect(world.run('GET', KEYS[0]!)).toContain('damaged on every replica');
    for (const other of KEYS.slice(1)) expect(world.run('GET', other)).toBe(`value of ${other}`);
    world.agree();
  });

  test('applies exactly once the commands that were in flight when the damage was found', () => {
    const world = filled('on their way');
    for (const member of world.members) member.buckets.set(1, bucketOf(1));
    world.until('all have the other bucket', () =>
      world.members.every(({ replica }) => replica.machine.buckets.has(1)),
    );
    world.run('SET', '{slot}count', 5);
    const leader = world.leader();
    world.filter = ({ kind }) => kind !== MESSAGE.raft && kind !== MESSAGE.slotChunk;
    const requests = [
      world.request(['INCR', '{slot}count']),
      world.request(['FLUSHDB'], { bucketId: 1 }),
      world.request(['INCR', '{slot}count']),
    ];
    for (const request of requests) leader.replica.enqueue(request);
    world.pass(1);
    for (const [position, member] of world.members.entries()) loseKeys(member, [KEYS[position]!]);
    world.until('all have noticed', () => world.members.every(lack));
    expect(requests.some(({ outcome }) => outcome !== undefined)).toBe(false);
    const lastIndex = leader.replica.groupLog.lastIndex();
    world.filter = ({ kind }) => kind !== MESSAGE.slotChunk;
    world.until('the commands have been skipped', () =>
      world.members.every(({ replica }) => replica.appliedIndex >= lastIndex),
    );
    world.filter = () => true;
    world.until('the slot is whole', () => !world.members.some(lack));
    expect(world.run('GET', '{slot}count')).toBe('7');
    for (const key of KEYS) expect(world.run('GET', key)).toBe(`value of ${key}`);
    world.agree();
  });

  test('is completed when the last member that has to send its records is given up', () => {
    const world = filled('given up');
    const silent = world.members.find((member) => member !== world.leader())!;
    world.filter = ({ to, kind, body }) =>
      to !== silent.id || kind !== MESSAGE.slotRequest || !decode(SLOT_REQUEST, body).wantsSalvage;
    for (const [position, member] of world.members.entries()) loseKeys(member, [KEYS[position]!]);
    world.until('all have noticed', () => world.members.every(lack));
    world.pass(4000);
    silent.crash();
    world.pass(500);
    expect(world.running.every(lack)).toBe(true);
    world.memberIds.follow({
      nodes: world.members.map(({ id }) => ({ ...describeNode(id), forgot: id === silent.id })),
    });
    world.until('the slot is whole', () => !world.running.some(lack));
    for (const key of KEYS) expect(world.run('GET', key)).toBe(`value of ${key}`);
  });
});
