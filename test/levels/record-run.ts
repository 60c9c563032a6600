/** Records a run of all commands at the highest level (`recorded-run.ts`). `npm run levels:record` calls it when that level is released. */
import { fileURLToPath } from 'node:url';
import { HIGHEST_LEVEL } from '../../src/base/levels.js';
import { LIMITS } from '../../src/base/limits.js';
import { checkArity } from '../../src/commands/arity.js';
import { keyCount, keyIndex, resolveKeyShape } from '../../src/commands/command-keys.js';
import type { CommandDefinition } from '../../src/commands/definition.js';
import { ALL_COMMANDS } from '../../src/commands/registry.js';
import { encodeBucket } from '../../src/keyspace/bucket-codec.js';
import { PLACES } from '../commands/differential/geo.js';
import { SORTED_DATA } from '../commands/differential/sort.js';
import { DUMPS } from '../commands/differential/strings.js';
import { WAITING_MAKERS } from '../commands/differential/waiting.js';
import { generator, type Makers, one, several } from '../commands/differential/words.js';
import { bucketOf, bytes, command, type Word } from '../support/nodes/test-machine.js';
import { TrialMachine } from '../support/nodes/trial-machine.js';
import { createMakers, FAMILIES } from './makers.js';
import { applyStep, HASH_TAG, type RecordedStep, TOGETHER_SLOT, writeRun } from './recorded-run.js';
import { createRestoreMakers, TABLE_MAKERS } from './related-makers.js';

const ENTRIES_PER_PHASE = 120;
const SWEEPS_PER_HOUR = 8;
const SESSION = '0123456789abcdef';
const GENERIC = ['del', 'rename', 'copy', 'expire', 'dump', 'restore', 'quoin.eval', 'quoin.exec'];
const TRIED = ['quoin.eval', 'quoin.eval', 'quoin.exec', 'set'];
/** These commands enter the log only through a trial. */
const TRIAL_RESULTS = ['quoin.guard', 'quoin.effects'];

const pick = generator(1);
const test = new TrialMachine({ buckets: [] });
const steps: RecordedStep[] = [];
/** The commands from which the current phase picks. */
let names: readonly string[] = [];
const makers = createMakers(test, () => names);

function add(bucketId: number, definition: CommandDefinition, args: readonly Buffer[]): void {
  // Some commands repeat the sequence before them, as the retries of a client do.
  const sequence = pick(50) === 0 ? test.sequence : ++test.sequence;
  const acknowledgedBelow = Math.max(0, sequence - 20);
  test.builder.add({ session: SESSION, sequence, acknowledgedBelow }, bucketId, definition, args);
}

function applyEntry(): void {
  test.nowMs += pick(400);
  steps.push(applyStep(test, test.builder.take(test.nowMs, HIGHEST_LEVEL)));
}

/** Returns undefined if a node would reject the command before the log. Where keys are spread they get one hash tag. */
function toArguments(bucketId: number, name: string, words: readonly Word[]): Buffer[] | undefined {
  const definition = command(name);
  const args = words.map(bytes);
  if ((checkArity(definition, args.length) ?? definition.validate?.(args)) !== undefined) return undefined;
  const shape = resolveKeyShape(definition, args);
  for (let n = 0; bucketId !== 0 && n < keyCount(shape, args.length); n++)
    args[keyIndex(shape, n)] = Buffer.concat([bytes(HASH_TAG), args[keyIndex(shape, n)]!]);
  return args;
}

function addClientCommand(bucketId: number, name: string, words: readonly Word[]): void {
  const args = toArguments(bucketId, name, words);
  if (args !== undefined) add(bucketId, command(name), args);
}

/** Applies the effects of scripts and transactions, which run in a trial as they do on a leader. */
function applyTrial(bucketId: number): void {
  const queued = ['quoin.eval', ...several(pick, () => one(pick, TRIED))].flatMap((name) => {
    const args = toArguments(bucketId, name, makers[name]!(pick));
    return args === undefined ? [] : [test.queue([name, ...args], bucketId)];
  });
  const payload = test.encode(test.try(queued).logged, HIGHEST_LEVEL);
  // An entry that comes between the trial and its effects makes them outdated.
  if (pick(8) === 0) {
    addClientCommand(bucketId, 'incr', ['counter']);
    applyEntry();
  }
  steps.push(applyStep(test, payload));
}

/** Removes what has expired and what removed collections have left, as a leader does. */
function removeExpired(): void {
  test.machine.retention.findExpired(10_000, test.nowMs, (bucketId, key, version) =>
    test.builder.addControl(bucketId, command('quoin.expire'), [Buffer.from(key), bytes(version)]),
  );
}

