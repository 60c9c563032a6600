/**
 * The part `release`: this build beside the last release. The speed of a shared machine drifts within seconds, so the two alternate
 * in many short runs, and their totals are compared.
 */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Part, Run } from '../compare/part.js';
import { measureInRounds, type Samples } from '../compare/rounds.js';
import { QUOIN } from '../support/checkout.js';
import { findReleasePackage, readRelease, unpackRelease } from '../support/releases.js';
import { temporaryDirectory } from '../support/temporary-directory.js';
import type { Build } from '../tail/builds.js';
import { COST_ROWS } from './cost-rows.js';
import { RATE_ROWS } from './rate-rows.js';
import type { ReleaseRow, RowSample } from './row.js';

const LAST_RELEASE = '0.5.0';
const RUN_SECONDS = 0.4;
const ROWS = [...RATE_ROWS, ...COST_ROWS];
export const RELEASE_ROW_NAMES = ROWS.map(({ name }) => name);

interface RowFigures extends Pick<ReleaseRow, 'name' | 'unit'> {
  /** The sum of the samples of each build. */
  readonly totals: readonly RowSample[];
}

export interface ReleaseFigures {
  readonly builds: readonly string[];
  readonly rows: readonly RowFigures[];
}

function sumSamples(samples: readonly RowSample[]): RowSample {
  const total: { -readonly [Field in keyof RowSample]: RowSample[Field] } = { amount: 0, weight: 0 };
  for (const sample of samples)
    for (const field of Object.keys(sample) as (keyof RowSample)[])
      total[field] = (total[field] ?? 0) + (sample[field] ?? 0);
  return total;
}

async function measureRow(run: Run, row: ReleaseRow, builds: readonly Build[]): Promise<RowFigures> {
  const { options } = run;
  const isRate = row.unit === '1/s';
  const { rounds: wanted = row.rounds } = options.release;
  const rounds = isRate ? wanted : Math.min(wanted, row.rounds);
  const contenders = builds.map((build) => ({
    name: build.name,
    seconds: RUN_SECONDS,
    warmUpSeconds: isRate ? options.seconds : 0,
    start: () => row.start(build, options),
  }));
  const quietRun = { options: { ...options, rounds }, attempt: run.attempt, say: () => {} };
  const samples: Samples<RowSample> = {};
  for (const together of row.isSequential === true ? contenders.map((one) => [one]) : [contenders])
    Object.assign(samples, await measureInRounds(quietRun, together, 'mirrored'));
  const totals = builds.map(({ name }) => {
    const own = samples[name]?.[row.name] ?? [];
    if (own.length < rounds) throw new Error(`${name} has completed ${own.length} of ${rounds} rounds`);
    return sumSamples(own);
  });
  return { name: row.name, unit: row.unit, totals };
}

function formatRow({ name, unit, totals }: RowFigures): string[] {
  const isRate = unit === '1/s';
  const [ours = 0, theirs = 0] = totals.map(({ amount, weight }) => amount / weight);
  const formatUsage = (field: 'leaderSeconds' | 'followerSeconds'): string[] =>
    totals.flatMap(({ [field]: seconds, amount, weight }) =>
      seconds === undefined ? [] : ((seconds * 1e6) / (isRate ? amount : weight)).toFixed(1),
    );
  const pairs = [
    formatUsage('leaderSeconds'),
    formatUsage('followerSeconds'),
    totals.flatMap(({ checkpoints }) => checkpoints ?? []),
  ];
  return [
    `${name}, ${unit}`,
    ...[ours, theirs].map((figure) => figure.toFixed(isRate ? 0 : 1)),
    (isRate ? ours / theirs : theirs / ours).toFixed(2),
    ...pairs.map((pair) => pair.join(' / ') || '–'),
  ];
}

export const lastRelease: Part<ReleaseFigures> = {
  name: 'release',
  packages: () => ['redis-tools'],
  findReasonToSkip: ({ release }) =>
    release.folder !== undefined || existsSync(findReleasePackage(LAST_RELEASE))
      ? undefined
      : 'only a checkout has the last release; name a built one with --release',
  async measure(run) {
    const { folder, isAgainstItself, rows: chosen } = run.options.release;
    const directory = temporaryDirectory('quoin-bench-release-');
    try {
      const { version, program } =
        folder === undefined
          ? unpackRelease(LAST_RELEASE, join(directory.path, 'release'))
          : readRelease(resolve(folder));
      if (!existsSync(program)) throw new Error(`the release is not built: ${program} is missing`);
      const builds = [
        isAgainstItself
          ? { name: `copy of ${version}`, script: program }
          : { name: 'this build', script: QUOIN },
        { name: `release ${version}`, script: program },
      ];
      const rows: RowFigures[] = [];
      for (const row of ROWS.filter(({ name }) => chosen.has(name)))
        await run.attempt(row.name, async () => {
          const figures = await measureRow(run, row, builds);
          rows.push(figures);
          run.say(formatRow(figures).join('  '));
        });
      return { builds: builds.map(({ name }) => name), rows };
    } finally {
      await directory.remove();
    }
  },
  tables: ({ builds, rows }) => [
    {
      title:
        'Totals of two builds, with the processor time for a request (a gain above 1: the first is better)',
      rows: [['', ...builds, 'gain', 'leader, µs', 'follower, µs', 'checkpoints'], ...rows.map(formatRow)],
    },
  ],
};
