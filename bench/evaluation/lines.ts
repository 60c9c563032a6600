/**
 * The common shape of the evaluation's figures: at each point (a sync setting, a number of clients, ...) several lines (a
 * replication, a kind of request) are measured in turns, several times each.
 */
import type { Run } from '../compare/part.js';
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

interface LineLoad extends Pick<MachinesLoad, 'clients' | 'options'> {
  readonly cluster: Pick<MachineCluster, 'nodes' | 'load'>;
}

/** The loads, keyed by the name of their line. */
export type LineLoads = Readonly<Record<string, LineLoad>>;

function toSample({ ratePerSecond, latencyMs, processorMicros = Number.NaN }: LoadResult): LineSample {
  return { ratePerSecond, meanMs: latencyMs.mean, processorMicros };
}

/** A warm-up step lasts one load duration for each this many nodes. */
const NODES_WARMED_AT_ONCE = 3;
/** Nodes count as warm when a request still costs this share of what it cost a step before. */
const STEADY_SHARE = 0.9;
const MAX_WARM_UP_STEPS = 3;

/** Each node compiles its code under load, so the loads run until requests become no cheaper. */
async function warmUp({ options: { rounds, loadMs } }: Run, loads: LineLoads): Promise<void> {
  let microsBefore = Number.POSITIVE_INFINITY;
  for (let step = 0; step < Math.min(rounds, MAX_WARM_UP_STEPS); step++) {
    let micros = 0;
    for (const { cluster, ...load } of Object.values(loads)) {
      const durationMs = loadMs * Math.ceil(cluster.nodes.length / NODES_WARMED_AT_ONCE);
      micros += toSample(await cluster.load({ ...load, durationMs })).processorMicros;
    }
    if (micros >= microsBefore * STEADY_SHARE) return;
    microsBefore = micros;
  }
}

/**
 * Warms up with the last point, which must be the busiest. Each round then samples every line of every point, so a drift of the
 * machine affects them all. A sample with failed requests, as after a leader change, is reported and left out.
 */
export async function measurePoints(run: Run, loads: Readonly<Record<string, LineLoads>>): Promise<Point[]> {
  const { rounds, loadMs: durationMs } = run.options;
  const points = Object.entries(loads).map(([x, lines]) => ({
    x,
    lines: Object.fromEntries(Object.keys(lines).map((line): [string, LineSample[]] => [line, []])),
  }));
  await warmUp(run, Object.values(loads).at(-1)!);
  for (let round = 1; round <= rounds; round++) {
    run.say(`  round ${round}/${rounds}`);
    for (const { x, lines } of points)
      for (const [line, { cluster, ...load }] of Object.entries(loads[x]!))
        await run.attempt(`${line}, ${x}, round ${round}`, async () => {
          const result = await cluster.load({ ...load, durationMs });
          if (result.errors > 0) throw new Error(`${result.errors} requests failed`);
          lines[line]!.push(toSample(result));
        });
  }
  return points;
}

/** Joins the samples of the points that have the same `x`. */
export function poolPoints(points: readonly Point[]): Point[] {
  const pooled = new Map<string, Record<string, readonly LineSample[]>>();
  for (const { x, lines } of points) {
    const all = pooled.get(x) ?? {};
    for (const [line, samples] of Object.entries(lines)) all[line] = [...(all[line] ?? []), ...samples];
    pooled.set(x, all);
  }
  return [...pooled].map(([x, lines]) => ({ x, lines }));
}

const QUANTITIES = {
  rate: { unit: 'requests a second', of: ({ ratePerSecond }: LineSample) => ratePerSecond, digits: 0 },
  latency: { unit: 'ms', of: ({ meanMs }: LineSample) => meanMs, digits: 2 },
  processor: { unit: 'µs of CPU', of: ({ processorMicros }: LineSample) => processorMicros, digits: 0 },
} as const;
export type Quantity = keyof typeof QUANTITIES;

/** The mean is NaN if the line has no sample at that point. */
export const estimateLine = (point: Point | undefined, line: string, quantity: Quantity): Estimate =>
  estimate((point?.lines[line] ?? []).map(QUANTITIES[quantity].of));

export function formatEstimate({ mean, margin }: Estimate, digits: number): string {
  if (Number.isNaN(mean)) return '–';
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
          formatEstimate(estimateLine(point, line, quantity), QUANTITIES[quantity].digits),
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
      points: points.flatMap((point, position) => {
        const { mean, margin } = estimateLine(point, name, quantity);
        return Number.isNaN(mean) ? [] : [[position, mean, Number.isFinite(margin) ? margin : 0] as const];
      }),
    })),
  };
}
