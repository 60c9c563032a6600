/**
 * Compares systems by the totals of many short runs in changing order. The speed of a shared machine drifts within seconds, which
 * a few long runs would charge to one system. A total also includes the slow runs during a checkpoint, which a median would drop.
 *
 * Each system pays for its own background work. The next run begins when its servers are idle, and a load of writes is charged with
 * that time, and with the work that its servers do until their next run. Where the system can be asked for a checkpoint, such a load
 * begins after one and pays for another at its end, so it neither inherits nor leaves any work.
 */
import { listChildProcesses, ProcessTree } from '../support/process-tree.js';
import type { Run } from './part.js';
import { estimateDeferredCpuSeconds, type Pause } from './pauses.js';
import { type Contender, type Load, type Rates, sizeRunsByRate, warmUpLoads } from './rounds.js';
import type { CompareOptions } from './types.js';

/** In shorter runs, new connections cost Quoin a tenth of its rate. */
const RUN_SECONDS = 1;

/** A figure is the sum of its amounts divided by the sum of its weights: for a rate, requests by seconds. */
export interface Tally {
  readonly amount: number;
  readonly weight: number;
}

export interface Usage {
  /** The CPU time of the processes that the contender has started, without that of a load generator. */
  readonly cpuSeconds: number;
  /** The time that is charged for work after the runs. */
  readonly backgroundSeconds: number;
}

export type TalliedContender<Sample = Tally> = Pick<Contender<Sample>, 'name' | 'warmUpSeconds' | 'start'>;

export interface ComparedRates {
  /** How the rates were measured, in words for the title of their table. */
  readonly method: string;
  readonly rates: Rates;
  /** The CPU time of a request. */
  readonly cpuMicros?: Rates;
}

/** Adapts a load generator that takes a number of requests and returns their rate. */
export function countRequests(
  firstCount: number,
  measureRate: (count: number) => Promise<number>,
): Load<Tally>['run'] {
  let amount = 0;
  const run = sizeRunsByRate(firstCount, (count) => {
    amount = count;
    return measureRate(count);
  });
  return async (seconds) => {
    const rate = await run(seconds);
    return { amount, weight: amount / rate };
  };
}

export function sumSamples<Sample extends Tally>(samples: readonly Sample[]): Sample {
  const total: Record<string, number> = {};
  for (const sample of samples)
    for (const [field, value] of Object.entries(sample)) total[field] = (total[field] ?? 0) + Number(value);
  return { ...samples[0]!, ...total };
}

function mapValues<From, To>(record: Record<string, From>, map: (value: From) => To): Record<string, To> {
  return Object.fromEntries(Object.entries(record).map(([name, value]) => [name, map(value)]));
}

interface StartedLoad<Sample> {
  readonly contender: string;
  readonly load: Load<Sample>;
  readonly processes: ProcessTree;
  readonly checkpoint: (() => Promise<void>) | undefined;
}

/** The runs of one load on one system. */
class Series<Sample extends Tally> {
  readonly samples: (Sample & Usage)[] = [];
  readonly #started: StartedLoad<Sample>;
  readonly #pauses: Pause[] = [];
  #idle: { readonly atMs: number; readonly cpuSeconds: number } | undefined;

  constructor(started: StartedLoad<Sample>) {
    this.#started = started;
  }

