/** Scripts in the log: their sources, rights and keys. */
import { describe, expect, test } from 'vitest';
import { LIMITS } from '../../src/base/limits.js';
import { computeSlot } from '../../src/base/slots.js';
import { quoinEval } from '../../src/commands/internal/scripts/quoin-eval.js';
import {
  encodeCall,
  type ScriptCall,
  withoutSource,
} from '../../src/commands/internal/scripts/script-call.js';
import { computeScriptHash } from '../../src/commands/internal/scripts/sources.js';
import { encodeTransaction } from '../../src/commands/internal/transaction.js';
import { BatchCursor } from '../../src/store/machine/batch.js';
import { encodeRights } from '../../src/store/scripts/script-rights.js';
import { NO_SCRIPT, SOURCE_FORGOTTEN } from '../../src/store/scripts/scripts.js';
import { encodeFreeze } from '../../src/store/slots/slot-entries.js';
import { ScriptWorld, shown } from '../lua/script-world.js';
import { bucketOf, bytes, command, plain, TestMachine } from '../support/nodes/test-machine.js';

function callOf(script: string, given: Partial<ScriptCall> = {}): Buffer[] {
  const source = bytes(script);
  const [keys, args, rights] = [[bytes('a')], [], Buffer.alloc(0)];
  return encodeCall({
    routingKey: keys[0]!,
    hash: computeScriptHash(source),
    source,
    keys,
    args,
    rights,
    ...given,
  });
}

const INCREMENT = 'return redis.call("INCR",KEYS[1])';

describe('the source of a script', () => {
  test('is known after its first call, so that the next entries carry its hash alone', () => {
    const store = new TestMachine();
    const call = callOf(INCREMENT);
    expect(store.machine.scripts.argumentsForLog(quoinEval, call)).toBe(call);
    expect(store.write(quoinEval, call)).toBe(1);
    const short = store.machine.scripts.argumentsForLog(quoinEval, call);
    expect(short[1]).toHaveLength(1);
    expect(store.write(quoinEval, short)).toBe(2);
    expect(store.write(quoinEval, callOf(INCREMENT, { source: undefined }))).toBe(3);
  });

  test('must be sent again when the group has forgotten it, at level 1', () => {
    const store = new TestMachine({ level: 1 });
    expect(store.write(quoinEval, callOf(INCREMENT, { source: undefined }))).toBe(NO_SCRIPT);
    // The entry was made while the group still knew it.
    expect(store.write(quoinEval, withoutSource(callOf(INCREMENT)))).toBe(SOURCE_FORGOTTEN);
  });

  test('evicts the least recently used script for a new one', () => {
    const store = new TestMachine();
    const scriptOf = (n: number) => `return ${n} --${'x'.repeat(LIMITS.maxScriptBytes - 100)}`;
    const count = LIMITS.maxKnownScriptBytes / LIMITS.maxScriptBytes;
    for (let n = 0; n < count; n++) store.write(quoinEval, callOf(scriptOf(n)));
    store.write(quoinEval, callOf(scriptOf(0), { source: undefined }));
    store.write(quoinEval, callOf(scriptOf(count)));
    const known = (n: number) => store.machine.scripts.knows(computeScriptHash(bytes(scriptOf(n))));
    expect([known(0), known(1), known(2), known(count)]).toEqual([true, false, true, true]);
  });

  test('comes with a snapshot and a checkpoint', () => {
    const [store, other] = [new TestMachine(), new TestMachine()];
    store.write(quoinEval, callOf(INCREMENT));
    other.machine.restoreMetadata(store.machine.encodeMetadata());
    expect(other.machine.scripts.knows(computeScriptHash(bytes(INCREMENT)))).toBe(true);
  });

  test('comes with slots from another group, unless it is known there', () => {
    const [source, taker] = [
      new TestMachine({ keys: 'spread' }),
      new TestMachine({ keys: 'spread', slots: [] }),
    ];
    const moved = { slot: computeSlot(bytes('a')), move: 300 };
    source.write(quoinEval, callOf(INCREMENT));
    source.apply(encodeFreeze([moved]));
    const given = source.machine.migrationApplier.encodeImportFetched([moved], {
      from: 1,
      index: 1,
      term: 1,
    });
    const entry = taker.machine.migrationApplier.withoutKnownScripts(given);
    expect(entry).toEqual(given);
    taker.apply(entry);
    expect(taker.machine.scripts.knows(computeScriptHash(bytes(INCREMENT)))).toBe(true);
    const later = taker.machine.migrationApplier.withoutKnownScripts(given);
    expect(later.length).toBeLessThan(given.length - INCREMENT.length);
  });
});

