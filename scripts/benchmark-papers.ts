/**
 * The figures that the papers give in their text, and their comparison with Quoin's. Each sentence is computed from the stored
 * results. The papers used other machines, so only ratios and trends are compared.
 */
import type { Table } from '../bench/compare/table.js';
import { estimateSpeedup, type GroupFigures } from '../bench/evaluation/groups.js';
import { estimateLine, formatEstimate, type Point } from '../bench/evaluation/lines.js';
import type { TestCaseResult } from '../bench/evaluation/test-cases.js';
import { type ComparisonFigures, judgeComparison } from '../bench/optimizations/figures.js';
import { computeDeviation, type RingLoad } from '../bench/placement/ring-load.js';
import type { Estimate } from '../bench/support/statistics.js';
import type { Presentation } from './benchmark-section.js';

/** The requests a second of 1 and 4 clients in the paper's section "Benchmarks", by the matching line of `shards`. */
const SHARD_RATES: Readonly<Record<string, readonly [number, number]>> = {
  'lmdb writes': [46.4, 49],
  'lmdb writes, no fsync': [3848.7, 10_043.2],
  'lmdb reads': [6423.6, 15_802.5],
  'rocksdb writes, no fsync': [6275.1, 14_304.8],
  'rocksdb reads': [6381, 17_425.9],
};

/** The shares of three machines in TaiKV's section "Evaluation", by the number of virtual nodes. */
const RING_SHARES: Readonly<Record<number, readonly number[]>> = {
  1: [0.739, 0.109, 0.152],
  5: [0.355, 0.387, 0.258],
  10: [0.371, 0.28, 0.349],
  20: [0.313, 0.305, 0.382],
};

const ONE: Estimate = { mean: 1, margin: 0 };

const isAbove = (high: Estimate, low: Estimate): boolean => high.mean - high.margin > low.mean + low.margin;

interface Claim {
  /** The paper finds `high` above `low`. */
  readonly high: Estimate;
  readonly low: Estimate;
  /** Quoin agrees only in direction if its ratio is less than half of this one. */
  readonly publishedRatio?: number;
  readonly describe: (ratio: string) => string;
}

/** Returns the sentence about a claim, or none if one of its sides was not measured. */
function judgeClaim({ high, low, publishedRatio = 0, describe }: Claim): string[] {
  const ratio = high.mean / low.mean;
  if (Number.isNaN(ratio)) return [];
  const finding = describe(ratio.toFixed(1));
  if (isAbove(high, low))
    return [`Quoin agrees${ratio < publishedRatio / 2 ? ' only in direction' : ''}: ${finding}.`];
  if (isAbove(low, high)) return [`Quoin disagrees: ${finding}.`];
  return [`Quoin does not confirm it: ${finding}, which is within noise.`];
}

export function concludeOptimizations(figures: readonly ComparisonFigures[]): string[] {
  const verdicts = figures.filter(({ subject }) => subject === 'optimization').map(judgeComparison);
  const gains = verdicts.filter((verdict) => verdict === 'better').length;
  return [`The authors expect gains, and Quoin shows one in ${gains} of ${verdicts.length} rows.`];
}

function tabulateShards(points: readonly Point[]): Table {
  return {
    title: 'Requests a second',
    rows: [
      ['', 'paper, 1 client', 'paper, 4 clients', ...points.map(({ x }) => `Quoin, ${x}`)],
      ...Object.keys(points[0]!.lines).map((line) => [
        line,
        ...(SHARD_RATES[line]?.map((rate) => Math.round(rate).toLocaleString('en')) ?? ['–', '–']),
        ...points.map((point) => formatEstimate(estimateLine(point, line, 'rate'), 0)),
      ]),
    ],
  };
}

export function compareShards(points: readonly Point[]): Presentation {
  const [one, four] = points;
  const synced = estimateLine(one, 'lmdb writes', 'rate');
  const compareLine = (line: string, base: string, change: string): string[] => {
    const publishedRatio = SHARD_RATES[line]![0] / SHARD_RATES[base]![0];
    const high = estimateLine(one, line, 'rate');
    const verdict = judgeClaim({
      high,
      low: estimateLine(one, base, 'rate'),
      publishedRatio,
      describe: (ratio) => `its factor is ${ratio}`,
    });
    return verdict.flatMap((sentence) => [
      `- In the paper, ${change} makes one writer ${Number(publishedRatio.toPrecision(2))} times as fast.`,
      `  ${sentence}`,
    ]);
  };
  const concurrent = estimateLine(four, 'lmdb writes', 'rate');
  const gain = (concurrent.mean / synced.mean).toFixed(1);
  return {
    tables: [tabulateShards(points)],
    conclusion: [
      ...compareLine('lmdb writes, no fsync', 'lmdb writes', 'skipping fsync'),
      ...compareLine(
        'rocksdb writes, no fsync',
        'lmdb writes, no fsync',
        'an LSM tree instead of the unsynced B+tree',
      ),
      '  Both of its engines commit through the same log; [larger stores](../reference/engines.md#measurements) tell them apart.',
      '- In the paper, four clients get hardly more synced B+tree writes than one.',
      isAbove(concurrent, synced)
        ? `  Quoin disagrees: they get ${gain} times as many.`
        : `  In Quoin they get ${gain} times as many, which is no gain beyond noise.`,
    ],
  };
}

