/** Writing the records of a backup into a cluster. */
import { expect, test } from 'vitest';
import { QuoinError } from '../../../src/base/errors.js';
import { RecordWriter } from '../../../src/cli/backup/record-writer.js';
import { Commands } from '../../../src/cli/clients/resp-commands.js';
import type { CommandArgv } from '../../../src/client/transport/resp-client.js';

const NOWHERE = { host: '127.0.0.1', port: 1, username: '', password: '' };

/** A fake store that applies writes after a short delay. */
class Store extends Commands {
  readonly values = new Map<string, string>();
  most = 0;
  #inFlight = 0;

  constructor() {
    super({ seeds: [NOWHERE], clusterId: undefined, timeoutMs: 1000 });
  }

  override in(): this {
    return this;
  }

  override async writeIdempotent(commands: readonly CommandArgv[]): Promise<void> {
    this.most = Math.max(this.most, ++this.#inFlight);
    // Later writes finish sooner.
    for (let turns = this.#inFlight % 7; turns < 7; turns++)
      await new Promise((resolve) => setImmediate(resolve));
    for (const [, key, value] of commands) this.values.set(String(key), String(value));
    this.#inFlight--;
  }
}

test('many writes are in flight at a time, and those behind `finish` come later', async () => {
  const store = new Store();
  const writer = new RecordWriter(store);
  for (const value of ['first', 'second']) {
    for (let number = 0; number < 10_000; number++)
      await writer.write('default', [['SET', `key:${number}`, value]]);
    await writer.finish();
  }
  expect(store.values.size).toBe(10_000);
  expect(new Set(store.values.values())).toEqual(new Set(['second']));
  expect(store.most).toBeGreaterThan(10);
  store.close();
});

/** Writes keys into a cluster that needs `getCostMs` for each, and fails the calls that take longer than 15 s. */
async function writeTimed(getCostMs: (writtenKeys: number) => number) {
  const timeoutMs = 15_000;
  const keys = new Set<unknown>();
  let [nowMs, timeouts] = [0, 0];
  const startTimes = new Set<number>();
  const writeIdempotent = async (commands: readonly CommandArgv[]): Promise<void> => {
    const startedMs = nowMs;
    startTimes.add(startedMs);
    await Promise.resolve();
    nowMs += commands.length * getCostMs(keys.size);
    if (nowMs - startedMs > timeoutMs) {
      timeouts++;
      throw new QuoinError('OUTCOME_UNKNOWN', 'no answer in time');
    }
    for (const [, key] of commands) keys.add(key);
  };
  const bucket = { writeIdempotent, write: () => Promise.resolve(null) };
  const writer = new RecordWriter({ in: () => bucket }, { timeoutMs, monotonicMs: () => nowMs });
  for (let number = 0; number < 20_000; number++) await writer.write('default', [['SET', `${number}`, 'v']]);
  await writer.finish();
  return { keys: keys.size, timeouts, batches: startTimes.size };
}

test('a slow cluster gets batches that it can write in time, and a fast one soon gets the largest', async () => {
  expect(await writeTimed(() => 50)).toMatchObject({ keys: 20_000, timeouts: 0 });
  expect((await writeTimed(() => 0.01)).batches).toBeLessThan(10);
});

test('a batch that times out is repeated in smaller parts, until even the smallest fails', async () => {
  expect((await writeTimed((written) => (written < 10_000 ? 0.01 : 500))).keys).toBe(20_000);
  await expect(writeTimed(() => 20_000)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' });
});

test('a record that cannot be written makes the writer fail', async () => {
  const store = new Store();
  store.writeIdempotent = () => Promise.reject(new Error('no space'));
  const writer = new RecordWriter(store);
  await writer.write('default', [['SET', 'a', 'value']]);
  await expect(writer.finish()).rejects.toThrow('no space');
  store.close();
});

test('a bucket that evicts gets a small part of its memory at a time, and other buckets get full batches', async () => {
  const pipelines: Record<string, number[]> = { cache: [], other: [] };
  const commands = {
    in: (bucket: string) => ({
      write: () => Promise.resolve(null),
      writeIdempotent: (sent: readonly CommandArgv[]) =>
        Promise.resolve(void pipelines[bucket]!.push(sent.length)),
    }),
  };
  const findEvictionLimit = (bucket: string) => (bucket === 'cache' ? 256 * 1024 : undefined);
  const writer = new RecordWriter(commands, undefined, { findEvictionLimit });
  for (const bucket of ['cache', 'other'])
    for (let index = 0; index < 200; index++)
      await writer.write(bucket, [['SET', `${index}`, 'x'.repeat(1000)]]);
  await writer.finish();
  expect([Math.max(...pipelines.cache!), pipelines.other]).toEqual([8, [200]]);
});
