/**
 * Compares systems by the totals of many short runs in changing order. The speed of a shared machine drifts within seconds, which
 * a few long runs would charge to one system. A total also includes the slow runs during a checkpoint, which a median would drop.
 */
import type { Run } from './part.js';
import { type Contender, type Load, measureInRounds, type Rates, sizeRunsByRate } from './rounds.js';

const RUN_SECONDS = 0.4;

/** A figure is the sum of its amounts divided by the sum of its weights: for a rate, requests by seconds. */
export interface Tally {
  readonly amount: number;
  readonly weight: number;
}

export type TalliedContender<Sample = Tally> = Pick<Contender<Sample>, 'name' | 'warmUpSeconds' | 'start'>;

export interface ComparedRates {
  /** How the rates were measured, in words for the title of their table. */
  readonly method: string;
  readonly rates: Rates;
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

function sumSamples<Sample extends Tally>(samples: readonly Sample[]): Sample {
  const total: Record<string, number> = {};
  for (const sample of samples)
    for (const [field, value] of Object.entries(sample)) total[field] = (total[field] ?? 0) + Number(value);
  return { ...samples[0]!, ...total };
}

function mapValues<From, To>(record: Record<string, From>, map: (value: From) => To): Record<string, To> {
  return Object.fromEntries(Object.entries(record).map(([name, value]) => [name, map(value)]));
}

/** Returns the sum of each field, by contender and load. A load that has failed in any round is reported, and has no total. */
export async function measureTotals<Sample extends Tally>(
  run: Run,
  contenders: readonly TalliedContender<Sample>[],
  rounds: number,
): Promise<Record<string, Record<string, Sample>>> {
  const samples = await measureInRounds(
    { ...run, options: { ...run.options, rounds } },
    contenders.map((contender) => ({ ...contender, seconds: RUN_SECONDS })),
    'load',
  );
  return mapValues(samples, (loads) => {
    const complete = Object.entries(loads).filter(([, { length }]) => length === rounds);
    return mapValues(Object.fromEntries(complete), sumSamples);
  });
}

/** Returns a single rate for each contender and load. */
export async function compareRates(
  run: Run,
  contenders: readonly TalliedContender[],
  rounds = run.options.shortRuns.rounds,
): Promise<ComparedRates> {
  const totals = await measureTotals(run, contenders, rounds);
  return {
    method: `totals of ${rounds} × ${RUN_SECONDS} s`,
    rates: mapValues(totals, (loads) => mapValues(loads, ({ amount, weight }) => [amount / weight])),
  };
}
