/**
 * Measures a few systems side by side. Each is started and warmed up once. In every round the systems then run their loads one by one
 * while the others are idle, so a change of the machine's speed affects all of them.
 */
import { setTimeout as delay } from 'node:timers/promises';
import { median } from '../support/statistics.js';
import type { Run } from './part.js';
import { type Table, thousands } from './table.js';

/** The warm-up consists of runs of at most this length, each sized by the rate of the run before it. */
const WARM_UP_STEP_SECONDS = 1;
/** A checkpoint begins within one interval after a write, and is spread over half an interval. */
const INTERVALS_UNTIL_WRITTEN = 1.5;

export interface Load<Sample = number> {
  readonly name: string;
  /** Writes the data that the load needs, once. */
  prepare?(): Promise<void>;
  /** Writes what one run of this length consumes. It is not measured. */
  setUp?(seconds: number): Promise<unknown>;
  /** Whether the load leaves no work for a checkpoint. */
  readonly isReadOnly?: boolean;
  /** Runs for about this long, and returns what it has measured: by default the operations a second. */
  run(seconds: number): Promise<Sample>;
}

export interface Contender<Sample = number> {
  readonly name: string;
  /** Duration of each counted load. */
  readonly seconds: number;
  /** Duration of the warm-up of all loads together. */
  readonly warmUpSeconds: number;
  /** Whether a checkpoint begins during each load. It must then fall into this contender's loads, and not into those of the next. */
  readonly countsCheckpoints?: boolean;
  start(): Promise<{
    readonly loads: readonly Load<Sample>[];
    /** Completes the work that the system has put off. */
    readonly checkpoint?: (() => Promise<void>) | undefined;
    stop(): Promise<void>;
  }>;
}

/** Samples by contender and load, one for each round. */
export type Samples<Sample> = Record<string, Record<string, Sample[]>>;

/** Operations a second. */
export type Rates = Samples<number>;

/** Adapts a load generator that takes a number of operations: each run is sized by the rate of the previous one. */
export function sizeRunsByRate(firstCount: number, run: (count: number) => Promise<number>): Load['run'] {
  let rate: number | undefined;
  return async (seconds) => {
    rate = await run(Math.max(firstCount, Math.ceil((rate ?? 0) * seconds)));
    return rate;
  };
}

async function runLoad<Sample>(load: Load<Sample>, seconds: number): Promise<Sample> {
  await load.setUp?.(seconds);
  return await load.run(seconds);
}

/** Returns the loads whose data could be written. */
export async function warmUpLoads<Sample>(
  run: Run,
  contender: Pick<Contender, 'name' | 'warmUpSeconds'>,
  loads: readonly Load<Sample>[],
): Promise<Load<Sample>[]> {
  const prepared: Load<Sample>[] = [];
  for (const load of loads)
    await run.attempt(`data of ${load.name} on ${contender.name}`, async () => {
      await load.prepare?.();
      prepared.push(load);
    });
  if (contender.warmUpSeconds === 0) return prepared;
  run.say(`${contender.name}: warm-up ...`);
  const seconds = contender.warmUpSeconds / loads.length;
  const stepSeconds = Math.min(WARM_UP_STEP_SECONDS, seconds / 2);
  for (const load of prepared)
    await run.attempt(`warm-up of ${load.name} on ${contender.name}`, async () => {
      await runLoad(load, stepSeconds);
      const endMs = performance.now() + (seconds - stepSeconds) * 1000;
      do await runLoad(load, stepSeconds);
      while (performance.now() < endMs);
    });
  return prepared;
}

async function measureLoads<Sample>(
  run: Run,
  { name, seconds, countsCheckpoints = false }: Contender<Sample>,
  loads: readonly Load<Sample>[],
  keep: (load: string, sample: Sample) => void,
): Promise<void> {
  // Without earlier writes, the checkpoint during the first load would have little to write.
  if (countsCheckpoints)
    await run.attempt(`lead-in on ${name}`, async () => {
      await loads[0]?.run(seconds);
    });
  for (const load of loads)
    await run.attempt(`${load.name} on ${name}`, async () => keep(load.name, await runLoad(load, seconds)));
  if (countsCheckpoints) await delay(INTERVALS_UNTIL_WRITTEN * seconds * 1000);
}

function formatSample(sample: unknown): string {
  if (typeof sample === 'number') return `${Math.round(sample)}/s`;
  return JSON.stringify(sample, (_name, value: unknown) =>
    typeof value === 'number' ? Number(value.toPrecision(4)) : value,
  );
}

type ContenderLoads<Sample> = readonly [Contender<Sample>, readonly Load<Sample>[]];

/** A contender or load that fails is reported, and the others are still measured. */
export async function measureInRounds<Sample = number>(
  run: Run,
  contenders: readonly Contender<Sample>[],
): Promise<Samples<Sample>> {
  const { rounds } = run.options;
  const samples: Samples<Sample> = {};
  const stops: (() => Promise<void>)[] = [];
  const warm: ContenderLoads<Sample>[] = [];
  try {
    for (const contender of contenders)
      await run.attempt(contender.name, async () => {
        run.say(`${contender.name}: start ...`);
        const running = await contender.start();
        stops.push(() => running.stop());
        warm.push([contender, await warmUpLoads(run, contender, running.loads)]);
      });
    for (let round = 1; round <= rounds; round++)
      for (const [contender, loads] of warm)
        await measureLoads(run, contender, loads, (load, sample) => {
          const { name } = contender;
          samples[name] = { ...samples[name], [load]: [...(samples[name]?.[load] ?? []), sample] };
          run.say(
            `round ${round}/${rounds}  ${name.padEnd(18)}  ${load.padEnd(24)}  ${formatSample(sample)}`,
          );
        });
  } finally {
    await Promise.all(stops.map((stop) => stop()));
  }
  return samples;
}

/** Returns the median of a figure over the rounds, or a dash if none was measured. */
export function formatMedian<Sample>(
  samples: readonly Sample[] | undefined,
  pick: (sample: Sample) => number,
  digits: number,
): string {
  return samples === undefined || samples.length === 0 ? '–' : median(samples.map(pick)).toFixed(digits);
}

function formatRate(rates: readonly number[] | undefined): string {
  if (rates === undefined) return '–';
  const rate = median(rates);
  return rate < 10_000 ? rate.toFixed(0) : thousands(rate);
}

/** Returns a table with a row for each load: the medians of two contenders, and the first divided by the second. */
export function tabulateRatios(
  title: string,
  rates: Rates,
  first: string,
  second: string,
  cpuMicros?: Rates,
): Table[] {
  const [left = {}, right = {}] = [rates[first], rates[second]];
  const rows = Object.keys({ ...left, ...right }).map((load) => {
    const [above, below] = [left[load], right[load]];
    const ratio =
      above === undefined || below === undefined ? '–' : (median(above) / median(below)).toFixed(2);
    const usage = [first, second]
      .map((name) => formatMedian(cpuMicros?.[name]?.[load], Number, 0))
      .join(' / ');
    return [load, formatRate(above), formatRate(below), ratio, ...(cpuMicros === undefined ? [] : [usage])];
  });
  const headings = ['', first, second, 'ratio', ...(cpuMicros === undefined ? [] : ['CPU µs'])];
  return rows.length === 0 ? [] : [{ title, rows: [headings, ...rows] }];
}