describe('a transaction', () => {
  type Step = readonly [name: string, args: readonly Buffer[]];
  const script = (text: string, given?: Partial<ScriptCall>): Step => ['quoin.eval', callOf(text, given)];

  function execute(store: TestMachine, ...steps: readonly Step[]): unknown {
    const commands = steps.map(([name, args]) => ({ bucketId: 0, definition: command(name), args }));
    return plain(store.write(command('quoin.exec'), encodeTransaction(bytes('a'), [], commands)));
  }

  test('bounds the sum of its read-only scripts, while single reads have a budget each, at level 1', () => {
    const store = new TestMachine({ level: 1 });
    const call = callOf('return #("x"):rep(3e7)');
    const reads = Array.from({ length: 40 }, (): Step => ['quoin.eval-ro', call]);
    expect(execute(store, ...reads.slice(0, 3))).toEqual([3e7, 3e7, 3e7]);
    expect(execute(store, ...reads)).toContain('the script was ended');
    expect(reads.map(() => store.read(command('quoin.eval-ro'), call))).toEqual(reads.map(() => 3e7));
  });

  test('makes the sources of its scripts known', () => {
    const store = new TestMachine();
    const byHash = script(INCREMENT, { source: undefined });
    expect(execute(store, script(INCREMENT), byHash)).toEqual([1, 2]);
    expect(execute(store, byHash)).toEqual([3]);
  });

  test('has changed nothing when its scripts together do too much, at level 1', () => {
    const store = new TestMachine({ level: 1 });
    const long = script('redis.call("RPUSH", "{a}list", #string.rep("x", 2e7))');
    expect(execute(store, ['set', ['a', '1'].map(bytes)], long)).toEqual(['+OK', null]);
    const steps: Step[] = [
      ['append', ['a', '0'].map(bytes)],
      script(INCREMENT),
      long,
      ['del', [bytes('{a}list')]],
      long,
    ];
    expect(execute(store, ...steps)).toMatch(/does too much; it has changed nothing/);
    expect(
      [store.run('GET', 'a'), store.run('LINDEX', '{a}list', -1), store.run('LLEN', '{a}list')].map(plain),
    ).toEqual(['1', '20000000', 1]);
  });

  test('walks over all keys only where they live together', () => {
    const steps: Step[] = [script(INCREMENT), ['keys', [bytes('*')]], ['dbsize', []]];
    expect(execute(new TestMachine({ buckets: [{ ...bucketOf(0), slot: 5 }] }), ...steps)).toEqual([
      1,
      ['a'],
      1,
    ]);
    const refused: unknown = expect.stringContaining('cannot run inside a transaction');
    expect(execute(new TestMachine({ keys: 'spread' }), ...steps)).toEqual([1, refused, refused]);
  });
});

test('replicas that apply the same entries are equal, and give the same random numbers', () => {
  const world = new ScriptWorld();
  const script =
    'for i=1,20 do redis.call("SET","{a}"..math.random(99),math.random()..tostring({})) end return redis.call("TIME")';
  const replies = [1, 2, 3].map(() => world.show(script));
  const other = new TestMachine();
  for (const payload of world.store.log.slice(1)) {
    expect(new BatchCursor(payload).next()).toBe(true);
    other.apply(payload);
  }
  expect(other.digests()).toEqual(world.store.digests());
  expect(new Set(replies).size).toBe(1);
  const [first, second] = [1, 2].map(() => world.show('return tostring(math.random())'));
  expect(first).not.toBe(second);
});

describe('a script can do what its user may', () => {
  const rights = encodeRights([
    { commands: ['get', 'object|freq'], keys: [{ uses: 3, pattern: '{a}*' }], channels: [] },
    { commands: undefined, keys: [{ uses: 1, pattern: '*' }], channels: ['news:*'] },
  ]);
  const run = (script: string) => shown(new ScriptWorld().run(script, ['a'], [], rights));

  test('with keys that a set of its permissions covers', () => {
    expect(run('return redis.call("GET","{a}1")')).toBe('null');
    expect(run('return redis.call("STRLEN","a")')).toBe('0');
    expect(run('return redis.call("SET","{a}1","x")')).toContain("can't access at least one of the keys");
    expect(run('return redis.call("PUBLISH","other","x")')).toContain("can't publish to the channel");
    expect(run('return redis.call("PUBLISH","news:1","x")')).toContain('news:1');
  });

  test('and no more', () => {
    const none = encodeRights([{ commands: [], keys: [], channels: [] }]);
    const reply = shown(new ScriptWorld().run('return redis.call("GET","a")', ['a'], [], none));
    expect(reply).toContain("The user executing the script can't run this command or subcommand");
  });
});

test('keys of other slots are refused, and the error names the way out', () => {
  expect(new ScriptWorld(bucketOf(0)).show('return redis.call("GET","b")', ['a'])).toContain(
    'use a bucket whose keys live together',
  );
});

test('in a bucket whose keys live together a script sees all of them, with its own writes', () => {
  const world = new ScriptWorld({ ...bucketOf(0), slot: 5 });
  for (const key of ['a', 'b', 'c']) world.store.run('set', key, '1');
  const reply = world.show(`redis.call("DEL","a") redis.call("SET","d","1") redis.call("SET","b","2")
    local found = redis.call("KEYS","*") table.sort(found)
    local scanned = redis.call("SCAN","0","COUNT","100")
    return {redis.call("DBSIZE"), table.concat(found), scanned[1], #scanned[2]}`);
  expect(reply).toBe('[3, "bcd", "0", 3]');
});

test('times of day are those of the client', () => {
  const store = new TestMachine();
  const call = callOf(
    'return {redis.call("TIME")[1],redis.call("SET","a","1","PXAT",ARGV[1]),redis.call("PEXPIRETIME","a")}',
    {
      args: [bytes(store.nowMs + 5000)],
    },
  );
  const aheadMs = 3_600_000;
  const translated = quoinEval.onOtherClock!(call, aheadMs)!;
  const reply = shown(store.write(quoinEval, translated.args));
  expect(reply).toBe(`["${Math.floor((store.nowMs - aheadMs) / 1000)}", +OK, ${store.nowMs + 5000}]`);
  expect(store.run('pexpiretime', 'a')).toBe(store.nowMs + 5000 + aheadMs);
});
