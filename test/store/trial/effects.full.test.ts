/** A trial changes nothing, and applying its effects equals running its commands: in replies, records, metadata and what watchers get. */

import { describe, expect, onTestFinished, test } from 'vitest';
import { changeLimits } from '../../../sim/limits.js';
import { checkArity } from '../../../src/commands/arity.js';
import { quoinEffects, TRIAL_OUTDATED } from '../../../src/commands/internal/scripts/quoin-effects.js';
import { encodeTransaction, parseTransaction } from '../../../src/commands/internal/transaction.js';
import { RealWatchdog } from '../../../src/env/real/watchdog.js';
import type { KeyChangeRecord } from '../../../src/keyspace/change.js';
import { ErrorReply } from '../../../src/keyspace/reply.js';
import { encodeReply } from '../../../src/keyspace/reply-codec.js';
import {
  asLogged,
  type EntryTrial,
  type QueuedLogCommand,
} from '../../../src/replication/log/scripts/entry-trial.js';
import { encodeTick } from '../../../src/store/machine/batch.js';
import { PLACES } from '../../commands/differential/geo.js';
import { SORTED_DATA } from '../../commands/differential/sort.js';
import { generator, type Makers, one, several } from '../../commands/differential/words.js';
import { createMakers, FAMILIES } from '../../levels/makers.js';
import { effort } from '../../support/effort.js';
import { TIMELESS } from '../../support/fakes/manual-env.js';
import { bytes, command, plain, type Word } from '../../support/nodes/test-machine.js';
import { evalWords, TrialMachine } from '../../support/nodes/trial-machine.js';

/** Runs the commands in ARGV, each preceded by its argument count. */
const SEVERAL_COMMANDS = `local replies, at = {}, 1
  while at <= #ARGV do
    replies[#replies + 1] = {redis.pcall(unpack(ARGV, at + 1, at + ARGV[at]))}
    at = at + ARGV[at] + 1
  end
  return replies`;
const GENERIC = ['del', 'rename', 'copy', 'pexpire', 'scan', 'dbsize', 'keys', 'type'];
const FIELD_EXPIRY = ['hset', 'hset', 'hpexpire', 'hpersist', 'hgetall', 'hlen', 'hdel'];
const LARGE_STRINGS = ['quoin.piece', 'quoin.piece', 'quoin.with-pieces', 'get', 'append', 'setrange'];

/** Collects the last change of each key in each command, which is what watchers get. */
function watchChanges({ machine: { feed } }: TrialMachine): Map<string, unknown> {
  const changes = new Map<string, unknown>();
  feed.keep(0, 0);
  feed.note = (_bucketId, change: KeyChangeRecord, readValue = () => change.value) => {
    const { type, key, version, expiresAtMs, commandId } = change;
    changes.set(`${version} ${key.toString('hex')}`, [
      type,
      expiresAtMs,
      commandId,
      type === 'put' && readValue(),
    ]);
  };
  return changes;
}

const describeState = ({ machine }: TrialMachine): string =>
  `${machine.contents.getDigest(5)} ${machine.encodeMetadata().toString('base64')}`;

/** No API sends such a transaction. When it rolls back, a direct run and a trial leave the same records, but not the same metadata. */
function isAtomicWithScript({ definition, args, hasScript }: QueuedLogCommand): boolean {
  if (!hasScript || definition !== command('quoin.exec')) return false;
  const transaction = parseTransaction(args[1]!);
  return 'commands' in transaction && transaction.commands[0]?.commandId === command('quoin.atomic').id;
}

