/** Which arguments of a command are keys, and which slot they share. */
import { describe, expect, test } from 'vitest';
import { SPREAD } from '../../src/base/key-mapping.js';
import { computeSlot } from '../../src/base/slots.js';
import {
  computeCommandSlot,
  keyCount,
  keyIndex,
  NO_KEYS,
  resolveKeyShape,
  SEVERAL_SLOTS,
} from '../../src/commands/command-keys.js';
import { commandByName } from '../../src/commands/registry.js';

function keysOf(line: string): string[] {
  const [name = '', ...args] = line.split(' ');
  const shape = resolveKeyShape(
    commandByName(name)!,
    args.map((word) => Buffer.from(word)),
  );
  return Array.from({ length: keyCount(shape, args.length) }, (_, n) => args[keyIndex(shape, n)] ?? 'absent');
}

function slotOfLine(line: string): number {
  const [name = '', ...args] = line.split(' ');
  return computeCommandSlot(
    SPREAD,
    commandByName(name)!,
    args.map((word) => Buffer.from(word)),
  );
}

describe('the keys of a command', () => {
  test.each([
    ['get a', ['a']],
    ['set a 1 EX 5', ['a']],
    ['mget a b c', ['a', 'b', 'c']],
    ['mset a 1 b 2', ['a', 'b']],
    ['rename a b', ['a', 'b']],
    ['object encoding a', ['a']],
    ['object help', []],
    ['dbsize', []],
    ['sintercard 2 a b LIMIT 3', ['a', 'b']],
    ['sintercard x a', []],
  ])('of %s', (line, keys) => {
    expect(keysOf(line)).toEqual(keys);
  });

  test('may include an `ownKey` before the counted keys', () => {
    const shape = { firstKey: 3, lastKey: 4, keyStep: 1, ownKey: 1 };
    expect([0, 1, 2].map((n) => keyIndex(shape, n))).toEqual([0, 2, 3]);
    expect(keyCount(shape, 6)).toBe(3);
  });

  test('share a slot, lie in several, or are none', () => {
    expect(slotOfLine('mset {a}1 x {a}2 x')).toBe(computeSlot(Buffer.from('a')));
    expect(slotOfLine('mset a x b x')).toBe(SEVERAL_SLOTS);
    expect(slotOfLine('dbsize')).toBe(NO_KEYS);
    expect(slotOfLine('object help')).toBe(NO_KEYS);
  });
});
