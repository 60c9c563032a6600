/** Runs with a time limit. The limits here count how often they are checked, so that no test depends on the machine's speed. */

import { describe, expect, test } from 'vitest';
import { HIGHEST_LEVEL } from '../../src/base/levels.js';
import { computeScriptHash } from '../../src/commands/internal/scripts/sources.js';
import { ScriptEngine } from '../../src/lua/engine.js';
import { FULL_BUDGET, type TimeLimit } from '../../src/lua/meter.js';
import { wasEnded } from '../../src/store/scripts/scripts.js';
import { bucketOf, bytes } from '../support/nodes/test-machine.js';
import { expiringAfter, ScriptWorld, shown } from './script-world.js';
import { SLOW_SCRIPTS } from './slow-scripts.js';

const NEVER: TimeLimit = { isExpired: () => false };

const timedWorld = (limit = NEVER): ScriptWorld => new ScriptWorld(bucketOf(0), HIGHEST_LEVEL, limit);

describe('a script is ended when its time is over', () => {
  test.each([
    ...Object.entries(SLOW_SCRIPTS),
    ['a loop', 'while true do end'],
    ['a loop in pcall', 'while true do pcall(function() while true do end end) end'],
    ['a loop in an error handler', 'xpcall(error,function() while true do end end)'],
    ['tail calls', 'local function f() return f() end return f()'],
    ['backtracking', 'return ("a"):rep(40):find(("a?"):rep(40)..("a"):rep(40))'],
    ['sorting', 'local t={} for i=1,1e4 do t[i]=-i end while true do table.sort(t) end'],
    ['compiling', 'while true do loadstring("return 1") end'],
    ['a reply that contains itself', 'local t={} t[1],t[2]=t,t return t'],
    ['packing a table that contains itself', 'local t={} for i=1,9 do t[i]=t end return cmsgpack.pack(t)'],
    ['commands', 'for i=1,200 do redis.call("PING") end'],
  ])('%s', (_, script) => {
    const reply = timedWorld(expiringAfter(20)).run(script);
    expect(shown(reply)).toContain('the script was ended because it runs too long');
    expect(wasEnded(reply)).toBe(true);
  });

  test('and has changed nothing', () => {
    const world = timedWorld(expiringAfter(10));
    world.run('redis.call("SET","a","1") while true do end');
    expect(world.store.run('GET', 'a')).toBe(null);
  });
});

describe('a script is ended when it needs too much memory', () => {
  test.each([
    'local s="x" while true do s=s..s end',
    'pcall(string.rep,"x",1e12)',
    'local s=("x"):rep(1e8) return table.concat({s,s,s})',
    'local s,t=("x"):rep(2e8),{} for i=1,1000 do t[i]=s..i t[i]:byte(1) end',
  ])('%s', (script) => {
    expect(timedWorld().show(script)).toContain('ended because it needs too much memory');
  });

  test('but not for its garbage', () => {
    expect(timedWorld().show('local s=("x"):rep(5e7) for i=1,30 do (s..i):byte(1) end return 1')).toBe('1');
  });
});

describe('a script without counted limits', () => {
  test.each([
    ['local n=0 for i=1,1e6 do n=n+2^(i%4) end return n', '3750000'],
    ['local t={} for i=1,1e6 do t[i]=i end return #cmsgpack.unpack(cmsgpack.pack(t))', '1000000'],
    ['return #cmsgpack.unpack(cmsgpack.pack({("x"):rep(5e7)}))[1]', '50000000'],
    ['return #cjson.decode(cjson.encode({("x"):rep(5e7)}))[1]', '50000000'],
    ['local function f(n) return n==0 and 0 or 1+f(n-1) end return f(4000)', '4000'],
    ['local function f() return 1+f() end return {pcall(f)}', '[null, "user_script:1: stack overflow"]'],
  ])('runs %s', (script, reply) => {
    expect(timedWorld().show(script)).toBe(reply);
  });

  test.each([
    'local function f() return 1+f() end return f()',
    'local function f() redis.call("INCR","a") return 1+f() end return f()',
    'return cmsgpack.unpack(("\\145"):rep(1e6))',
  ])('gets an error for %s', (script) => {
    expect(timedWorld().show(script)).toMatch(/^-.*stack overflow/);
  });
});

test('an error of the store passes through pcall and the engine', () => {
  const failure = new RangeError('Maximum call stack size exceeded');
  const source = bytes('return pcall(redis.pcall,"GET","a")');
  const fail = (): never => {
    throw failure;
  };
  const call = {
    hash: computeScriptHash(source),
    source,
    keys: [],
    args: [],
    host: { call: fail, allows: fail },
    seed: 0,
  };
  const options = { level: HIGHEST_LEVEL, budget: FULL_BUDGET, timeLimit: NEVER };
  expect(() => new ScriptEngine().run({ ...call, ...options }, () => 0)).toThrow(failure);
});

test('scripts run on a new engine after a reset', () => {
  const world = timedWorld();
  expect(world.show('return 1')).toBe('1');
  world.store.machine.scripts.resetEngine();
  expect(world.show('return 1')).toBe('1');
});
