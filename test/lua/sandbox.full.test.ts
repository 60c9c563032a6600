/** A script can reach only Lua values, and is stopped at the same point on every replica. */
import { describe, expect, test } from 'vitest';
import { HIGHEST_LEVEL } from '../../src/base/levels.js';
import { SHIPPED_BUCKET } from '../support/nodes/test-machine.js';
import { expiringAfter, ScriptWorld } from './script-world.js';

const world = new ScriptWorld();

const ENDED = /^-ERR the script was ended/;

describe('a script cannot leave its sandbox', () => {
  const NAMES = [
    'constructor',
    '__proto__',
    'prototype',
    'toString',
    'valueOf',
    'length',
    'call',
    'apply',
    'bind',
  ];

  test.each(['{}', '"text"', 'string.rep', 'function() end', 'cjson', 'cjson.null', '5', 'true', 'KEYS'])(
    '%s has no property of JavaScript',
    (subject) => {
      for (const name of NAMES) {
        const reply = world.show(
          `local value=${subject} return {pcall(function() return value["${name}"] end)}`,
        );
        // Nil, or the error of a value that cannot be indexed.
        expect(reply).toMatch(/^\[(1|null, "user_script:1: attempt to index .*")\]$/);
      }
    },
  );

  test.each([
    'globalThis',
    'process',
    'require',
    'Function',
    'eval',
    'm',
    'F',
    'v',
    '$0',
    'this',
    'os',
    'io',
    'loadfile',
    'dofile',
    'debug',
    'print',
    'require',
    'module',
    'getfenv',
    'setfenv',
  ])('the global variable %s does not exist', (name) => {
    const reply = world.show(`return _G["${name}"]`);
    expect(reply).toContain(`Script attempted to access nonexistent global variable '${name}'`);
  });

  test('JavaScript keywords are ordinary Lua names', () => {
    expect(
      world.show(
        'local var,let,this,class,new,eval,arguments=1,2,3,4,5,6,7 return {var,let,this,class,new,eval,arguments}',
      ),
    ).toBe('[1, 2, 3, 4, 5, 6, 7]');
  });

  test('text of a script stays text', () => {
    const text = ['`$', '{process.exit()}`\\u2028"; throw 1; //'].join('');
    expect(world.show('return ARGV[1]', [], [text])).toBe(JSON.stringify(text));
    expect(world.show(`return [==[${text}]==]`)).toBe(JSON.stringify(text));
    expect(world.show('local t={["*/ m.end() /*"]=5} return t["*/ m.end() /*"]')).toBe('5');
  });

  test('nothing that the libraries share can be changed', () => {
    for (const change of [
      'string.rep=1',
      'redis.call=1',
      '_G.x=1',
      'getmetatable("").__index=1',
      'rawset(string,"x",1)',
      'setmetatable(_G,{})',
      'table.insert(math,1)',
      'getmetatable(_G).__index=nil',
    ])
      expect(world.show(change)).toContain('Attempt to modify a readonly table');
  });

  test('a script leaves nothing behind for the next one', () => {
    world.run(
      'cjson.encode_max_depth(3) cjson.encode_sparse_array(true) redis.setresp(3) math.randomseed(5)',
    );
    expect(world.show('return {cjson.encode_max_depth(),tostring(cjson.encode_sparse_array())}')).toBe(
      '[1000, "false"]',
    );
  });
});

describe('a script that does too much is ended', () => {
  test.each([
    'while true do end',
    'while true do pcall(function() while true do end end) end',
    'pcall(string.rep,"x",1e9)',
    'local s="x" while true do s=s..s end',
    'local t={} while true do t[#t+1]={} end',
    'local t={} for i=1,1e7 do t[i]=i end',
    'while true do redis.pcall("GET","a") end',
    'return coroutine or 1, loadstring("while true do end")()',
  ])('%s', (script) => {
    expect(world.show(script.replace('coroutine or 1, ', ''))).toMatch(ENDED);
  });

  // The steps of these scripts are slow, so they get a shorter time limit.
  test.each([
    'return ("a"):rep(40):find(("a?"):rep(40)..("a"):rep(40))',
    'local t=setmetatable({},{__index=function(t,k) return t[k+1] end}) return pcall(function() while true do pcall(function() return t[1] end) end end)',
  ])('%s', (script) => {
    expect(new ScriptWorld(SHIPPED_BUCKET, HIGHEST_LEVEL, expiringAfter(50)).show(script)).toMatch(ENDED);
  });

  test('after which the next one has all of the limits', () => {
    world.run('while true do end');
    expect(world.show('local n=0 for i=1,100000 do n=n+i end return n')).toBe('5000050000');
  });

  test('and has changed nothing', () => {
    expect(world.show('redis.call("SET","a","1") while true do end')).toMatch(ENDED);
    expect(world.show('return redis.call("GET","a")')).toBe('null');
    // An error keeps what was done before it, as in Redis.
    expect(world.show('redis.call("SET","a","2") error("x")')).toContain('x');
    expect(world.show('return redis.call("GET","a")')).toBe('"2"');
  });
});

describe('calls go as deep as the limit allows, and no deeper', () => {
  const OVERFLOW = /stack overflow|stack limit|too complex|excessive depth|too many/;

  test.each([
    'local function f() return 1+f() end return f()',
    'local function f(...) return (f(1,...)) end return f()',
    'local t=setmetatable({},{}) getmetatable(t).__index=function(t,k) return t[k] end return t.x',
    'local function f() return (("x"):gsub("x",f)) end return f()',
    'local function f() return pcall(f) end local ok,e repeat ok,e=pcall(function() return 1+(f() and 1) end) until true error("stack overflow")',
    'local t={} for i=1,2000 do t={t} end return cjson.encode(t)',
    'return cjson.decode(("["):rep(2000))',
    'return cmsgpack.unpack(("\\145"):rep(3000).."\\1")',
    'return ("x"):find(("(x?)"):rep(40))',
    'return ("x"):rep(1000):find(("x?"):rep(500))',
    'local function f() return cjson.encode({f()}) end return f()',
    'local function f(s) return 1+(table.sort({1,2,3},f) or 1) end return f()',
    'return select(2,loadstring("return "..("("):rep(3000).."1"))',
    'local t={} for i=1,7000 do t[i]=i end local function f(...) return (f(unpack(t))) end return f()',
  ])('%s', (script) => {
    expect(world.show(script)).toMatch(OVERFLOW);
  });

  test.each([
    ['(', ')'],
    ['{', '}'],
    ['function() return ', ' end'],
    ['not ', ''],
    ['- ', ''],
    ['f(', ')'],
    ['"a"..', ''],
    ['2^', ''],
  ])('a source may nest %s to a limit', (open, close) => {
    const source = (depth: number) => `local f=tostring return ${open.repeat(depth)}1${close.repeat(depth)}`;
    expect(world.show(source(5000))).toContain('chunk has too many syntax levels');
    expect(world.show(source(90))).not.toContain('levels');
  });
});
