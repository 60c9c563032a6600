/** Scripts that ended or blocked every node of Quoin 0.3. A counted run must end each of them, in the same way on every replica. */
import { describe, expect, test } from 'vitest';
import { computeScriptHash } from '../../src/commands/internal/scripts/sources.js';
import { ScriptEngine } from '../../src/lua/engine.js';
import { FULL_BUDGET, MAX_STEPS, ScriptEnded } from '../../src/lua/meter.js';
import { bucketOf, bytes } from '../support/nodes/test-machine.js';
import { ScriptWorld } from './script-world.js';
import { SLOW_SCRIPTS } from './slow-scripts.js';

const show = (script: string): string => new ScriptWorld(bucketOf(0), 1).show(script);
const list = (count: number, item: (n: number) => string, separator = ','): string =>
  Array.from({ length: count }, (_, n) => item(n)).join(separator);

describe('an error value whose __tostring fails', () => {
  test.each([
    'function(e) return e.message end',
    'function(e) error(e) end',
    'function(e) return tostring(e) end',
    '5',
  ])('is an unknown error: %s', (handler) => {
    expect(show(`error(setmetatable({},{__tostring=${handler}}))`)).toMatch(/^-ERR unknown error script: /);
  });

  test('ends the script if it never returns', () => {
    expect(show('error(setmetatable({},{__tostring=function() while true do end end}))')).toContain(
      'was ended',
    );
  });
});

describe('a recursion overflows by the count of its words, before the stack of V8 is full', () => {
  test.each([
    ['on the left of a long sum', `return f()${'+1'.repeat(190)}`],
    ['on the right of a long sum', `return ${'n+('.repeat(180)}f()${')'.repeat(180)}`],
    ['in a long concatenation', `return ${'n..'.repeat(45)}f()`],
    ['in nested tables', `return ${'{n,k='.repeat(180)}f()${'}'.repeat(180)}`],
    ['in nested calls', `return ${'type(n,n,n,n,n,'.repeat(90)}f()${')'.repeat(90)}`],
    ['in nested indices', `return ${'ARGV['.repeat(140)}f()${']'.repeat(140)}`],
    ['in nested negations', `return ${'not -'.repeat(60)}f()`],
    ['beside a long assignment', `local a ${list(300, () => 'a')}=${list(300, () => '1')} return f()`],
    ['beside many loops', `${'for i=1,0 do end '.repeat(200)} return f()`],
    [
      'through pcall with many arguments',
      'local t={} for i=1,3000 do t[i]=pcall end t[3001]=f pcall(unpack(t)) error("stack overflow")',
    ],
  ])('%s', (_, body) => {
    const script = `local n=0 local function f() n=n+1 ${body} end return {select(2,pcall(f))}`;
    expect(show(script)).toMatch(/^\[".*stack overflow"\]$/);
  });
});

describe('a long source compiles', () => {
  test.each([
    [`local t={${list(12_000, (n) => `k${n}=1`)}} return t.k11999`, '1'],
    [
      `local a=4999 if ${list(5000, (n) => `a==${n} then return 2`, ' elseif ').replaceAll('return 2', '')} end return 3`,
      '3',
    ],
  ])('%#', (script, reply) => {
    expect(show(script)).toBe(reply);
  });

  test('and a call with more arguments than V8 allows overflows', () => {
    expect(show(`type(${list(66_000, () => '1')})`)).toContain('stack overflow');
  });
});

test.each([
  ['local t={} for i=60,0,-1 do t[2^i]=true end return #t', '2'],
  ['local t,k={},1/0 t[k]=1 k=2^1023 while k>=1 do t[k]=1 k=k/2 end return #t', '4'],
  ['local t={} for i=60,0,-1 do t[2^i]=true end table.insert(t,5) return t[3]', '5'],
  ['return unpack({},2^53,2^53+2)', 'too many results'],
  ['return struct.unpack("i0","")', '0'],
  ['return struct.unpack("bc0d","\\128")', 'was ended'],
  ['while true do struct.unpack("ic0",struct.pack("i",-2^31)) end', 'was ended'],
  ['struct.unpack("dc0",struct.pack("d",0/0)) while true do end', 'was ended'],
  ['local s=("x"):rep(1e6) return load(function() return s end)', 'was ended'],
  ['return (("x"):rep(1e6):gsub(".+",("%0"):rep(1000)))', 'was ended'],
  ['return tonumber(("1"):rep(4e6).."x") or "none"', 'none'],
  ['return ("a"):rep(8e6):find(("a"):rep(1e6).."b"..("a"):rep(1e3),1,true) or "none"', 'none'],
  ['local s={ok=("x"):rep(3e7)} local t={} for i=1,1e4 do t[i]=s end return t', 'was ended'],
  ['return #string.format(("%%"):rep(1e6))', '1000000'],
  ['#!lua\nreturn 1', 'Error compiling'],
])('%s ends', (script, reply) => {
  expect(show(script)).toContain(reply);
});

describe('work that has no price in steps is counted', () => {
  const engine = new ScriptEngine();
  const host = { call: () => false, allows: () => true };
  // A small budget keeps the test quick.
  const budget = { ...FULL_BUDGET, work: MAX_STEPS };

  test.each(Object.entries(SLOW_SCRIPTS))('%s', (_, script) => {
    const source = bytes(script);
    const call = { hash: computeScriptHash(source), source, keys: [], args: [], host, seed: 0 };
    expect(() => engine.run({ ...call, level: 1, budget, timeLimit: undefined }, () => 0)).toThrow(
      ScriptEnded,
    );
    expect(engine.budgetLeft.work).toBe(0);
  });
});

test.each([
  [
    'the position of an error',
    'return select(2,pcall(function() return {[0/0]=1} end))',
    'local function f() type(1) end\n\nf() f()',
  ],
  ['the text of a syntax error', 'return select(2,loadstring("return 1 !"))', 'loadstring("x x x")'],
])('%s does not depend on earlier scripts', (_, script, other) => {
  show('return 1');
  const reply = show(script);
  show(other);
  expect(show(script)).toBe(reply);
  expect(reply).not.toContain('user_script:3');
});
