/** Replicas of two releases apply the same entries, so the entries of a released level must have the results that its release recorded. */
import { readdirSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import { describe, expect, onTestFinished, test } from 'vitest';
import { getLevel } from '../../src/base/levels.js';
import { ALL_COMMANDS, commandById } from '../../src/commands/registry.js';
import { isArrayReply } from '../../src/keyspace/reply.js';
import { decodeReply, encodeReply } from '../../src/keyspace/reply-codec.js';
import { BatchCursor } from '../../src/store/machine/batch.js';
import { IS_CAMPAIGN } from '../support/effort.js';
import { command, plain } from '../support/nodes/test-machine.js';
import { applyStep, createMachine, type RecordedStep, readRun } from './recorded-run.js';

const FOLDER = fileURLToPath(new URL('.', import.meta.url));
/** A difference in the metadata lasts, so only a campaign compares it after each entry. */
const METADATA_INTERVAL = IS_CAMPAIGN ? 1 : 10;
const findLevels = (pattern: RegExp): number[] =>
  readdirSync(FOLDER).flatMap((name) => pattern.exec(name)?.slice(1).map(Number) ?? []);

function listCommands(payload: Buffer): string[][] {
  const commands: string[][] = [];
  for (const cursor = new BatchCursor(payload); cursor.next();)
    commands.push([
      commandById(cursor.commandId)?.name ?? '?',
      ...cursor.args.map((each) => each.toString('latin1')),
    ]);
  return commands;
}

function describeReplyDifference(recorded: RecordedStep, replayed: RecordedStep): string {
  const [before, now] = [recorded, replayed].map(({ replies }) => decodeReply(replies)).filter(isArrayReply);
  const at = before!.findIndex((reply, i) => !encodeReply(reply).equals(encodeReply(now![i]!)));
  const [words, was, is] = [listCommands(recorded.payload)[at], plain(before![at]!), plain(now![at]!)];
  return `${JSON.stringify(words)} replied ${JSON.stringify(was)}, and now ${JSON.stringify(is)}`;
}

/** Returns the first difference from the recording, or undefined when there is none. */
function replay(steps: readonly RecordedStep[]): string | undefined {
  const machine = createMachine();
  for (const [at, recorded] of steps.entries()) {
    const checksMetadata = (steps.length - 1 - at) % METADATA_INTERVAL === 0;
    const replayed = applyStep(machine, recorded.payload, checksMetadata ? undefined : recorded.metadata);
    if (!replayed.replies.equals(recorded.replies)) return describeReplyDifference(recorded, replayed);
    for (const part of ['records', 'metadata'] as const)
      if (replayed[part] !== recorded[part])
        return `the ${part} differ after ${JSON.stringify(listCommands(recorded.payload))}`;
  }
  return undefined;
}

describe.each(findLevels(/^level-(\d+)\.txt$/))('the recorded run of level %i', (level) => {
  const steps = readRun(`${FOLDER}level-${level}-run.br`);

  test('has the same replies, records and metadata', () => {
    const advice =
      'change behaviour only from the next level on: see "Something new between nodes" in docs/internals/recipes.md';
    expect(replay(steps), advice).toBeUndefined();
  });

  test('has every command of its level', () => {
    const recorded = new Set(steps.flatMap(({ payload }) => listCommands(payload).map(([name]) => name)));
    const names = ALL_COMMANDS.filter((each) => getLevel(each) <= level).map(({ name }) => name);
    expect(names.filter((name) => !recorded.has(name))).toEqual([]);
  });

  test.each([
    ['a reply', 'strlen', 'exists', /^\["strlen",.* replied /],
    ['only what is stored', 'rpush', 'lpush', /^the records differ after /],
  ])('shows a command that changes %s', (_what, changed, replacement, difference) => {
    const definition = command(changed);
    const { execute } = definition;
    Reflect.set(definition, 'execute', command(replacement).execute);
    onTestFinished(() => void Reflect.set(definition, 'execute', execute));
    expect(replay(steps)).toMatch(difference);
  });
});
