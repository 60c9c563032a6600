/** What scripts get at level 2: the language and commands of Redis 7, and the limits of a client's commands. */

import { describe, expect, test } from 'vitest';
import { ReplyWriter } from '../../src/api/resp/wire/writer.js';
import { HIGHEST_LEVEL } from '../../src/base/levels.js';
import { encodeCall } from '../../src/commands/internal/scripts/script-call.js';
import { computeScriptHash } from '../../src/commands/internal/scripts/sources.js';
import { VerbatimReply } from '../../src/keyspace/reply.js';
import { decodeReply, encodeReply } from '../../src/keyspace/reply-codec.js';
import { encodeRights } from '../../src/store/scripts/script-rights.js';
import { bucketOf, bytes } from '../support/nodes/test-machine.js';
import { requireTools } from '../support/tools.js';
import { useRedisServer } from '../support/use-redis.js';
import { ScriptWorld, shown, shownByRedis } from './script-world.js';

requireTools('redis-server');

function timedWorld(): ScriptWorld {
  const world = new ScriptWorld(bucketOf(0), HIGHEST_LEVEL, { isExpired: () => false });
  world.store.machine.scripts.node = {
    limits: { maxKeyBytes: 100, maxValueBytes: 1000 },
    subscriptions: () => ({
      countSubscribers: (kind, name) => (kind === 'channel' && name.toString() === 'news' ? 2 : 0),
      names: (kind) => (kind === 'channel' ? ['news', 'sport'] : ['n*']).map(bytes),
    }),
    info: (sections) => new VerbatimReply(`# ${sections.join()}`),
  };
  return world;
}

describe('scripts answer as Redis does', () => {
  const redis = useRedisServer();

  test.each([
    ...[
      '#!lua',
      '#!js',
      '#!',
      '#! lua',
      '#!LUA',
      '#!lua foo',
      '#!lua name=x',
      '#!lua "x',
      '#!lua flags=',
      '#!lua flags=bad',
      '#!lua flags=no-writes,',
      '#!lua flags=no-writes',
      '#!lua  "flags=allow-oom" flags=no-writes\r',
      '#!lua flags=allow-oom,allow-stale,allow-cross-slot-keys',
    ].map((line) => `${line}\nreturn redis.call("SET","a",1)`),
    '#!lua',
    '#!lua\n\nerror("x")',
    '#!lua flags=no-writes\nreturn redis.call("PUBLISH","a",1)',
    'redis.call("DEL","a") redis.call("ZADD","a",1/0,"m",-1/0,"n") return redis.call("ZRANGE","a",0,-1,"WITHSCORES")',
    'redis.call("DEL","a") return redis.call("ZINCRBY","a","inf","m")',
    'return {{big_number="12\\r\\n3"},{big_number=5},{verbatim_string={format="md",string="x\\255"}},{verbatim_string={string="x"}}}',
    'local function f(n) if n==0 then return "done" end return f(n-1) end return f(100000)',
    'local even,odd function even(n) if n==0 then return 1,2 end return odd(n-1) end function odd(...) return even(...) end return {even(50000)}',
    'local t={} function t:f(n) if n==0 then return self==t end return self:f(n-1) end return t:f(50000)',
    'local t=setmetatable({},{__call=function(t,n) if n==0 then return 7 end return t(n-1) end}) return t(50000)',
    'local function f(n) if n==0 then return pcall(function() return math.abs(-3) end) end return f(n-1) end return {f(3)}',
    'local function f(n) if n==0 then\nreturn error("x") end\nreturn f(n-1) end return {pcall(f,3)}',
    'local function g() error("x",2) end local function f() return g() end return {pcall(f)}',
    'local function g() return nothing() end local function f() return g() end\nreturn f()',
    'local t={} for i=1,7999 do t[i]=i end return select("#",unpack(t))',
    'local t={} for i=1,8000 do t[i]=i end return select("#",unpack(t))',
    'local t={} for i=1,7999 do t[i]=i end redis.call("DEL","a") return redis.call("RPUSH","a",unpack(t))',
    'local t={} for i=60,0,-1 do t[2^i]=true end return #t',
    'local t={} for i=40,0,-1 do t[2^i]=true end return #t',
    'local c=cjson.new() c.encode_max_depth(3) return {cjson.encode_max_depth(),c.encode_max_depth(),c.new().encode({c.null})}',
    'return {pcall(struct.unpack,"bc0","\\128abc")}',
    `local n=1 return 0${'+n-2*n'.repeat(2000)}`,
    `local n=999 if ${Array.from({ length: 1000 }, (_, n) => `n==${n}`).join(' or ')} then return 1 end`,
    'return {redis.pcall("MEMORY"),redis.pcall("MEMORY","USAGE"),redis.pcall("MEMORY","USAGE","{a}x","SAMPLES","x")}',
    'return {redis.pcall("PUBSUB"),redis.pcall("PUBSUB","x"),redis.pcall("PUBSUB","NUMPAT",1),redis.pcall("PUBSUB","channels",1,2)}',
    'return {redis.call("MEMORY","USAGE","{a}x"),redis.call("PUBSUB","NUMSUB","x")}',
  ])('%#', async (script) => {
    expect(timedWorld().show(script)).toBe(shownByRedis(await redis.client.call('EVAL', script, 0)));
  });
});

