/** A command that fills a new collection does not search the disk for its elements. */
import { expect, onTestFinished, test } from 'vitest';
import { toElementsBucketId } from '../../src/base/key-mapping.js';
import { hosted, spyOnSearches } from '../engine/support/hosted-engine.js';
import { plain, TestMachine, type Word } from '../support/nodes/test-machine.js';

const COUNT = 500;
/** The first hundred members come twice, the second time with other scores and values. */
const MEMBERS = Array.from({ length: COUNT + 100 }, (_, index) => `member ${index % COUNT}`);
const SCORED = MEMBERS.flatMap((member, index) => [(index * 7) % 83, member]);
const FIELDS = MEMBERS.flatMap((member, index) => [member, index]);

/** Returns a store whose elements are on a disk, and one in memory. Both have a collection of each type. */
async function createStores() {
  const { stores, searched } = spyOnSearches();
  const id = toElementsBucketId(0);
  const harness = hosted({ id, name: 'elements', engine: 'lmdb' }, stores);
  onTestFinished(() => harness.close());
  const [onDisk, inMemory] = [new TestMachine(), new TestMachine()];
  onDisk.engines.engines.set(id, harness.engine());
  const run = (name: string, ...args: Word[]) => {
    const reply = onDisk.run(name, ...args);
    expect(plain(reply)).toEqual(plain(inMemory.run(name, ...args)));
    return reply;
  };
  run('zadd', 'zset', ...SCORED);
  run('hset', 'hash', ...FIELDS);
  run('sadd', 'set', ...MEMBERS);
  const checkpoint = async (): Promise<void> => {
    harness.beginCheckpoint();
    await harness.endCheckpoint();
  };
  await checkpoint();
  const countSearches = (): number => searched.splice(0).length;
  return { run, checkpoint, countSearches, onDisk, inMemory };
}

test.each<[string, Word[], string]>([
  ['zadd', SCORED, 'zcard'],
  ['zadd', ['GT', 'CH', ...SCORED], 'zcard'],
  ['hset', FIELDS, 'hlen'],
  ['sadd', MEMBERS, 'scard'],
])('%s counts repeated members once, and finds them again later (%#)', async (name, args, size) => {
  const { run, checkpoint, countSearches, onDisk, inMemory } = await createStores();
  countSearches();
  run(name, 'new', ...args);
  expect(countSearches()).toBe(0);
  await checkpoint();
  run(name, 'new', ...args);
  expect(run(size, 'new')).toBe(COUNT);
  run('dump', 'new');
  expect(onDisk.digests()).toEqual(inMemory.digests());
});

test.each(['zset', 'hash', 'set'])('RESTORE and COPY of a %s search for no new element', async (key) => {
  const { run, countSearches, onDisk, inMemory } = await createStores();
  const dump = inMemory.run('dump', key) as Buffer;
  countSearches();
  run('restore', 'restored', 0, dump);
  run('copy', 'restored', 'copied');
  expect(countSearches()).toBe(0);
  expect(run('dump', 'copied')).toEqual(dump);
  expect(onDisk.digests()).toEqual(inMemory.digests());
});
