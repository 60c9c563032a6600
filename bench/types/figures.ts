/** The figures of the part `types`, and their tables. */
import { type Table, thousands } from '../compare/table.js';
import { median } from '../support/statistics.js';

export const CLIENTS = 50;
export const FEW_ELEMENTS = 100;

/** Rates a second by the name of the load, one for each round. */
export type Rates = Record<string, number[]>;

export interface TypeFigures {
  /** Elements of each large collection. */
  readonly elements: number;
  readonly quoin: Rates;
  readonly redis: Rates;
  /** Of Quoin, by type. */
  readonly small: Rates;
  readonly large: Rates;
}

const rateText = (rates: readonly number[] | undefined): string =>
  rates === undefined ? '–' : median(rates) < 10_000 ? median(rates).toFixed(0) : thousands(median(rates));

const ratioText = (rates: readonly number[] | undefined, base: readonly number[] | undefined): string =>
  rates === undefined || base === undefined ? '–' : (median(rates) / median(base)).toFixed(2);

const loadsOf = ({ quoin, redis }: TypeFigures): string[] => Object.keys({ ...quoin, ...redis });
const countText = (count: number): string => count.toLocaleString('en-US');

export function typeTables(figures: TypeFigures): Table[] {
  const { elements, quoin, redis, small, large } = figures;
  return [
    {
      title: `Commands a second on one key by ${CLIENTS} clients, and jobs a second: medians`,
      rows: [
        ['', 'quoin', 'redis-replicated', 'ratio'],
        ...loadsOf(figures).map((load) => [
          load,
          rateText(quoin[load]),
          rateText(redis[load]),
          ratioText(quoin[load], redis[load]),
        ]),
      ],
    },
    {
      title: 'Changes a second of one collection in a single node of Quoin, by its elements: medians',
      rows: [
        ['', countText(FEW_ELEMENTS), countText(elements), 'ratio'],
        ...Object.keys(small).map((type) => [
          type,
          rateText(small[type]),
          rateText(large[type]),
          ratioText(large[type], small[type]),
        ]),
      ],
    },
  ];
}

/** Both tables in two rows, for `docs/benchmarks.md`. */
export function compactTypeTable(figures: TypeFigures): Table {
  const { elements, quoin, redis, small, large } = figures;
  const [loads, types] = [loadsOf(figures), Object.keys(small)];
  return {
    title:
      `Collections: commands a second on one key by ${CLIENTS} clients, and jobs a second, with the ratio to Redis. ` +
      `For each type, changes a second in a single node at ${countText(elements)} elements, with the ratio to the rate at ${FEW_ELEMENTS}`,
    rows: [
      ['', ...loads, ...types],
      [
        'quoin',
        ...loads.map((load) => `${rateText(quoin[load])} (${ratioText(quoin[load], redis[load])})`),
        ...types.map((type) => `${rateText(large[type])} (${ratioText(large[type], small[type])})`),
      ],
      ['redis-replicated', ...loads.map((load) => rateText(redis[load])), ...types.map(() => '–')],
    ],
  };
}