test('EVAL_RO runs a script with a shebang only if it has the flag no-writes', () => {
  const read = (script: string): string => {
    const source = bytes(script);
    const call = {
      routingKey: bytes('a'),
      hash: computeScriptHash(source),
      source,
      keys: [],
      args: [],
      rights: bytes(''),
    };
    return shown(timedWorld().write('quoin.eval-ro', encodeCall(call)));
  };
  expect(read('#!lua\nreturn 1')).toBe('-ERR Can not execute a script with write flag using *_ro command.');
  expect(read('#!lua flags=no-writes\nreturn 1')).toBe('1');
});

test('a script with the flag no-cluster needs a bucket whose keys live together', () => {
  const script = '#!lua flags=no-cluster\nreturn 1';
  expect(new ScriptWorld(bucketOf(0)).show(script)).toContain("'no-cluster' flag is set");
  expect(new ScriptWorld({ ...bucketOf(0), slot: 5 }).show(script)).toBe('1');
});

test('big numbers and verbatim strings reach a client of RESP3 through another node', () => {
  const reply = timedWorld().run(
    'return {{big_number="123"},{verbatim_string={format="md",string="\\255"}}}',
  );
  const writer = new ReplyWriter();
  writer.write(decodeReply(encodeReply(reply)), 3);
  expect(writer.take().toString('latin1')).toBe('*2\r\n(123\r\n=5\r\nmd :\xff\r\n');
});

test.each([1, 2])('the deepest reply of level %i can be forwarded and read from a checkpoint', (level) => {
  const reply = new ScriptWorld(bucketOf(0), level).run(
    'local t={} t[1]=t redis.call("PUBLISH","a",1) return t',
  );
  expect(decodeReply(encodeReply([reply]))).toEqual([reply]);
});

describe('INFO, PUBSUB and MEMORY USAGE', () => {
  test('answer from the node that runs the script', () => {
    const world = timedWorld();
    expect(world.show('return redis.call("INFO","server")')).toBe('"# server"');
    expect(world.show('return redis.call("PUBSUB","NUMSUB","news","x")')).toBe('["news", 2, "x", 0]');
    expect(world.show('return {redis.call("PUBSUB","CHANNELS","s*"),redis.call("PUBSUB","NUMPAT")}')).toBe(
      '[["sport"], 1]',
    );
    expect(
      world.show('redis.call("SET","a","12345") return redis.call("MEMORY","USAGE","a","SAMPLES",0)'),
    ).toBe('54');
    expect(world.show('return redis.call("MEMORY","USAGE","b")')).toContain('CROSSSLOT');
  });

  test('do not show the node to a script that other replicas run too', () => {
    const world = timedWorld();
    world.store.hasTrials = false;
    for (const command of ['"INFO"', '"PUBSUB","NUMPAT"'])
      expect(world.show(`return redis.call(${command})`)).toContain('not allowed from script');
  });

  test('need their rights', () => {
    const rights = encodeRights([
      { commands: ['memory|usage', 'pubsub|numpat'], keys: [{ uses: 2, pattern: 'a' }], channels: [] },
    ]);
    const run = (command: string): string =>
      shown(timedWorld().run(`return redis.call(${command})`, [], [], rights));
    expect([run('"MEMORY","USAGE","a"'), run('"PUBSUB","NUMPAT"')]).toEqual(['null', '1']);
    expect(run('"MEMORY","USAGE","{a}b"')).toContain("can't access");
    expect(run('"INFO"')).toContain("can't run");
    expect(run('"PUBSUB","CHANNELS"')).toContain("can't run");
  });
});

describe('a script obeys the limits of commands', () => {
  test.each([
    ['"SET","{a}"..long,1', 'key of 70003 bytes is over the limit of 65536'],
    ['"MSET","a",1,"{a}"..long,1', 'key of 70003 bytes'],
    ['"RENAME","a","{a}"..long', 'key of 70003 bytes'],
    ['"SORT","a","STORE","{a}"..long', 'key of 70003 bytes'],
    ['"ZUNIONSTORE","{a}"..long,1,"a"', 'key of 70003 bytes'],
    ['"HSET","a",long,1', 'a member or field is over the limit'],
    ['"SADD","a",long', 'a member or field is over the limit'],
    ['"ZADD","a",1,long', 'a member or field is over the limit'],
    ['"PUBLISH",long,1', 'channel of 70000 bytes'],
  ])('%s', (command, error) => {
    const world = new ScriptWorld();
    expect(world.show(`local long=("k"):rep(70000) return redis.call(${command})`)).toContain(error);
    expect(world.store.digests()).toEqual({});
  });

  test('as its node has them configured', () => {
    const world = timedWorld();
    expect(world.show('return redis.call("SET","{a}"..("k"):rep(98),1)')).toContain(
      'key of 101 bytes is over the limit of 100',
    );
    expect(world.show('return redis.call("SET","a",("v"):rep(1001))')).toContain(
      'argument of 1001 bytes is over the limit of 1000',
    );
    expect(world.show('return redis.call("SET","{a}"..("k"):rep(97),("v"):rep(1000))')).toBe('+OK');
  });
});
