/** The node's side of an embedded node, run in this thread on a real directory. */
import { expect, test, vi } from 'vitest';
import { defaultConfiguration } from '../../src/config/index.js';
import { NodeRunner } from '../../src/embed/node-runner.js';
import { CallWriter, type CommandName, JOIN_LOCK_QUEUE, readResponses } from '../../src/embed/packet.js';
import type { FromWorker } from '../../src/embed/protocol.js';
import { createTestDirectory } from '../support/test-directory.js';

const HANG_MS = 300_000;

test('a node answers calls that precede its start or its stop, and ends a wait that is cancelled', async () => {
  const defaults = defaultConfiguration();
  const configuration = { ...defaults, node: { ...defaults.node, dataDir: createTestDirectory() } };
  const messages: FromWorker['kind'][] = [];
  const outcomes = new Map<number, unknown>();
  const runner = new NodeRunner({ configuration, logLevel: 'silent', opensPorts: false }, (message) => {
    messages.push(message.kind);
    const record = (id: number, outcome: unknown) => outcomes.set(id, outcome);
    if (message.kind === 'answers') readResponses(message.packet, { value: record, error: record });
  });
  const call = (id: number, command: CommandName, ...args: string[]): void => {
    const writer = new CallWriter();
    writer.add({ id, bucket: 'default', command, args: args.map((text) => Buffer.from(text)) });
    runner.receive({ kind: 'calls', packet: writer.take() });
  };
  call(1, 'quoin.get', 'key');
  const running = runner.run();
  try {
    await vi.waitUntil(() => messages.includes('ready') && outcomes.has(1), HANG_MS);
    for (const id of [2, 3]) call(id, JOIN_LOCK_QUEUE, 'gate', '0', '3600000', '3600000');
    runner.receive({ kind: 'cancel', id: 3 });
    await vi.waitUntil(() => outcomes.has(2) && outcomes.has(3), HANG_MS);
    const token = expect.any(Number);
    expect([outcomes.get(2), outcomes.get(3)]).toEqual([
      [token, 1],
      [token, 0],
    ]);
    call(4, 'incrby', 'key', '1');
  } finally {
    runner.receive({ kind: 'stop' });
    await running;
  }
  expect([outcomes.has(4), messages.at(-1)]).toEqual([true, 'stopped']);
});