function runPhase(bucketId: number, commands: readonly string[]): void {
  names = commands;
  const many = Array.from({ length: 600 }, (_, number) => number);
  for (const [name, ...words] of [['flushdb'], ['hset', 'large', ...many], PLACES, ...SORTED_DATA] as const)
    addClientCommand(bucketId, name, words);
  for (let entry = 0; entry < ENTRIES_PER_PHASE; entry++) {
    if (entry === 1) addClientCommand(bucketId, 'del', ['large']);
    if (pick(10) === 0) removeExpired();
    for (let left = pick(16); left > 0; left--) {
      const name = one(pick, names);
      if (!/^flush|remove-all$/.test(name) || pick(6) === 0)
        addClientCommand(bucketId, name, makers[name]!(pick));
    }
    applyEntry();
    if (pick(2) === 0) applyTrial(bucketId);
    const dump = test.machine.read(command('dump'), 0, makers.dump!(pick).map(bytes), 0);
    if (Buffer.isBuffer(dump)) DUMPS.push(dump);
  }
}

/** Random commands would never form a queue. Some of these jobs cannot start, and some completions have a wrong version. */
function runQueue(): void {
  const ready = 'queue:q:ready';
  addClientCommand(0, 'xgroup', ['create', ready, 'workers', '0', 'MKSTREAM']);
  for (let id = 1; id <= ENTRIES_PER_PHASE; id++) {
    const fields = one(pick, [
      {},
      {},
      {},
      { ticket: 'u' },
      { isStarted: true },
      { raw: 1 },
      { more: 1 },
      { raw: 'x'.repeat(40_000) },
    ]);
    const job = JSON.stringify({ raw: '1', attempts: pick(2), state: 'ready', ticket: 't', ...fields });
    addClientCommand(0, 'set', [`queue:q:job:${id}`, job]);
    addClientCommand(0, 'xadd', [ready, id, 'id', id, 'ticket', 't']);
    const earlier = pick(id);
    const version = Number(
      test.machine.read(command('quoin.version'), 0, [bytes(`queue:q:job:${earlier}`)], 0),
    );
    addClientCommand(0, 'quoin.take-jobs', [
      ...makers['quoin.take-jobs']!(pick),
      earlier,
      earlier,
      version + pick(2),
    ]);
    applyEntry();
  }
}

/** Runs commands whose arguments must fit each other. The `frequent` ones come more often. */
function runRelated(bucketId: number, related: Makers, frequent: readonly string[]): void {
  for (let entry = 0; entry < ENTRIES_PER_PHASE; entry++) {
    if (pick(10) === 0) removeExpired();
    for (let left = pick(16); left > 0; left--) {
      const name = one(pick, [...Object.keys(related), ...frequent]);
      if (name !== 'flushdb' || pick(6) === 0) addClientCommand(bucketId, name, related[name]!(pick));
    }
    applyEntry();
  }
}

/** Sessions pause until they are forgotten, and return with a retry or a new write. The last pause outlasts even their records. */
function runIdleSessions(): void {
  const sessions = ['1', '2', '3'].map((digit) => ({ session: digit.repeat(SESSION.length), sequence: 1 }));
  for (const idleHours of [0, 2, 0, 2, 2, 0, 26]) {
    for (let sweep = 0; sweep < idleHours * SWEEPS_PER_HOUR; sweep++) {
      test.nowMs += LIMITS.sessionIdleMs / SWEEPS_PER_HOUR;
      applyEntry();
    }
    for (const [at, client] of sessions.entries()) {
      client.sequence += at;
      test.builder.add({ ...client, acknowledgedBelow: 0 }, 0, command('incr'), [bytes('writes')]);
    }
    applyEntry();
  }
}

for (const bucket of [{ ...bucketOf(0), slot: TOGETHER_SLOT }, bucketOf(1, 20_000)])
  test.builder.addControl(bucket.id, command('quoin.open-bucket'), [encodeBucket(bucket)]);
applyEntry();
const ALL_NAMES = ALL_COMMANDS.map(({ name }) => name).filter((name) => !TRIAL_RESULTS.includes(name));
const findNames = (pattern: RegExp): string[] => ALL_NAMES.filter((name) => pattern.test(name));
const PHASES = [
  ...FAMILIES.map((family) => [...Object.keys(family), ...GENERIC]),
  [...findNames(/^h/), 'hset', 'hset', 'hset', ...GENERIC],
  [...findNames(/^x|^quoin\.(stream|woken)/), 'xadd', 'xadd', 'xadd', 'xreadgroup', 'xgroup'],
  [...Object.keys(WAITING_MAKERS), 'rpush', 'rpush', 'zadd', 'zadd'],
  [...findNames(/^pf/), 'pfadd', 'pfadd', 'get', ...GENERIC],
  [...findNames(/piece/), 'quoin.piece', 'quoin.piece', 'get', 'append', 'setrange', 'getrange', 'del'],
  [...findNames(/^quoin\./), 'set', 'hset', 'get'],
  ALL_NAMES,
];
for (const bucketId of [0, 1]) for (const phase of PHASES) runPhase(bucketId, phase);
runQueue();
runRelated(0, TABLE_MAKERS, ['set']);
const RESTORE_WRITES = Array.from({ length: 8 }, () => 'quoin.restorewrite');
for (const bucketId of [0, 1]) runRelated(bucketId, createRestoreMakers(test), RESTORE_WRITES);
runIdleSessions();
const path = fileURLToPath(new URL(`level-${HIGHEST_LEVEL}-run.br`, import.meta.url));
writeRun(path, steps);
process.stdout.write(`${path}\n`);
