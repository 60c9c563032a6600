/** Reading keys for an export, from a node that lacks the memory for many large dumps at once. */
import { expect, test, vi } from 'vitest';
import { Connection } from '../../src/cli/redis/connection.js';
import { KeyReader } from '../../src/cli/redis/key-reader.js';
import { RespError } from '../../src/client/transport/resp-reader.js';

const FITTING_DUMPS = 3;

test('a pipeline that the node rejects in part is divided, and each key is read once', async () => {
  const policy = { signal: new AbortController().signal, timeoutMs: 1000, mayRetry: () => false };
  const connection = new Connection({ seeds: [], isQuoin: true }, policy);
  vi.spyOn(connection, 'send').mockImplementation(async (_database, commands) =>
    commands.map(([name, key], position) => {
      if (name !== 'DUMP') return -1;
      return position < 2 * FITTING_DUMPS ? Buffer.from(key!) : new RespError('OVERLOADED too little memory');
    }),
  );
  const keys = Array.from({ length: 20 }, (_, number) => Buffer.from(`k${number}`));
  const dumps: unknown[] = [];
  for await (const { dump } of new KeyReader(connection).read('default', keys)) dumps.push(dump);
  expect(dumps).toEqual(keys);
});
