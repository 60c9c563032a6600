/** Writing the records of a backup into a cluster. */
import { expect, test } from 'vitest';
import { RecordWriter } from '../../../src/cli/backup/record-writer.js';
import { Commands } from '../../../src/cli/clients/resp-commands.js';
import type { CommandArgv } from '../../../src/client/transport/resp-transport.js';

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

test('a record that cannot be written makes the writer fail', async () => {
  const store = new Store();
  store.writeIdempotent = () => Promise.reject(new Error('no space'));
  const writer = new RecordWriter(store);
  await writer.write('default', [['SET', 'a', 'value']]);
  await expect(writer.finish()).rejects.toThrow('no space');
  store.close();
});