  #endPause(): void {
    if (this.#idle === undefined) return;
    this.#pauses.push({
      seconds: (performance.now() - this.#idle.atMs) / 1000,
      cpuSeconds: this.#started.processes.readCpuSeconds() - this.#idle.cpuSeconds,
    });
  }

  async addRun(seconds: number): Promise<void> {
    const { load, processes } = this.#started;
    this.#endPause();
    await load.setUp?.(seconds);
    const cpuBefore = processes.readCpuSeconds();
    const sample = await load.run(seconds);
    const cpuAfter = processes.readCpuSeconds();
    const busySeconds = await processes.waitUntilIdle();
    this.#idle = { atMs: performance.now(), cpuSeconds: processes.readCpuSeconds() };
    // What follows a read is the checkpoint of an earlier load, which has paid for one already.
    const usage =
      load.isReadOnly === true
        ? { cpuSeconds: cpuAfter - cpuBefore, backgroundSeconds: 0 }
        : { cpuSeconds: this.#idle.cpuSeconds - cpuBefore, backgroundSeconds: busySeconds };
    this.samples.push({ ...sample, ...usage });
  }

  /** Returns the total of the runs, the pauses and the last checkpoint. */
  async finish(): Promise<Sample & Usage> {
    const { load, checkpoint, processes } = this.#started;
    const total = sumSamples(this.samples);
    if (load.isReadOnly === true) return total;
    this.#endPause();
    const deferredSeconds = estimateDeferredCpuSeconds(this.#pauses);
    const [cpuBefore, startedMs] = [processes.readCpuSeconds(), performance.now()];
    await checkpoint?.();
    const checkpointSeconds = checkpoint === undefined ? 0 : (performance.now() - startedMs) / 1000;
    return {
      ...total,
      cpuSeconds: total.cpuSeconds + deferredSeconds + processes.readCpuSeconds() - cpuBefore,
      backgroundSeconds: total.backgroundSeconds + deferredSeconds + checkpointSeconds,
    };
  }
}

/** A round lasts `RUN_SECONDS` for each contender, so shorter runs alternate more often in the same time. */
type Schedule = CompareOptions['shortRuns'] & { readonly runSeconds?: number | undefined };

/** Every second round has the opposite order, so that a steady drift of the machine favours no contender. */
async function alternate<Sample extends Tally>(
  run: Run,
  loads: readonly StartedLoad<Sample>[],
  { rounds, writeSeconds, runSeconds = RUN_SECONDS }: Schedule,
): Promise<[contender: string, total: Sample & Usage][]> {
  const { name, isReadOnly } = loads[0]!.load;
  run.say(`${name} ...`);
  for (const { checkpoint, processes } of loads) {
    await checkpoint?.();
    await processes.waitUntilIdle();
  }
  const endMs = performance.now() + (isReadOnly === true ? 0 : writeSeconds * 1000);
  const runs = (rounds * RUN_SECONDS) / runSeconds;
  let order = loads.map((started) => ({ contender: started.contender, series: new Series(started) }));
  for (let count = 1; order.length > 0 && (count <= runs || performance.now() < endMs); count++) {
    for (const { contender, series } of order)
      await run.attempt(`${name} on ${contender}`, () => series.addRun(runSeconds));
    order = order.filter(({ series }) => series.samples.length === count).reverse();
  }
  const totals: [string, Sample & Usage][] = [];
  for (const { contender, series } of order) totals.push([contender, await series.finish()]);
  return totals;
}

/** Returns the sum of each field, by contender and load. A load that has failed in any round is reported, and has no total. */
export async function measureTotals<Sample extends Tally>(
  run: Run,
  contenders: readonly TalliedContender<Sample>[],
  schedule: Schedule,
): Promise<Record<string, Record<string, Sample & Usage>>> {
  const totals: Record<string, Record<string, Sample & Usage>> = {};
  const stops: (() => Promise<void>)[] = [];
  const started: StartedLoad<Sample>[] = [];
  try {
    for (const contender of contenders)
      await run.attempt(contender.name, async () => {
        run.say(`${contender.name}: start ...`);
        const others = listChildProcesses(process.pid);
        const running = await contender.start();
        stops.push(() => running.stop());
        const processes = new ProcessTree(
          listChildProcesses(process.pid).filter((pid) => !others.includes(pid)),
        );
        for (const load of await warmUpLoads(run, contender, running.loads))
          started.push({ contender: contender.name, load, processes, checkpoint: running.checkpoint });
      });
    for (const name of new Set(started.map(({ load }) => load.name))) {
      const loads = started.filter(({ load }) => load.name === name);
      for (const [contender, total] of await alternate(run, loads, schedule))
        totals[contender] = { ...totals[contender], [name]: total };
    }
  } finally {
    await Promise.all(stops.map((stop) => stop()));
  }
  return totals;
}

export const computeChargedRate = ({ amount, weight, backgroundSeconds }: Tally & Usage): number =>
  amount / (weight + backgroundSeconds);

/** Returns a single rate for each contender and load. */
export async function compareRates(
  run: Run,
  contenders: readonly TalliedContender[],
): Promise<Required<ComparedRates>> {
  const totals = await measureTotals(run, contenders, run.options.shortRuns);
  const pick = (figure: (total: Tally & Usage) => number): Rates =>
    mapValues(totals, (loads) => mapValues(loads, (total) => [figure(total)]));
  return {
    method: `totals of runs of ${RUN_SECONDS} s`,
    rates: pick(computeChargedRate),
    cpuMicros: pick(({ cpuSeconds, amount }) => (1e6 * cpuSeconds) / amount),
  };
}
