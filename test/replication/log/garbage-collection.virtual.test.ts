/** When a leader removes dead data: as soon as a write needs its memory, and not while clients wait for a replay. */
import { expect, test, vi } from 'vitest';
import { ReplicaWorld } from '../../support/nodes/replica-world.js';
import { bucketOf } from '../../support/nodes/test-machine.js';

const MAX_MEMORY_BYTES = 1024 * 1024;
const FIELDS = Array.from({ length: 100 }, (_, field) => [`field ${field}`, 'v'.repeat(2000)]).flat();

test.each(['noeviction', 'lru'] as const)(
  'writes trigger garbage collection to stay within the memory limit: %s',
  (eviction) => {
    const world = new ReplicaWorld({ seed: eviction });
    const retention = { maxIdleMs: 0, maxMemoryBytes: MAX_MEMORY_BYTES, eviction };
    for (const member of world.members) member.buckets.set(0, { ...bucketOf(0), retention });
    const { machine } = world.leader().replica;
    world.until('the bound is known', () => machine.retention.enforcers.has(0));
    // The background search would hide whether the writes do it.
    machine.retention.findExpired = () => false;
    const keeper = machine.retention.enforcers.get(0)!;
    let mostBytes = 0;
    for (let round = 0; round < 20; round++) {
      expect(world.run('HSET', `hash ${round}`, ...FIELDS)).toBe(100);
      if (eviction === 'noeviction') world.run('DEL', `hash ${round}`);
      mostBytes = Math.max(mostBytes, keeper.usedBytes() + keeper.elements!.garbage.sizeBytes);
    }
    // An evicted hash becomes garbage in the same entry as the write that needs its memory.
    expect(mostBytes).toBeLessThan(MAX_MEMORY_BYTES * (eviction === 'lru' ? 1.3 : 1.05));
    world.agree();
  },
);

test('a new leader applies the entries of its predecessor before it searches for expired keys', () => {
  const world = new ReplicaWorld();
  const former = world.leader();
  const others = world.members.filter((member) => member !== former);
  expect(world.run('SET', 'session', 1, 'PX', 60_000)).toBe('+OK');
  world.agree();
  for (const member of others) member.mayApply = false;
  expect(world.run('SET', 'key', 1)).toBe('+OK');
  former.crash();
  const searches = others.map(({ replica }) => vi.spyOn(replica.machine.retention, 'findExpired'));
  const hasSearched = (): boolean => searches.some(({ mock }) => mock.calls.length > 0);
  world.until('another member leads', () => others.some(({ replica }) => replica.leading));
  world.pass(1000);
  expect(hasSearched()).toBe(false);
  for (const member of others) member.mayApply = true;
  world.until('the leader searches', hasSearched);
});
