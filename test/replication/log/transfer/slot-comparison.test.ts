import { describe, expect, test } from 'vitest';
import { computeKeyHash, computeSlot } from '../../../../src/base/slots.js';
import { SlotMajorityChecker } from '../../../../src/replication/log/transfer/slot-majority-checker.js';
import { type Member, ReplicaWorld } from '../../../support/nodes/replica-world.js';
import { bucketOf, bytes, recordsOf } from '../../../support/nodes/test-machine.js';

const KEYS = Array.from({ length: 10 }, (_, i) => `key-${i}`);
const WRONG = 'key-3';
const SLOT = computeSlot(bytes(WRONG));

function filled(seed: string, members: number): ReplicaWorld {
  const world = new ReplicaWorld({ seed, members, compareIntervalMs: 2000 });
  for (const key of KEYS) world.run('SET', key, `value of ${key}`);
  world.agree();
  return world;
}

/** Writes a value without informing any other part. */
function spoil({ life }: Member, key: string, value = 'wrong'): void {
  life.engines.open(bucketOf(0)).put(computeKeyHash(bytes(key)), bytes(key), bytes(value), 1, 0);
}

describe('members that compare their slots', () => {
  test('repair a slot that differs from the majority, on the leader and on a follower', () => {
    for (const isLeader of [true, false]) {
      const world = filled(`majority-${isLeader}`, 3);
      const wrong = world.members.find((member) => (member === world.leader()) === isLeader)!;
      spoil(wrong, WRONG);
      world.until('it is whole again', () => wrong.replica.slots.fetcher.repairedSlots === 1);
      world.agree();
      expect(world.findings).toEqual([`wrong: ${SLOT}`]);
      expect(wrong.replica.slots.comparison.wrongSlots).toBe(1);
      for (const key of KEYS) expect(world.run('GET', key)).toBe(`value of ${key}`);
    }
  });

  test.each(['leader', 'follower'])('remove resurrected elements on a %s, also after a recount', (role) => {
    const world = filled(`elements on a ${role}`, 3);
    const members = Array.from({ length: 200 }, (_, member) => member);
    world.run('SADD', 'set', ...members);
    world.agree();
    const { replica } = world.members.find((member) => (member === world.leader()) === (role === 'leader'))!;
    const readRecords = () => recordsOf(replica.machine, computeSlot(bytes('set')));
    const elements = readRecords().filter(({ bucketId }) => bucketId !== 0);
    world.run('SREM', 'set', ...members.slice(100));
    world.agree();
    const sound = readRecords();
    for (const { bucketId, key, value, version } of elements)
      replica.machine.transfers.installRecord(bucketId, key, value, version, 0);
    expect(readRecords()).toHaveLength(201);
    world.run('QUOIN.RECOUNT', 'set');
    world.until('it is whole again', () => replica.slots.fetcher.repairedSlots === 1);
    world.agree();
    expect(readRecords()).toEqual(sound);
    expect([world.run('SCARD', 'set'), world.run('SISMEMBER', 'set', 150)]).toEqual([100, 0]);
  });

  test('do not repair from another divergent member', () => {
    const world = filled('two wrong', 5);
    const [one, other] = world.members.filter((member) => member !== world.leader()) as [Member, Member];
    spoil(one, WRONG, 'one');
    spoil(other, WRONG, 'other');
    world.until('both are whole again', () =>
      [one, other].every(({ replica }) => replica.slots.fetcher.repairedSlots === 1),
    );
    world.agree();
    expect(world.run('GET', WRONG)).toBe(`value of ${WRONG}`);
  });

  test('repair nothing without a majority, and report the differing keys', () => {
    const world = filled('no majority', 2);
    const wrong = world.members.find((member) => member !== world.leader())!;
    spoil(wrong, WRONG);
    spoil(wrong, `{${WRONG}}more`);
    world.until('the keys are named', () => new Set(world.findings).size === 3);
    expect([...new Set(world.findings)].sort()).toEqual([
      `${WRONG}: true true`,
      `undecided: ${SLOT}`,
      `{${WRONG}}more: false true`,
    ]);
    expect(world.running.every(({ replica }) => replica.machine.missingSlots.size === 0)).toBe(true);
  });
});

test('a majority of slot fingerprints is counted over all voters, including silent ones', () => {
  const reports = new Map([
    ['n1', new Map([[7, 2 ** 33]])],
    ['n2', new Map([[7, 2 ** 34]])],
    ['n3', new Map([[7, 2 ** 34]])],
  ]);
  expect(new SlotMajorityChecker('n1').check(['n1', 'n2', 'n3'], reports)).toEqual({
    wrong: new Map([[7, ['n2', 'n3']]]),
    undecided: [],
  });
  expect(new SlotMajorityChecker('n1').check(['n1', 'n2', 'n3', 'n4', undefined], reports)).toEqual({
    wrong: new Map(),
    undecided: [7],
  });
  expect(new SlotMajorityChecker('n2').check(['n1', 'n2', 'n3'], reports).wrong.size).toBe(0);
});
