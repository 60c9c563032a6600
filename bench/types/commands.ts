/** Loads of commands on one collection, sent by redis-benchmark. */
import { createClient } from 'redis';
import { runProcess } from '../support/processes.js';
import { parseRedisBenchmark } from '../support/redis-benchmark.js';
import { redisCli } from '../support/redis-cli.js';
import { CLIENTS } from './figures.js';

export const VALUE = 'x'.repeat(64);
/** redis-benchmark puts a number of twelve digits in its place. */
export const RANDOM = '__rand_int__';
const FILLED_AT_ONCE = 1000;

export interface CommandLoad {
  /** They are sent side by side, and share the clients and the requests. */
  readonly commands: readonly (readonly string[])[];
  /** Random numbers are below this one. */
  readonly range: number;
}

/** Returns the requests a second. An error reply ends redis-benchmark, and so rejects. */
export async function rateOf(
  port: number,
  { commands, range }: CommandLoad,
  requests: number,
): Promise<number> {
  const [clients, each] = [CLIENTS, requests].map((count) => Math.ceil(count / commands.length));
  const options = `-p ${port} -c ${clients} -n ${each} -r ${range} --csv`.split(' ');
  const outputs = await Promise.all(
    commands.map((words) => runProcess('redis-benchmark', [...options, ...words])),
  );
  // The slowest command ends the load.
  return commands.length * Math.min(...outputs.map((output) => parseRedisBenchmark(output).ratePerSecond));
}

/** A type, with a load that changes a collection and leaves its size about as it is. */
export interface SizedType {
  readonly name: string;
  /** The command that counts the elements. */
  readonly counting: string;
  /** The commands that add an element for each number. */
  fillingOf(key: string, numbers: readonly string[]): string[][];
  loadOf(key: string, size: number): CommandLoad;
}

export const SIZED_TYPES: readonly SizedType[] = [
  {
    name: 'hash',
    counting: 'HLEN',
    fillingOf: (key, numbers) => [['HSET', key, ...numbers.flatMap((number) => [number, VALUE])]],
    loadOf: (key, size) => ({ commands: [['HSET', key, RANDOM, VALUE]], range: size }),
  },
  {
    name: 'list',
    counting: 'LLEN',
    fillingOf: (key, numbers) => [['RPUSH', key, ...numbers.map(() => VALUE)]],
    loadOf: (key, size) => ({ commands: [['LMOVE', key, key, 'LEFT', 'RIGHT']], range: size }),
  },
  {
    name: 'set',
    counting: 'SCARD',
    fillingOf: (key, numbers) => [['SADD', key, ...numbers]],
    // Half of the numbers are members, so as many are added as removed.
    loadOf: (key, size) => ({
      commands: ['SADD', 'SREM'].map((name) => [name, key, RANDOM]),
      range: 2 * size,
    }),
  },
  {
    name: 'sorted set',
    counting: 'ZCARD',
    fillingOf: (key, numbers) => [['ZADD', key, ...numbers.flatMap((number) => [number, number])]],
    loadOf: (key, size) => ({ commands: [['ZADD', key, RANDOM, RANDOM]], range: size }),
  },
  {
    name: 'stream',
    counting: 'XLEN',
    fillingOf: (key, numbers) => numbers.map(() => ['XADD', key, '*', 'f', VALUE]),
    loadOf: (key, size) => ({
      commands: [['XADD', key, 'MAXLEN', String(size), '*', 'f', VALUE]],
      range: size,
    }),
  },
];

async function addElements(port: number, type: SizedType, key: string, size: number): Promise<void> {
  const client = createClient({ url: `redis://127.0.0.1:${port}` });
  // A failed command rejects in any case.
  client.on('error', () => undefined);
  await client.connect();
  let next = 0;
  const sendRest = async (): Promise<void> => {
    while (next < size) {
      const length = Math.min(size - next, FILLED_AT_ONCE);
      const numbers = Array.from({ length }, () => String(next++).padStart(RANDOM.length, '0'));
      await Promise.all(type.fillingOf(key, numbers).map((words) => client.sendCommand(words)));
    }
  };
  try {
    await Promise.all([sendRest(), sendRest(), sendRest()]);
  } finally {
    client.destroy();
  }
}

/** Makes a collection of this size, and returns the load for it. */
export async function fill(port: number, type: SizedType, size: number): Promise<CommandLoad> {
  const key = `${type.name}:${size}`;
  await addElements(port, type, key, size);
  const count = await redisCli(port, type.counting, key);
  if (count !== String(size)) throw new Error(`${key} has ${count} elements`);
  return type.loadOf(key, size);
}
