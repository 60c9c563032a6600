/**
 * Tests that the simulator finds planted bugs, each with the checker that it names. The run that has found one is repeated without
 * it, and must pass. A campaign seeks all of them, and `npm run test:full` those that have a scripted run or a narrow focus.
 * The first seed nearly always finds these. Any change of the code shifts the timing of a seed, so further ones are tried if it does not.
 */
import { isDeepStrictEqual } from 'node:util';
import { describe, expect, it } from 'vitest';
import type { Mutation } from '../../sim/mutations/mutation.js';
import { type RunOptions, runSimulation } from '../../sim/run.js';
import { IS_CAMPAIGN } from '../support/effort.js';
import { SCRIPTED_RUNS } from './scripted-runs.js';

/** Most bugs show in short runs. */
const STEPS = 8000;
/** Where they do not, runs are longer from some seed on. */
const SHORT_RUNS = 6;
const LONG_STEPS = 30_000;
/** A shorter timeout than usual, since a planted bug can block progress. */
const DEADLINE_MS = 20_000;
/** Seeds within which a bug must be found; most are found by the first or second. */
const MAX_SEEDS = 60;

/** Several bugs are found by the same run, which need pass only once without them. */
const passedControls: RunOptions[] = [];

export function needsLuck({ name, firstSeed, steps }: Mutation): boolean {
  return SCRIPTED_RUNS[name] === undefined && (firstSeed !== undefined || steps !== undefined);
}

function withScriptedRun(mutation: Mutation): Mutation {
  const { name, sentence, checker } = mutation;
  const run = IS_CAMPAIGN ? undefined : SCRIPTED_RUNS[name];
  return run === undefined ? mutation : { name, sentence, checker, apply: () => mutation.apply(), ...run };
}

function toRunOptions(
  { focus, scenario, nodes = 5, firstSeed = 1, steps = STEPS }: Mutation,
  attempt: number,
): RunOptions {
  // A node that is refilled at a limited rate needs the usual time.
  const timeout = focus.quorum?.repairBytesPerSecond === undefined ? { timeoutMs: DEADLINE_MS } : {};
  const run = { seed: String(firstSeed + attempt), nodes, focus, scenario, ...timeout };
  // A scenario takes as many steps as it needs.
  if (scenario !== undefined) return { ...run, steps: 0 };
  return { ...run, steps: attempt < SHORT_RUNS ? steps : Math.max(steps, LONG_STEPS) };
}

async function findCatchingRun(mutation: Mutation): Promise<RunOptions> {
  const outcomes = new Set<string>();
  const restore = mutation.apply();
  try {
    for (let attempt = 0; attempt < MAX_SEEDS; attempt++) {
      const options = toRunOptions(mutation, attempt);
      const { violation } = await runSimulation({ ...options, soughtChecker: mutation.checker });
      if (violation?.checker === mutation.checker) return options;
      outcomes.add(violation?.checker ?? 'no violation');
    }
  } finally {
    restore();
  }
  throw new Error(
    `'${mutation.checker}' does not catch it within ${MAX_SEEDS} seeds: ${[...outcomes].join(', ')}`,
  );
}

export function describeCatching(planted: readonly Mutation[]): void {
  const sought = planted.filter((mutation) => IS_CAMPAIGN || !needsLuck(mutation)).map(withScriptedRun);
  describe('the simulator catches', () => {
    it.each(sought.map((mutation) => [mutation.name, mutation.checker, mutation] as const))(
      '%s by %s',
      async (_name, _checker, mutation) => {
        const options = await findCatchingRun(mutation);
        if (passedControls.some((passed) => isDeepStrictEqual(passed, options))) return;
        const { violation } = await runSimulation(options);
        expect(violation, `seed ${options.seed} without the bug`).toBeUndefined();
        passedControls.push(options);
      },
    );
  });
}
