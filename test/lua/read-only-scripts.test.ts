/** Which scripts are known not to write before they run. */
import { expect, test } from 'vitest';
import { HIGHEST_LEVEL } from '../../src/base/levels.js';
import { computeScriptHash } from '../../src/commands/internal/scripts/sources.js';
import { checkSource, isReadOnlyScript } from '../../src/store/scripts/scripts.js';

function isReadOnly(text: string): boolean {
  const source = Buffer.from(text);
  const hash = computeScriptHash(source);
  expect(checkSource(hash, source, HIGHEST_LEVEL)).toBeUndefined();
  return isReadOnlyScript(hash, HIGHEST_LEVEL);
}

test.each([
  'return 1',
  "return redis.call('GET', 'k') -- redis.call('DEL', 'k')",
  "return redis.pcall([[hgetall]], 'k') or redis.error_reply('load redis')",
  "#!lua\nreturn redis.call('get', 'k')",
  '#!lua flags=no-writes\nreturn redis.call(ARGV[1])',
])('%j only reads', (source) => expect(isReadOnly(source)).toBe(true));

test.each([
  "if false then redis.call('DEL', 'k') end",
  "redis.call('GET', redis.call('LPOP', 'k'))",
  "redis.log(1, { [1] = function() redis.pcall('DEL', 'k') end })",
  "redis.call('GET' .. 'DEL', 'k')",
  "redis.call('PUBLISH', 'c', 'm')",
  '#!lua flags=allow-oom\nredis.call(ARGV[1])',
  "local call = redis.call call('DEL', 'k')",
  "local r = redis r.call('DEL', 'k')",
  "pcall(redis.call, 'DEL', 'k')",
  "redis['call']('DEL', 'k')",
  "redis.call 'FLUSHDB'",
  "_G['red' .. 'is'].call('DEL', 'k')",
  'loadstring(ARGV[1])()',
  'load(function() return table.remove(ARGV) end)()',
])('%j may write', (source) => expect(isReadOnly(source)).toBe(false));
