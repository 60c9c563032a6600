/**
 * Rates of Quoin, its competitors and a bare server, side by side. In each round every system runs once, alone and freshly
 * started. All keys are written once, and each measurement begins with uncounted requests of the same kind for just-in-time
 * compilation. Rounds are interleaved, so that a change of the machine's speed affects all systems.
 */
import { median } from '../support/statistics.js';
import { SYSTEMS } from '../systems/index.js';
import type { RunningSystem, Sample, System, SystemName, Workload } from '../systems/system.js';
import { THROUGHPUT_MEASURES, type ThroughputMeasure, type ThroughputName } from './measures.js';
import type { Run } from './part.js';
import { type Table, thousands } from './table.js';

const PIPELINED_FACTOR = 4;

/** Samples of each round by measure and system. */
export type Throughput = Partial<Record<ThroughputName, Partial<Record<SystemName, Sample[]>>>>;

export async function measureThroughput(run: Run): Promise<Throughput> {
  const figures: Throughput = {};
  const { rounds, systems } = run.options;
  for (let round = 1; round <= rounds; round++)
    for (const system of SYSTEMS)
      if (systems.has(system.name)) await measureSystem(run, system, round, figures);
  return figures;
}

async function measureSystem(run: Run, system: System, round: number, into: Throughput): Promise<void> {
  const { only, sync, requests, rounds } = run.options;
  const measures = THROUGHPUT_MEASURES.filter(
    ({ name, systems }) => only.has(name) && systems.some((each) => each === system.name),
  );
  if (measures.length === 0) return;
  await run.attempt(system.name, async () => {
    const running = await system.start(sync);
    try {
      const first = THROUGHPUT_MEASURES[0].workload;
      await running.run({ ...first, requests: Math.max(requests, first.keys) });
      // All workloads are warmed up before any is counted, so that compared figures come from nodes of the same age within a short time.
      const warm: { name: ThroughputName; title: string; workload: Workload }[] = [];
      for (const measure of measures)
        warm.push({ ...measure, workload: await warmUp(run, running, measure.workload) });
      for (const { name, title, workload } of warm) {
        const sample = await running.run(workload);
        if (sample === undefined) continue;
        const bySystem = into[name] ?? {};
        bySystem[system.name] = [...(bySystem[system.name] ?? []), sample];
        into[name] = bySystem;
        run.say(
          `round ${round}/${rounds}  ${system.name.padEnd(16)}  ${title.padEnd(46)}  ${Math.round(sample.ratePerSecond)}/s`,
        );
      }
    } finally {
      await running.stop();
    }
  });
}

/** Runs the warm-up, and returns the workload to count. */
async function warmUp(
  { options }: Run,
  running: RunningSystem,
  workload: Omit<Workload, 'requests'>,
): Promise<Workload> {
  const { requests, leastSeconds: minSeconds, warmUpRequests } = options;
  const factor = workload.pipeline > 1 ? PIPELINED_FACTOR : 1;
  const warm =
    warmUpRequests > 0 ? await running.run({ ...workload, requests: warmUpRequests * factor }) : undefined;
  const least = Math.ceil((warm?.ratePerSecond ?? 0) * minSeconds);
  return { ...workload, requests: Math.max(requests * factor, least) };
}

/** Rate and latency, each the median of the rounds. */
function formatCell(samples: readonly Sample[] | undefined): string {
  if (samples === undefined || samples.length === 0) return '–';
  const computeMedian = (value: (sample: Sample) => number): number => median(samples.map(value));
  const [p50, p99] = [computeMedian(({ p50Ms }) => p50Ms), computeMedian(({ p99Ms }) => p99Ms)];
  return `${thousands(computeMedian(({ ratePerSecond }) => ratePerSecond))}, ${p50.toFixed(1)} / ${p99.toFixed(1)}`;
}

type NamedMeasure = ThroughputMeasure & { readonly name: ThroughputName };

const isScript = ({ workload }: ThroughputMeasure): boolean => workload.operation === 'script';

export function throughputTables(figures: Throughput): Table[] {
  const measures: readonly NamedMeasure[] = THROUGHPUT_MEASURES;
  return [
    ...buildTable(
      'Requests a second, and latency p50 / p99 in ms: medians',
      measures.filter((measure) => !isScript(measure)),
      figures,
    ),
    ...buildTable(
      'Scripts of a rate limiter a second for 64 clients, and latency p50 / p99 in ms: medians',
      measures.filter(isScript),
      figures,
    ),
  ];
}

/** Builds a table with a row for each system, or no table if none was measured. */
function buildTable(title: string, measures: readonly NamedMeasure[], figures: Throughput): Table[] {
  const measured = measures.filter(({ name }) => figures[name] !== undefined);
  if (measured.length === 0) return [];
  const systems = SYSTEMS.filter(({ name }) => measured.some((measure) => figures[measure.name]?.[name]));
  return [
    {
      title,
      rows: [
        ['', ...measured.map((measure) => measure.title), ''],
        ...systems.map(({ name, description }) => [
          name,
          ...measured.map((measure) => formatCell(figures[measure.name]?.[name])),
          description,
        ]),
      ],
    },
  ];
}
