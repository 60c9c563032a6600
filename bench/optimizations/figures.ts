/** The figures of optimizations and safeguards, the rule by which off and on differ, and their tables. */
import type { Table } from '../compare/table.js';
import { median } from '../support/statistics.js';

/** Processor time is that of the last node of a cluster. */
const QUANTITIES = {
  rate: { unit: 'requests a second', digits: 0, isMoreBetter: true },
  latency: { unit: 'mean latency, ms', digits: 2, isMoreBetter: false },
  processor: { unit: 'µs of CPU a request', digits: 1, isMoreBetter: false },
  utilization: { unit: '% of a core', digits: 1, isMoreBetter: false },
} as const;
export type Quantity = keyof typeof QUANTITIES;

export type Subject = 'optimization' | 'safeguard';

export interface ComparisonFigures {
  readonly subject: Subject;
  readonly name: string;
  /** A description of the nodes and their load. */
  readonly load: string;
  readonly quantity: Quantity;
  /** One value for each round. */
  readonly off: readonly number[];
  readonly on: readonly number[];
}

const MIN_ROUNDS = 3;
/** Three rounds of equal sides are separated by chance once in ten runs, so a small difference does not count. */
const MIN_DIFFERENCE_PERCENT = 5;
/** Medians that are this far apart are not called equal, even if their ranges overlap. */
const MIN_UNCLEAR_PERCENT = 15;

export const DIFFERENCE_RULE = [
  `Off and on differ if every round of one beats every round of the other, and their medians are at least ${MIN_DIFFERENCE_PERCENT} % apart.`,
  `A row is *unclear* if its ranges overlap although its medians are ${MIN_UNCLEAR_PERCENT} % apart.`,
];

type Verdict = 'better' | 'worse' | 'within noise' | 'unclear' | 'too few rounds';

export function judgeComparison({ quantity, off, on }: ComparisonFigures): Verdict {
  if (Math.min(off.length, on.length) < MIN_ROUNDS) return 'too few rounds';
  const [lower, higher] = median(on) > median(off) ? [off, on] : [on, off];
  const percentApart = (median(higher) / median(lower) - 1) * 100;
  if (percentApart < MIN_DIFFERENCE_PERCENT) return 'within noise';
  if (Math.max(...lower) >= Math.min(...higher))
    return percentApart < MIN_UNCLEAR_PERCENT ? 'within noise' : 'unclear';
  return (higher === on) === QUANTITIES[quantity].isMoreBetter ? 'better' : 'worse';
}

function formatValue(value: number, quantity: Quantity): string {
  const { digits } = QUANTITIES[quantity];
  return value.toLocaleString('en', { minimumFractionDigits: digits, maximumFractionDigits: digits });
}

function formatRounds(values: readonly number[], quantity: Quantity): string {
  const [middle, least, greatest] = [median(values), Math.min(...values), Math.max(...values)].map((value) =>
    formatValue(value, quantity),
  );
  return `${middle} (${least} to ${greatest})`;
}

/** Returns the change from off to on, as a percentage, or a large one as a factor or by its result. */
function formatChange({ quantity, off, on }: ComparisonFigures): string {
  const ratio = median(on) / median(off);
  if (ratio >= 2) return `${ratio.toFixed(ratio < 10 ? 1 : 0)} times as much`;
  // The ratio to a value near zero says nothing.
  if (ratio <= 0.1) return `down to ${formatValue(median(on), quantity)}`;
  return `${Math.round(Math.abs(ratio - 1) * 100)} % ${ratio > 1 ? 'more' : 'less'}`;
}

const TITLES: Readonly<Record<Subject, string>> = {
  optimization: 'Optimizations, off and on: median (least to greatest) of the rounds',
  safeguard: 'Safeguards, off and on: median (least to greatest) of the rounds',
};

/** Returns the table of a subject, or none if nothing of it was measured. */
export function tabulateComparisons(figures: readonly ComparisonFigures[], subject: Subject): Table[] {
  const rows = figures
    .filter((comparison) => comparison.subject === subject)
    .map((comparison) => {
      const { name, load, quantity, off, on } = comparison;
      const verdict = judgeComparison(comparison);
      const result =
        verdict === 'better' || verdict === 'worse' ? `${verdict}: ${formatChange(comparison)}` : verdict;
      const { unit } = QUANTITIES[quantity];
      return [name, load, unit, formatRounds(off, quantity), formatRounds(on, quantity), result];
    });
  const headings = ['', 'load', 'measured', 'off', 'on', 'with it'];
  return rows.length === 0 ? [] : [{ title: TITLES[subject], rows: [headings, ...rows] }];
}