/** Returns the number of scripts that were compared. */
function compareRun(seed: number, names: readonly string[]): number {
  const pick = generator(seed);
  const [tried, direct] = [new TrialMachine(), new TrialMachine()];
  const [triedChanges, directChanges] = [watchChanges(tried), watchChanges(direct)];
  const makers: Makers = createMakers(tried, () => names);
  const make = (name: string): [string, ...Word[]] => [name, ...makers[name]!(pick)];
  const makeScript = (): [string, ...Word[]] => {
    const commands = several(pick, () => several(pick, () => make(one(pick, names)))).flat();
    return evalWords(SEVERAL_COMMANDS, 'a', ...commands.flatMap((words) => [words.length, ...words]));
  };
  const isValid = ({ definition, args }: QueuedLogCommand): boolean =>
    (checkArity(definition, args.length) ?? definition.validate?.(args)) === undefined;
  const large = ['hset', 'b', ...Array.from({ length: 80 }, (_, number) => number)] as const;
  let queue = [large, PLACES, ...SORTED_DATA].map((words) => tried.queue(words));
  let scripts = 0;
  for (let entry = 0; entry < 30; entry++) {
    for (let left = pick(8); left > 0; left--) {
      const words = one(pick, [
        makeScript,
        makeScript,
        () => make('quoin.exec'),
        () => make(one(pick, names)),
      ])();
      queue.push(tried.queue(words));
    }
    tried.nowMs += pick(500);
    direct.nowMs = tried.nowMs;
    tried.machine.retention.findExpired(1000, tried.nowMs, (bucketId, key, version) =>
      queue.push({
        ...tried.queue(['quoin.expire', Buffer.from(key), version], bucketId),
        request: undefined,
      }),
    );
    queue = queue.filter((queued) => isValid(queued) && !isAtomicWithScript(queued));
    const before = describeState(tried);
    const { logged, count } = tried.try(queue);
    if (describeState(tried) !== before || triedChanges.size > 0)
      expect.fail('the trial has changed something');
    const commands = queue.splice(0, count);
    const replies = [tried.apply(tried.encode(logged)), direct.apply(direct.encode(commands.map(asLogged)))];
    const where = `seed ${seed}, entry ${entry}`;
    if (!encodeReply(replies[0]!).equals(encodeReply(replies[1]!)))
      expect(plain(replies[0]!), where).toEqual(plain(replies[1]!));
    expect(describeState(tried) === describeState(direct), where).toBe(true);
    expect(triedChanges, where).toEqual(directChanges);
    triedChanges.clear();
    directChanges.clear();
    scripts += logged.filter(({ definition }) => definition === quoinEffects).length;
  }
  return scripts;
}

test.each(
  [...FAMILIES.map((family) => Object.keys(family)), FIELD_EXPIRY, LARGE_STRINGS].map(
    (names) => [names.slice(0, 3).join(), names] as const,
  ),
)('effects equal the scripts that they replace: %s and others', (_name, names) => {
  for (let seed = 1; seed <= effort(1); seed++)
    expect(compareRun(seed, [...names, ...GENERIC])).toBeGreaterThan(20);
  // Now collections spill after an element or two, so that scripts work on records.
  onTestFinished(changeLimits({ maxInlineBytes: 32, maxInlineHashBytes: 32 }));
  for (let seed = 1; seed <= effort(1); seed++)
    expect(compareRun(1000 + seed, [...names, ...GENERIC])).toBeGreaterThan(20);
});

const INCREMENT = evalWords("return redis.call('incr', KEYS[1])", 'n');

describe('an entry from a trial', () => {
  test('changes nothing when another entry came before it, and no session remembers it', () => {
    const test = new TrialMachine();
    const commands = [test.queue(['incr', 'n']), test.queue(INCREMENT), test.queue(['incr', 'n'])];
    const payload = test.encode(test.try(commands).logged);
    test.run('set', 'n', 10);
    expect(test.apply(payload)).toEqual(Array(4).fill(TRIAL_OUTDATED));
    expect(test.apply(test.encode(test.try(commands).logged)).slice(1)).toEqual([11, 12, 13]);
  });

  test('does not run a script again that its session has applied', () => {
    const test = new TrialMachine();
    const [first, second] = [test.queue(INCREMENT), test.queue(INCREMENT)];
    test.apply(test.encode(test.try([first]).logged));
    const { logged } = test.try([first, second]);
    expect(logged[0]!.args).toHaveLength(1);
    expect(test.apply(test.encode(logged)).slice(1)).toEqual([1, 2]);
  });

  test('ends behind a repeat that its trial has run, because later scripts have seen that run', () => {
    const test = new TrialMachine();
    const first = test.queue(INCREMENT);
    const payload = test.encode(test.try([first, first, test.queue(INCREMENT)]).logged);
    expect(test.apply(payload).slice(1)).toEqual([1, 1, TRIAL_OUTDATED]);
    expect(plain(test.run('get', 'n'))).toBe('1');
  });

  test('lets a transaction see that an earlier script has written and removed its absent key', () => {
    const test = new TrialMachine();
    const watched = [
      { bucketId: 0, key: bytes('k'), version: 0, absentSince: -Number(test.run('quoin.watch', 'k')) },
    ];
    const transaction = encodeTransaction(bytes('k'), watched, [
      { bucketId: 0, definition: command('incr'), args: [bytes('n')] },
    ]);
    const words = [
      evalWords("redis.call('set', KEYS[1], 1) redis.call('del', KEYS[1])", 'k'),
      ['quoin.exec', ...transaction] as const,
      INCREMENT,
    ];
    const { logged } = test.try(words.map((each) => test.queue(each)));
    expect(plain(test.apply(test.encode(logged)).slice(2))).toEqual(['null array', 1]);
  });

  test('brings the source of a script to replicas that never run it, also within the entry', () => {
    const test = new TrialMachine();
    const byHash = INCREMENT.with(2, '') as typeof INCREMENT;
    expect(
      test.apply(test.encode(test.try([test.queue(INCREMENT), test.queue(byHash)]).logged)).slice(1),
    ).toEqual([1, 2]);
    expect(test.apply(test.encode(test.try([test.queue(byHash)]).logged)).slice(1)).toEqual([3]);
  });

  test('ends at a command on the whole bucket', () => {
    const test = new TrialMachine();
    test.apply(encodeTick(test.nowMs));
    expect(
      test.try([INCREMENT, ['flushdb'] as const, INCREMENT].map((words) => test.queue(words))).count,
    ).toBe(2);
  });
});