export function compareRings(loads: readonly RingLoad[]): Presentation {
  const ticks = loads.map(({ virtualNodes }) => String(virtualNodes));
  const paper = loads.map(
    ({ virtualNodes }) => 100 * computeDeviation(RING_SHARES[virtualNodes]!, [1 / 3, 1 / 3, 1 / 3]),
  );
  const own = loads.map(({ deviation }) => 100 * deviation);
  const series = Object.entries({ TaiKV: paper, Quoin: own });
  const title = 'Standard deviation of the shares, %';
  return {
    tables: [
      {
        title,
        rows: [
          ['virtual nodes', ...ticks],
          ...series.map(([name, values]) => [name, ...values.map((value) => value.toFixed(1))]),
        ],
      },
    ],
    plots: {
      'bench-ring-deviation': {
        title,
        x: 'virtual nodes for each machine',
        ticks,
        lines: series.map(([name, values]) => ({ name, points: [...values.entries()] })),
      },
    },
    conclusion: judgeClaim({
      high: { mean: own[0]!, margin: 0 },
      low: { mean: own.at(-1)!, margin: 0 },
      publishedRatio: paper[0]! / paper.at(-1)!,
      describe: (ratio) =>
        `${ticks.at(-1)} virtual nodes divide the deviation by ${ratio}, and the paper's by ${(paper[0]! / paper.at(-1)!).toFixed(1)}`,
    }),
  };
}

export function concludeGroups(figures: readonly GroupFigures[]): string[] {
  const impossible = figures.find((size) => isAbove(estimateSpeedup(size), { mean: size.groups, margin: 0 }));
  if (impossible !== undefined)
    return [
      `The ratio of ${impossible.groups} groups is above the ideal. That is a fault of the method, so this run proves nothing.`,
    ];
  const largest = figures.at(-1)!;
  const speedup = estimateSpeedup(largest);
  return judgeClaim({
    high: speedup,
    low: ONE,
    describe: (ratio) =>
      speedup.mean > largest.groups
        ? `the interval of ${largest.groups} groups includes the ideal ratio`
        : `${largest.groups} groups serve ${ratio} times the writes of one`,
  });
}

/** The paper reports a severe loss without a figure, which is taken to mean more than half of the rate. */
export function concludeDisk(points: readonly Point[]): string[] {
  const findRate = (what: string): Estimate =>
    estimateLine(
      points.find(({ x }) => x.includes(what)),
      'mencius',
      'rate',
    );
  const [unsynced, synced] = [findRate('nothing'), findRate('log')];
  const percent = Math.round(100 * (1 - synced.mean / unsynced.mean));
  if (Number.isNaN(percent)) return [];
  const checkpointed = findRate('checkpoints');
  return [
    isAbove(unsynced, checkpointed)
      ? `Checkpoints cost Quoin's Mencius ${Math.round(100 * (1 - checkpointed.mean / unsynced.mean))} % of its rate.`
      : 'Quoin agrees on checkpoints: they cost Mencius nothing beyond noise.',
    isAbove(unsynced, synced)
      ? `On the log it ${percent > 50 ? 'agrees' : 'agrees only in direction'}: syncing costs ${percent} % of the rate.`
      : 'It does not confirm the cost of the log, which is within noise.',
  ];
}

export function concludeLatency(points: readonly Point[]): string[] {
  const busiest = points.at(-1)!;
  return judgeClaim({
    high: estimateLine(busiest, 'mencius', 'latency'),
    low: estimateLine(points[0], 'mencius', 'latency'),
    describe: (ratio) => `with Mencius, ${busiest.x} wait ${ratio} times as long as one`,
  });
}

export function concludeTestCases(results: readonly TestCaseResult[]): string[] {
  const passed = results.filter(({ hasPassed }) => hasPassed).length;
  return [
    `Quoin ${passed === results.length ? 'agrees' : 'disagrees'}: it passes ${passed} of ${results.length}.`,
  ];
}
