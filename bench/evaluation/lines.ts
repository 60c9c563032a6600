/**
 * The common shape of the evaluation's figures: at each point (a sync setting, a number of clients, ...) several lines (a
 * replication, a kind of request) are measured in turns, several times each.
 */
import type { Table } from '../compare/table.js';
import type { LoadResult } from '../load/generator.js';
import type { MachineCluster, MachinesLoad } from '../load/machine-cluster.js';
import type { Plot } from '../support/plot.js';
import { type Estimate, estimate } from '../support/statistics.js';

export interface LineSample {
  readonly ratePerSecond: number;
  readonly meanMs: number;
  /** Processor time of all nodes for each request. */
  readonly processorMicros: number;
}

export interface Point {
  readonly x: string;
  readonly lines: Readonly<Record<string, readonly LineSample[]>>;
}

/** The loads, keyed by the name of their line. */
export type LineLoads = Readonly<Record<string, Pick<MachinesLoad, 'clients' | 'options'>>>;

export interface Repetition {
  readonly rounds: number;
  readonly durationMs: number;
}

function toSample({ ratePerSecond, latencyMs, processorMicros = Number.NaN }: LoadResult): LineSample {
  return { ratePerSecond, meanMs: latencyMs.mean, processorMicros };
}

/** A warm-up step lasts one load duration for each this many nodes. */
const NODES_WARMED_AT_ONCE = 3;
/** Nodes count as warm when a request still costs this share of what it cost a step before. */
const STEADY_SHARE = 0.9;

async function sampleLine(cluster: MachineCluster, line: string, load: MachinesLoad): Promise<LineSample> {
  const figures = await cluster.load(load);
  if (figures.errors > 0) throw new Error(`${line}: ${figures.errors} requests were refused`);
  return toSample(figures);
}

/**
 * Each node compiles its code under load, which takes minutes where a dozen nodes share two processors. So the loads run until requests
 * become no cheaper, for as many steps as there are rounds at most.
 */
async function warmUp(cluster: MachineCluster, loads: LineLoads, repetition: Repetition): Promise<void> {
  const durationMs = repetition.durationMs * Math.ceil(cluster.nodes.length / NODES_WARMED_AT_ONCE);
  let microsBefore = Number.POSITIVE_INFINITY;
  for (let step = 0; step < repetition.rounds; step++) {
    let micros = 0;
    for (const [line, load] of Object.entries(loads))
      micros += (await sampleLine(cluster, line, { ...load, durationMs })).processorMicros;
    if (micros >= microsBefore * STEADY_SHARE) return;
    microsBefore = micros;
  }
}

/** Measures all lines of one point on a running cluster, after a warm-up. */
export async function measureLines(
  cluster: MachineCluster,
  loads: LineLoads,
  repetition: Repetition,
): Promise<Point['lines']> {
  const { rounds, durationMs } = repetition;
  const lines: Record<string, LineSample[]> = {};
  await warmUp(cluster, loads, repetition);
  for (let round = 0; round < rounds; round++)
    for (const [line, load] of Object.entries(loads)) {
      lines[line] ??= [];
      lines[line].push(await sampleLine(cluster, line, { ...load, durationMs }));
    }
  return lines;
}

const QUANTITIES = {
  rate: { unit: 'requests a second', of: ({ ratePerSecond }: LineSample) => ratePerSecond, digits: 0 },
  latency: { unit: 'ms', of: ({ meanMs }: LineSample) => meanMs, digits: 2 },
  processor: { unit: 'µs of processor', of: ({ processorMicros }: LineSample) => processorMicros, digits: 0 },
} as const;
export type Quantity = keyof typeof QUANTITIES;

function formatEstimate({ mean, margin }: Estimate, quantity: Quantity): string {
  const { digits } = QUANTITIES[quantity];
  const show = (value: number): string =>
    value.toLocaleString('en', { minimumFractionDigits: digits, maximumFractionDigits: digits });
  return Number.isFinite(margin) ? `${show(mean)} ± ${show(margin)}` : show(mean);
}

/** Means with half the width of their 95 % intervals. */
export function linesTable(title: string, points: readonly Point[], quantities: readonly Quantity[]): Table {
  const lines = Object.keys(points[0]?.lines ?? {});
  const columns = lines.flatMap((line) => quantities.map((quantity) => ({ line, quantity })));
  return {
    title,
    rows: [
      ['', ...columns.map(({ line, quantity }) => `${line}, ${QUANTITIES[quantity].unit}`)],
      ...points.map((point) => [
        point.x,
        ...columns.map(({ line, quantity }) =>
          formatEstimate(estimate((point.lines[line] ?? []).map(QUANTITIES[quantity].of)), quantity),
        ),
      ]),
    ],
  };
}

export function linesPlot(title: string, x: string, points: readonly Point[], quantity: Quantity): Plot {
  return {
    title,
    x,
    ticks: points.map((point) => point.x),
    lines: Object.keys(points[0]?.lines ?? {}).map((name) => ({
      name,
      points: points.map((point, position) => {
        const { mean, margin } = estimate((point.lines[name] ?? []).map(QUANTITIES[quantity].of));
        return [position, mean, Number.isFinite(margin) ? margin : 0];
      }),
    })),
  };
}
