/** The part `tail`: the slow moments of a cluster, during a checkpoint and after a rest. */
import type { Part } from '../compare/part.js';
import { formatMedian, measureInRounds, type Samples } from '../compare/rounds.js';
import type { Table } from '../compare/table.js';
import { QUOIN } from '../support/checkout.js';
import { CLIENTS } from '../types/commands.js';
import { createRestedScripter, type RestSample } from './rested-scripts.js';
import { createSteadyWriter, SETS_PER_SECOND, type TailSample } from './steady-writes.js';

export interface TailFigures {
  readonly keys: number;
  readonly checkpointSeconds: number;
  readonly writes: Samples<TailSample>;
  readonly restSeconds: number;
  readonly scripts: Samples<RestSample>;
}

/** Each build has a single load. */
const listByBuild = <Sample>(samples: Samples<Sample>): [string, Sample[]][] =>
  Object.entries(samples).map(([build, loads]) => [build, Object.values(loads).flat()]);

function tabulateWrites({ keys, checkpointSeconds, writes }: TailFigures): Table {
  const [rate, keyCount] = [SETS_PER_SECOND, keys].map((count) => count.toLocaleString('en-US'));
  return {
    title: `Latency of ${rate} SET a second over ${keyCount} keys, with a checkpoint every ${checkpointSeconds} s, ms: medians`,
    rows: [
      ['', 'p50', 'p99', 'p99.9', 'max', 'p99.9 of each round', 'errors in all'],
      ...listByBuild(writes).map(([build, samples]) => [
        build,
        ...(['p50', 'p99', 'p999', 'max'] as const).map((name) =>
          formatMedian(samples, ({ latencyMs }) => latencyMs[name], 1),
        ),
        samples.map(({ latencyMs }) => latencyMs.p999.toFixed(0)).join(', '),
        String(samples.reduce((sum, { errors }) => sum + errors, 0)),
      ]),
    ],
  };
}

function tabulateScripts({ restSeconds, scripts }: TailFigures): Table {
  return {
    title: `Scripts a second by ${CLIENTS} clients after a rest of ${restSeconds} s: medians`,
    rows: [
      ['', 'first half second', 'warm', 'ratio'],
      ...listByBuild(scripts).map(([build, samples]) => [
        build,
        formatMedian(samples, ({ firstRate }) => firstRate, 0),
        formatMedian(samples, ({ warmRate }) => warmRate, 0),
        formatMedian(samples, ({ firstRate, warmRate }) => firstRate / warmRate, 2),
      ]),
    ],
  };
}

export const tail: Part<TailFigures> = {
  name: 'tail',
  packages: () => ['redis-tools'],
  async measure(run) {
    const { keys, checkpointSeconds, restSeconds } = run.options.tail;
    const build = { name: 'quoin', script: QUOIN };
    const writes = await measureInRounds(run, [createSteadyWriter(build, keys, checkpointSeconds)]);
    const rested = createRestedScripter(build, restSeconds * 1000, run.options.seconds / 2);
    return { keys, checkpointSeconds, writes, restSeconds, scripts: await measureInRounds(run, [rested]) };
  },
  tables: (figures) =>
    [tabulateWrites(figures), tabulateScripts(figures)].filter(({ rows }) => rows.length > 1),
};
