/** Replies that the test suites of Redis clients read. */
import { expect, test } from 'vitest';
import { openServer } from './test-server.js';

test('XINFO CONSUMERS tells when a consumer last got an entry', async () => {
  const { node, connect } = await openServer();
  let nowMs = Date.now();
  node.store.nowMs = () => nowMs;
  const client = await connect();
  const expectAfter = async (command: string, idle: number, inactive: number): Promise<void> => {
    await client.command(...command.split(' '));
    nowMs += 10;
    expect(await client.command('XINFO', 'CONSUMERS', 's', 'g')).toEqual([
      ['name', 'ada', 'pending', expect.any(Number), 'idle', idle, 'inactive', inactive],
    ]);
  };
  await client.command('XADD', 's', '1-1', 'a', 'b');
  await client.command('XGROUP', 'CREATE', 's', 'g', '0');
  await expectAfter('XGROUP CREATECONSUMER s g ada', 10, -1);
  await expectAfter('XREADGROUP GROUP g ada STREAMS s >', 10, 10);
  await expectAfter('XREADGROUP GROUP g ada STREAMS s 0', 10, 20);
  await expectAfter('XCLAIM s g ada 0 1-1', 10, 10);
});

test('COMMAND GETKEYS finds the key of a subcommand', async () => {
  const client = await (await openServer()).connect();
  expect(await client.command('COMMAND', 'GETKEYS', 'MEMORY', 'USAGE', 'k', 'SAMPLES', '5')).toEqual(['k']);
});