describe('a script that does not end', () => {
  const ENDLESS = evalWords("redis.call('set', KEYS[1], 1) while true do end", 'k');

  test('is first marked as slow, and then fails without effects; its session remembers that', () => {
    const test = new TrialMachine({ watchdog: new RealWatchdog(), timeoutMs: 100 });
    const endless = test.queue(ENDLESS);
    expect([test.try([endless]).count, endless.tier]).toEqual([0, 'slow']);
    const [, reply] = test.apply(test.encode(test.try([endless], 'slow').logged));
    expect(plain(reply!)).toMatch(/ended because it runs too long; it has changed nothing/);
    expect(test.run('exists', 'k')).toBe(0);
    expect(test.apply(test.encode(test.try([endless], 'slow').logged))[1]).toEqual(reply);
  });

  test.each([
    ['the timeout while it stays on a few keys', "redis.call('incr', 'k' .. i % 100)", 'slow', 1000],
    ['six times as long when it writes ever more keys', "redis.call('set', 'k' .. i, 1)", 'large', 6000],
    [
      'six times as long when it writes a large value',
      "redis.call('set', 'k', i == 1 and ('x'):rep(3e6) or i)",
      'large',
      6000,
    ],
  ])('gets %s', (_name, step, tier, limitMs) => {
    onTestFinished(changeLimits({ largeScriptRecords: 500 }));
    let nowMs = 0;
    const watchdog = { ...TIMELESS, nowMs: () => ++nowMs };
    const test = new TrialMachine({ watchdog, timeoutMs: 1000 });
    const endless = test.queue(evalWords(`for i = 1, 1 / 0 do ${step} end`, 'k'));
    let trial: EntryTrial;
    do {
      nowMs = 0;
      trial = test.try([endless], endless.tier);
    } while (trial.count === 0);
    expect([endless.tier, 100 * Math.round(nowMs / 100)]).toEqual([tier, limitMs]);
    expect(plain(test.apply(test.encode(trial.logged))[1]!)).toMatch(
      /it runs too long; it has changed nothing/,
    );
    expect(test.run('dbsize')).toBe(0);
  });

  test('is ended by the watchdog when a defect keeps it from checking the time, and rejected afterwards', () => {
    const real = new RealWatchdog();
    // A starved process is reported as paused, so the test decides the outcome itself.
    const watchdog = {
      nowMs: () => 0,
      run: (_limitMs: number, work: () => void) =>
        real.run(isDefective ? 1000 : 60_000, work) === 'done' ? 'done' : 'hung',
    } as const;
    const test = new TrialMachine({ watchdog });
    let isDefective = true;
    const { rejected } = test.try([test.queue(ENDLESS)]);
    isDefective = false;
    expect(rejected.map(({ reason }) => reason instanceof ErrorReply && reason.code)).toEqual([
      'OUTCOME_UNKNOWN',
    ]);
    const [, blocked] = test.apply(test.encode(test.try([test.queue(ENDLESS)]).logged));
    expect(plain(blocked!)).toMatch(/has stalled this node within the last minute/);
    expect(test.apply(test.encode(test.try([test.queue(INCREMENT)]).logged))[1]).toBe(1);
    expect(test.run('exists', 'k')).toBe(0);
  });
});

test('a transaction with a script has no effects when it rolls back', () => {
  const machine = new TrialMachine();
  const steps = [
    ['quoin.atomic', 'a'],
    evalWords("redis.call('SET', 'a', 'text')", 'a'),
    ['incr', 'a'],
  ] as const;
  const commands = steps.map((words) => machine.queue(words));
  const reply = machine.run('quoin.exec', ...encodeTransaction(Buffer.from('a'), [], commands));
  expect([plain(reply), machine.run('exists', 'a')]).toEqual([expect.stringContaining('not an integer'), 0]);
});
