/** The leader measures a write on the state that it will meet, and rejects it before it is logged if it holds too much. */
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { MEMORY_GUARD } from '../../../src/base/memory/guard.js';
import type { BucketSpecification } from '../../../src/cluster/map.js';
import { NodeWorld, SPREAD_BUCKET } from '../../support/nodes/nodes.js';
import { plain, type Word } from '../../support/nodes/test-machine.js';

type Words = readonly [string, ...Word[]];

const MAX_WRITE_BYTES = 1024 * 1024;
const HUGE = 'x'.repeat(400_000);
const TOO_LARGE = expect.stringContaining('the limit is 1 MiB');
const small = (count: number): string[] => Array<string>(count).fill('s');

let run: (...commands: Words[]) => Promise<unknown[]>;

beforeEach(async () => {
  const world = new NodeWorld('write sizes', 3);
  const buckets = [{ ...SPREAD_BUCKET, keys: 'together' } as BucketSpecification];
  const [node] = await world.startAll({ buckets });
  run = async (...commands) => {
    const replies = commands.map((words) => world.submit(node!, words));
    await world.until('all commands are answered', () => replies.every(({ length }) => length > 0));
    return replies.flat().map(plain);
  };
  await run(['RPUSH', 'list', ...small(100)]);
  for (let n = 0; n < 3; n++) await run(['RPUSH', 'list', HUGE]);
  await run(['RPUSH', 'list', ...small(100)]);
  vi.spyOn(MEMORY_GUARD, 'maxWriteBytes', 'get').mockReturnValue(MAX_WRITE_BYTES);
});
afterEach(() => void vi.restoreAllMocks());

test('the size check of a pop accounts for earlier pops only while they are in flight', async () => {
  expect(await run(['LPOP', 'list', 90], ['LPOP', 'list', 20])).toEqual([small(90), TOO_LARGE]);
  expect(await run(['LPOP', 'list', 20])).toEqual([TOO_LARGE]);
  expect(await run(['LPOP', 'list', 10], ['LLEN', 'list'])).toEqual([small(10), expect.any(Number)]);
});

test('a size check waits for an earlier command that fills its key, and later ones keep their order', async () => {
  const replies = await run(['RENAME', 'list', 'new'], ['COPY', 'new', 'copy'], ['RPUSH', 'copy', 'a']);
  expect(replies).toEqual(['+OK', TOO_LARGE, 1]);
});

test('a slow command is size-checked after its busy notice, and keeps its queue position', async () => {
  await run(['RPUSH', 'list', ...small(10_000)], ['RPUSH', 'long', ...small(10_000)]);
  const replies = await run(['COPY', 'list', 'a'], ['COPY', 'long', 'b'], ['RPUSH', 'b', 'last']);
  expect(replies).toEqual([TOO_LARGE, 1, 10_001]);
});

test('arguments count toward the size limit except for long strings, and later requests proceed', async () => {
  const replies = await run(['RPUSH', 'list', HUGE, HUGE, HUGE], ['SET', 'list', HUGE.repeat(3)]);
  expect(replies).toEqual([TOO_LARGE, '+OK']);
});
