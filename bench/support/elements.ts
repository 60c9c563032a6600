/** Writes many keys, or many elements of one collection, with as few commands as the type allows. */
import { RespClient } from '../../src/client/transport/resp-client.js';

export const VALUE = 'x'.repeat(64);
const NUMBER_DIGITS = 12;
const BATCH_ELEMENTS = 1000;
const BATCHES_IN_FLIGHT = 3;
const REPLY_TIMEOUT_MS = 120_000;

/** Formats a number as redis-benchmark does, so that its requests find these keys and elements. */
export const formatNumber = (number: number): string => String(number).padStart(NUMBER_DIGITS, '0');

interface Filling {
  /** Returns the commands that add an element for each number. */
  add(key: string, numbers: readonly string[]): string[][];
  /** Returns the command that counts the elements. */
  count(key: string): string[];
}

/** For strings, `key` is the prefix of the keys. */
const FILLINGS = {
  string: {
    add: (key, numbers) => [['MSET', ...numbers.flatMap((number) => [`${key}:${number}`, VALUE])]],
    count: () => ['DBSIZE'],
  },
  hash: {
    add: (key, numbers) => [['HSET', key, ...numbers.flatMap((number) => [number, VALUE])]],
    count: (key) => ['HLEN', key],
  },
  list: {
    add: (key, numbers) => [['RPUSH', key, ...numbers.map(() => VALUE)]],
    count: (key) => ['LLEN', key],
  },
  set: {
    add: (key, numbers) => [['SADD', key, ...numbers]],
    count: (key) => ['SCARD', key],
  },
  'sorted set': {
    add: (key, numbers) => [['ZADD', key, ...numbers.flatMap((number) => [number, number])]],
    count: (key) => ['ZCARD', key],
  },
  stream: {
    add: (key, numbers) => numbers.map(() => ['XADD', key, '*', 'f', VALUE]),
    count: (key) => ['XLEN', key],
  },
} satisfies Record<string, Filling>;

export type DataType = keyof typeof FILLINGS;
export const DATA_TYPES = Object.keys(FILLINGS) as DataType[];

/** Adds elements until there are at least `size`. Strings must be the first keys of their database. */
export async function fillTo(port: number, type: DataType, key: string, size: number): Promise<void> {
  const filling: Filling = FILLINGS[type];
  const client = await RespClient.connect({ host: '127.0.0.1', port, timeoutMs: REPLY_TIMEOUT_MS });
  const count = async (): Promise<number> => Number(await client.command(...filling.count(key)));
  try {
    let next = await count();
    const sendRest = async (): Promise<void> => {
      while (next < size) {
        const length = Math.min(size - next, BATCH_ELEMENTS);
        const numbers = Array.from({ length }, () => formatNumber(next++));
        await Promise.all(filling.add(key, numbers).map((args) => client.command(...args)));
      }
    };
    await Promise.all(Array.from({ length: BATCHES_IN_FLIGHT }, sendRest));
    const found = await count();
    if (found !== next) throw new Error(`${key} has ${found} elements instead of ${next}`);
  } finally {
    client.close();
  }
}

/** Sends the commands that `build` returns for each number below `count`, in pipelines of `batchSize` numbers. */
export async function sendInBatches(
  port: number,
  { count, batchSize }: { readonly count: number; readonly batchSize: number },
  build: (number: number) => readonly (readonly (string | Buffer)[])[],
): Promise<void> {
  const client = await RespClient.connect({ host: '127.0.0.1', port, timeoutMs: REPLY_TIMEOUT_MS });
  let next = 0;
  const sendRest = async (): Promise<void> => {
    while (next < count) {
      const commands = Array.from({ length: Math.min(count - next, batchSize) }, () => build(next++)).flat();
      await Promise.all(commands.map((args) => client.command(...args)));
    }
  };
  await Promise.all(Array.from({ length: BATCHES_IN_FLIGHT }, sendRest)).finally(() => client.close());
}
