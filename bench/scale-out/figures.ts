/** The table and the plots of `scale-out`. Each figure is the median of the rounds, and each ratio compares with the smallest cluster. */
import { type Table, thousands } from '../compare/table.js';
import type { Command } from '../load/pipelined-load.js';
import type { Line, Plot } from '../support/plot.js';
import { median } from '../support/statistics.js';

/** Clusters of twelve and three such nodes fit on two cores together with their clients. */
export const SCALE_OUT_CORE_SHARE = 0.1;

export interface ScaleOutSample {
  readonly ratePerSecond: number;
  /** Processor time of all nodes for each request. */
  readonly processorMicros: number;
  /** How much of their share of a core the nodes have used, from 0 to 1. */
  readonly nodeUtilization: number;
  /** How busy all cores of the real machine were, from 0 to 1. */
  readonly machineUtilization: number;
}

/** One load on one cluster. */
export interface LoadFigures {
  readonly name: string;
  readonly command: Command;
  readonly nodes: number;
  readonly samples: readonly ScaleOutSample[];
  /** The cluster of the smallest size that was loaded at the same time. */
  readonly baseline?: LoadFigures;
}

/** The real machine was the limit when the nodes used less than this of their share while it was busier than that. */
const SATURATED_NODES = 0.95;
const SATURATED_MACHINE = 0.85;

const findMedian = ({ samples }: LoadFigures, quantity: keyof ScaleOutSample): number =>
  median(samples.map((sample) => sample[quantity]));

const isLimitedByMachine = (load: LoadFigures): boolean =>
  findMedian(load, 'nodeUtilization') < SATURATED_NODES &&
  findMedian(load, 'machineUtilization') > SATURATED_MACHINE;

const listSizes = (figures: readonly LoadFigures[]): number[] => [
  ...new Set(figures.map(({ nodes }) => nodes)),
];

/** Returns the figures of each load, from the smallest cluster to the largest. */
function groupByLoad(figures: readonly LoadFigures[]): LoadFigures[][] {
  return figures
    .filter(({ nodes }) => nodes === figures[0]!.nodes)
    .map(({ name, command }) => figures.filter((each) => each.name === name && each.command === command));
}

const computeRatio = (load: LoadFigures, smallest: LoadFigures): number =>
  findMedian(load, 'ratePerSecond') / findMedian(load.baseline ?? smallest, 'ratePerSecond');

/** Returns the rate of a command's first load in the largest cluster, as a multiple of that in the smallest. */
export function computeSpeedup(figures: readonly LoadFigures[], command: Command): number {
  const [row] = groupByLoad(figures.filter((load) => load.command === command));
  return row === undefined ? Number.NaN : computeRatio(row.at(-1)!, row[0]!);
}

function formatCell(load: LoadFigures, smallest: LoadFigures): string {
  const rate = thousands(findMedian(load, 'ratePerSecond'));
  const cell = `${rate}, ${computeRatio(load, smallest).toFixed(2)} ×, ${findMedian(load, 'processorMicros').toFixed(0)} µs`;
  return isLimitedByMachine(load) ? `${cell} †` : cell;
}

export function buildScaleOutTable(figures: readonly LoadFigures[]): Table {
  const sizes = listSizes(figures);
  const title = `Requests a second, ratio to ${sizes[0]} nodes, and CPU time of a request`;
  const note = figures.some(isLimitedByMachine)
    ? ' (†: the machine was too busy to give the nodes their share)'
    : '';
  return {
    title: title + note,
    rows: [
      ['', ...sizes.map((nodes) => `${nodes} nodes`)],
      ...groupByLoad(figures).map((row) => [
        `${row[0]!.command}, ${row[0]!.name}`,
        ...row.map((load) => formatCell(load, row[0]!)),
      ]),
    ],
  };
}

export function buildScaleOutPlots(figures: readonly LoadFigures[]): Record<string, Plot> {
  const sizes = listSizes(figures);
  const ideal: Line = {
    name: 'ideal',
    isDashed: true,
    points: sizes.map((nodes) => [nodes, nodes / sizes[0]!]),
  };
  const buildPlot = (what: string, command: Command): Plot => ({
    title: `${what} a second, as a multiple of the rate of ${sizes[0]} nodes`,
    x: `nodes, each with ${SCALE_OUT_CORE_SHARE} of a core`,
    lines: [
      ideal,
      ...groupByLoad(figures.filter((load) => load.command === command)).map(
        (row): Line => ({
          name: row[0]!.name,
          points: row.map((load) => [load.nodes, computeRatio(load, row[0]!)]),
        }),
      ),
    ],
  });
  return {
    'bench-scale-out-writes': buildPlot('Writes', 'SET'),
    'bench-scale-out-reads': buildPlot('Reads', 'GET'),
  };
}
