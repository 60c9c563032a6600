import { expect, test } from 'vitest';
import { findRight } from '../../src/access/commands.js';
import { Rights } from '../../src/access/rights.js';
import { OPEN_USER } from '../../src/access/user.js';
import { ONE_KEY } from '../../src/commands/shapes.js';

function mayWatch(prefix: string, ...keys: readonly string[]): boolean {
  const rights = new Rights({ ...OPEN_USER, keys });
  const request = { right: findRight('get')!, shape: ONE_KEY, args: [], prefix: Buffer.from(prefix) };
  return rights.denial(request) === undefined;
}

test('a user may watch a prefix when one pattern allows to read all keys that begin with it', () => {
  expect(mayWatch('', '~*')).toBe(true);
  expect(mayWatch('user:', '~user:*')).toBe(true);
  expect(mayWatch('user:7:', '~other', '%R~user:*')).toBe(true);
  expect(mayWatch('user:7', '~user:?*')).toBe(true);
  expect(mayWatch('shop:ada:', '~*:ada:*')).toBe(true);
  expect(mayWatch('shop:', '~*:ada:*')).toBe(false);
  expect(mayWatch('shop:ada', '~*:ada')).toBe(false);
  expect(mayWatch('', '~user:*')).toBe(false);
  expect(mayWatch('user', '~user:*')).toBe(false);
  expect(mayWatch('user:', '~user:*:name')).toBe(false);
  expect(mayWatch('user:', '%W~user:*')).toBe(false);
  expect(mayWatch('user:7', '~user:7')).toBe(false);
});
