import { expect, test } from 'vitest';
import { registeredCommand } from '../../src/commands/registry.js';
import { BatchBuilder } from '../../src/store/machine/batch.js';
import { valueWrittenBy } from '../../src/store/machine/written-record.js';

const words = (text: string): Buffer[] => text.split(' ').map((word) => Buffer.from(word));

test('a log entry tells what its command has written, where that depends on nothing else', () => {
  const commands = [
    ['set', 'k v', 'v'],
    ['mset', 'a b k v', 'v'],
    ['quoin.put', 'k v 0 any', 'v'],
    // This value would expire.
    ['set', 'k v EX 9', undefined],
    ['set', 'k v NX', undefined],
    ['append', 'k v', undefined],
    ['set', 'other v', undefined],
    ['del', 'k', undefined],
  ] as const;
  const builder = new BatchBuilder();
  for (const [name, args] of commands) builder.addControl(4, registeredCommand(name), words(args));
  const entry = builder.take(1000);
  const key = Buffer.from('k');
  for (const [position, [, , value]] of commands.entries())
    expect(valueWrittenBy(entry, position, 4, key)?.toString()).toBe(value);
  expect(valueWrittenBy(entry, commands.length, 4, key)).toBeUndefined();
  expect(valueWrittenBy(entry, 0, 5, key)).toBeUndefined();
  expect(valueWrittenBy(Buffer.from('no batch'), 0, 4, key)).toBeUndefined();
});
