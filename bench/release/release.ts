/** The part `release`: this build beside the last release, by the totals of many short runs. */
import { existsSync } from 'node:fs';
import { join, resolve } from 'node:path';
import type { Part, Run } from '../compare/part.js';
import { computeChargedRate, measureTotals, sumSamples, type Usage } from '../compare/totals.js';
import { QUOIN } from '../support/checkout.js';
import { findReleasePackage, LAST_RELEASE, readRelease, unpackRelease } from '../support/releases.js';
import { temporaryDirectory } from '../support/temporary-directory.js';
import type { Build } from '../tail/builds.js';
import { APPLICATION_ROWS } from './application-rows.js';
import { COST_ROWS } from './cost-rows.js';
import { HTTP_ROWS } from './http-rows.js';
import { PAUSE_ROW } from './pause-row.js';
import { RATE_ROWS } from './rate-rows.js';
import type { ReleaseRow, RowSample } from './row.js';

const ROWS = [...APPLICATION_ROWS, ...RATE_ROWS, ...HTTP_ROWS, ...COST_ROWS, PAUSE_ROW];
export const RELEASE_ROW_NAMES = ROWS.map(({ name }) => name);

interface RowFigures extends Pick<ReleaseRow, 'name' | 'unit'> {
  /** The sum of the samples of each build. */
  readonly totals: readonly (RowSample & Usage)[];
}

export interface ReleaseFigures {
  readonly builds: readonly string[];
  readonly rows: readonly RowFigures[];
}

async function measureRow(run: Run, row: ReleaseRow, builds: readonly Build[]): Promise<RowFigures> {
  const { options } = run;
  const { maxRounds, runSeconds } = row;
  const pairs = row.needsFreshPairs === true ? options.release.pairs : 1;
  const { rounds, writeSeconds } = options.shortRuns;
  const schedule =
    maxRounds === undefined
      ? { rounds: Math.ceil(rounds / pairs), writeSeconds: writeSeconds / pairs, runSeconds }
      : { rounds: Math.min(rounds, maxRounds), writeSeconds: 0 };
  const contenders = builds.map((build) => ({
    name: build.name,
    warmUpSeconds: maxRounds === undefined ? options.seconds : 0,
    start: () => row.start(build, options),
  }));
  const byPair: Record<string, Record<string, RowSample & Usage>>[] = [];
  for (let pair = 0; pair < pairs; pair++) {
    const order = pair % 2 === 0 ? contenders : contenders.toReversed();
    byPair.push(await measureTotals({ ...run, say: () => {} }, order, schedule));
  }
  const totals = builds.map(({ name }) => {
    const samples = byPair.flatMap((byBuild) => byBuild[name]?.[row.name] ?? []);
    if (samples.length < pairs) throw new Error(`${name} has not completed all rounds`);
    const total = sumSamples(samples);
    return maxRounds === undefined
      ? total
      : { ...total, cpuSeconds: total.leaderSeconds ?? 0, backgroundSeconds: 0 };
  });
  return { name: row.name, unit: row.unit, totals };
}

function formatRow({ name, unit, totals }: RowFigures): string[] {
  const isRate = unit === '1/s';
  const [ours = 0, theirs = 0] = totals.map(computeChargedRate);
  const formatUsage = (field: 'cpuSeconds' | 'leaderSeconds' | 'followerSeconds'): string[] =>
    totals.flatMap(({ [field]: seconds, amount, weight }) =>
      seconds === undefined ? [] : ((seconds * 1e6) / (isRate ? amount : weight)).toFixed(1),
    );
  const [ourCpu = 0, theirCpu = 0] = totals.map(
    ({ cpuSeconds, amount, weight }) => cpuSeconds / (isRate ? amount : weight),
  );
  const pairs = [
    ourCpu > 0 ? formatUsage('cpuSeconds') : [],
    ourCpu > 0 ? [(theirCpu / ourCpu).toFixed(2)] : [],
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
      title: 'Totals of two builds, with the CPU time for a request (a gain above 1: the first is better)',
      rows: [
        ['', ...builds, 'gain', 'CPU, µs', 'CPU gain', 'leader, µs', 'follower, µs', 'checkpoints'],
        ...rows.map(formatRow),
      ],
    },
  ],
};
