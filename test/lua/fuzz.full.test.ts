/**
 * Generated scripts that cannot be compared with Redis. Each must end with a reply, and a counted run must give the same reply
 * every time.
 */

import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { HIGHEST_LEVEL } from '../../src/base/levels.js';
import { effort } from '../support/effort.js';
import { bucketOf } from '../support/nodes/test-machine.js';
import { seededRandom } from '../support/seeded-random.js';
import { randomCall } from './random-calls.js';
import { ScriptWorld } from './script-world.js';

type Pick = (bound: number) => number;

/** Programs that use neither the store nor chance give the same reply in any order. */
const PROGRAMS = readFileSync(new URL('programs.lua', import.meta.url), 'latin1')
  .split('\n')
  .filter((line) => !/random|redis\.p?call/.test(line));
const TOKENS = [
  ...'()[]{}#!\\"\'\0\n\xff.,;:=',
  '...',
  '--[[',
  '[=[',
  ' end ',
  ' break ',
  ' return ',
  '0x',
  '1e',
  '\\300',
  '::',
];

/** Inserts a token into a program, removes a part of it, or joins it to another. */
function damageProgram(pick: Pick): string {
  const program = PROGRAMS[pick(PROGRAMS.length)]!;
  const at = pick(program.length + 1);
  const insertions = [TOKENS[pick(TOKENS.length)]!, '', PROGRAMS[pick(PROGRAMS.length)]!];
  return program.slice(0, at) + insertions[pick(3)]! + program.slice(at + pick(3));
}

test.each([
  ['calls with extreme arguments', (pick: Pick) => randomCall(pick, true)],
  ['damaged programs', damageProgram],
  [
    'damaged programs in loadstring',
    (pick: Pick) => `return {loadstring([=====[${damageProgram(pick)} ]=====])}`,
  ],
])('%s end with a reply', (_, write) => {
  const random = seededRandom(3);
  const pick: Pick = (bound) => Math.floor(random() * bound);
  const scripts = Array.from({ length: effort(200, 50) }, () => write(pick));
  const counted = new ScriptWorld(bucketOf(0), 1);
  const runCounted = (script: string): string => counted.show(script);
  expect([...scripts].reverse().map(runCounted).reverse()).toEqual(scripts.map(runCounted));
  let checks = 0;
  const world = new ScriptWorld(bucketOf(0), HIGHEST_LEVEL, { isExpired: () => ++checks > 50 });
  const crashing = scripts.filter((script) => {
    checks = 0;
    return /runtime has failed|(Type|Range|Syntax)Error/.test(world.show(script));
  });
  expect(crashing).toEqual([]);
});
