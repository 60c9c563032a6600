/** The same scripts to a real redis-server and to the engine: every reply must be the same, and every error. */

import { readFileSync } from 'node:fs';
import { describe, expect, test } from 'vitest';
import { HIGHEST_LEVEL } from '../../src/base/levels.js';
import { effort } from '../support/effort.js';
import { bucketOf } from '../support/nodes/test-machine.js';
import { seededRandom } from '../support/seeded-random.js';
import { requireTools } from '../support/tools.js';
import { useRedisServer } from '../support/use-redis.js';
import { randomCall } from './random-calls.js';
import { randomProgram } from './random-programs.js';
import { randomStatements } from './random-statements.js';
import { ScriptWorld, shownByRedis } from './script-world.js';

requireTools('redis-server');

const redis = useRedisServer();

const timedWorld = (): ScriptWorld => new ScriptWorld(bucketOf(0), HIGHEST_LEVEL, { isExpired: () => false });

async function expectSame(programs: readonly string[], world = new ScriptWorld()): Promise<void> {
  const replies = await Promise.all(programs.map((program) => redis.client.call('EVAL', program, 0)));
  const different = programs.flatMap((program, n) => {
    const [ours, theirs] = [world.show(program), shownByRedis(replies[n]!)];
    return ours === theirs ? [] : [{ program, ours, theirs }];
  });
  expect(different).toEqual([]);
}

describe('scripts do what they do in Redis', () => {
  test('for each language feature and library function', async () => {
    const lines = readFileSync(new URL('programs.lua', import.meta.url), 'latin1').split('\n');
    const programs = lines.filter((line) => line !== '').slice(1);
    await expectSame(programs);
    await expectSame(programs, timedWorld());
  });

  test.each([
    ['expressions', randomProgram, 500],
    ['statements', randomStatements, 100],
    ['calls of the library', randomCall, 600],
  ])('for random %s', async (_, write, count) => {
    const random = seededRandom(7);
    const pick = (bound: number) => Math.floor(random() * 2 ** 32) % bound;
    await expectSame(
      Array.from({ length: effort(count, count / 2) }, () => write(pick)),
      timedWorld(),
    );
  });
});
