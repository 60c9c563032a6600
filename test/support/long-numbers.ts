/** A program that gives numbers of ten million characters to commands and scripts, and prints the start of each reply. */
import type { Reply } from '../../src/keyspace/reply.js';
import { ScriptWorld } from '../lua/script-world.js';

const DIGITS = '1'.repeat(10_000_000);
const SPACES = ' '.repeat(10_000_000);
const NUMBERS = [DIGITS, `.${DIGITS}`, `1e${DIGITS}`, `0x1p${DIGITS}`, `${SPACES}1`];
const CALLS = ['tonumber(ARGV[1])', 'tonumber(ARGV[1], 8)'];

function print(reply: Reply): void {
  process.stdout.write(`${JSON.stringify(reply).slice(0, 100)}\n`);
}

for (const number of NUMBERS) {
  const world = new ScriptWorld();
  const { store } = world;
  print(store.run('SCAN', number));
  print(store.run('ZADD', 'z', number, 'm'));
  print(store.run('ZCOUNT', 'z', number, 1));
  store.run('RPUSH', 'l', number);
  print(store.run('SORT', 'l', 'LIMIT', 0, 0));
  for (const call of CALLS) print(world.run(`return type(${call})`, [], [number]));
}
print(new ScriptWorld().run(`#!lua${SPACES}\nreturn 1`));
