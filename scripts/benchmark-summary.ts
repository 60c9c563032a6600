/** The summary of `docs/benchmarks.md`, whose table the README repeats. Every figure is computed from the stored results. */
import { briefFootprint, briefRanges, briefScaleOut, briefSizes } from '../bench/compare/brief.js';
import type { Part } from '../bench/compare/part.js';
import { type StoredResult, storedResult } from '../bench/compare/results.js';
import { formatMedian, type Rates } from '../bench/compare/rounds.js';
import { deployed } from '../bench/deployed/deployed.js';
import { failover } from '../bench/failover/comparison.js';
import { ELEMENTS } from '../bench/ranges/collections.js';
import { computeSpeedup } from '../bench/scale-out/figures.js';
import { strings } from '../bench/strings/strings.js';
import { median, percentile } from '../bench/support/statistics.js';
import { types } from '../bench/types/types.js';
import { valkey } from '../bench/valkey/valkey.js';

interface SummaryLine {
  /** The name of the stored result. */
  readonly name: string;
  /** `source` names the version and the processor, if other lines have different ones. */
  readonly render: (stored: StoredResult, source: string) => string;
}

function summarizePart<Figures>(
  { name }: Part<Figures>,
  subject: string,
  render: (figures: Figures) => string,
): SummaryLine {
  return {
    name,
    render: ({ figures }, source) => `- **${subject}:** ${render(figures as Figures)}${source}.`,
  };
}

/** A figure that was not measured becomes a dash. */
const format = (figure: number | undefined, digits = 2): string =>
  figure !== undefined && Number.isFinite(figure) ? figure.toFixed(digits) : '–';

type LoadRates = Rates[string];

const divideRates = (ours: LoadRates = {}, theirs: LoadRates = {}): [load: string, ratio: number][] =>
  Object.entries(ours).map(([load, rates]) => [load, median(rates) / median(theirs[load] ?? [])]);

const listRatios = (ours?: LoadRates, theirs?: LoadRates): string =>
  divideRates(ours, theirs)
    .map(([load, ratio]) => `${load} ${format(ratio)}`)
    .join(', ');

/** Returns the range of the ratios, with two significant digits. */
function formatSpan(ours?: LoadRates, theirs?: LoadRates): string {
  const ratios = divideRates(ours, theirs).map(([, ratio]) => ratio);
  const ends = [Math.min(...ratios), Math.max(...ratios)];
  return [...new Set(ends.map((end) => (Number.isFinite(end) ? end.toPrecision(2) : '–')))].join(' to ');
}

/** Returns a row of the table. `peer` is the other store's name, which gets its version, and `remark` follows that. */
function comparePart<Figures>(
  { name }: Part<Figures>,
  { peer, remark = '', load }: { readonly peer: string; readonly remark?: string; readonly load: string },
  formatRatio: (figures: Figures) => string,
): SummaryLine {
  return {
    name,
    render: ({ figures, peers }, source) => {
      const versioned = peers?.find((text) => text.startsWith(`${peer} `)) ?? peer;
      return `| ${versioned}${remark} | ${load} | ${formatRatio(figures as Figures)}${source} |`;
    },
  };
}

const COMPARISONS = [
  ...(['SET', 'GET'] as const).map((load) =>
    comparePart(strings, { peer: 'etcd', load: load === 'SET' ? 'writes' : 'reads' }, ({ rates }) =>
      formatSpan({ [load]: rates['quoin-default']?.[load] ?? [] }, rates.etcd),
    ),
  ),
  comparePart(
    valkey,
    { peer: 'Valkey', remark: ', equally durable', load: 'writes' },
    ({ rates, valkey: name }) => formatSpan(rates.quoin, rates[name]),
  ),
  comparePart(
    types,
    { peer: 'Redis', remark: ', asynchronous replicas', load: 'writes, scripts, BullMQ jobs' },
    ({ rates }) => formatSpan(rates.quoin, rates['redis-replicated']),
  ),
  ...(['cached', 'uncached'] as const).map((kind) =>
    comparePart(briefRanges, { peer: 'Redis', load: `${kind} reads of ${ELEMENTS} elements` }, (figures) =>
      formatSpan(figures[kind].quoin, figures[kind].redis),
    ),
  ),
];

const PROPERTIES = [
  summarizePart(deployed, 'Latency', ({ near }) => {
    const [get, set] = ['GET', 'SET'].map((command) =>
      formatMedian(near.loads[`${command} at the leader`], ({ p50Ms }) => p50Ms, 2),
    );
    return `GET ${get} ms and SET ${set} ms at the leader, with a data center's delays`;
  }),
  summarizePart(failover, 'Failover', (outages) => {
    const [killed, hung] = ['', ', hung'].map((fault) =>
      ['quoin', 'etcd, equal timers'].map((name) => format(percentile(outages[name + fault] ?? [], 0.5), 0)),
    );
    return `writes resume ${killed![0]} ms after the leader is killed and ${hung![0]} ms after it hangs; in etcd with equal timers, ${killed![1]} and ${hung![1]} ms`;
  }),
  summarizePart(briefSizes, 'Size', ({ rates }) => {
    const [large = '–', small = '–'] = Object.keys(rates);
    return `a collection of ${large} takes writes at this multiple of the rate with ${small}: ${listRatios(rates[large], rates[small])}`;
  }),
  summarizePart(briefFootprint, 'Memory', ({ quoin, redis }) => {
    const [key, field] = (['string', 'hash'] as const).map(
      (type) =>
        `${format(quoin[type]?.privateBytes, 0)} private bytes (${format(quoin[type]?.residentBytes, 0)} with mapped files) to Redis's ${format(redis[type]?.residentBytes, 0)}`,
    );
    return `a key takes ${key}, a hash field ${field}`;
  }),
  summarizePart(briefScaleOut, 'More machines', (loads) => {
    const [few, many] = [loads[0], loads.at(-1)].map((load) => format(load?.nodes, 0));
    return `${many} throttled nodes serve ${format(computeSpeedup(loads, 'SET'))} times the writes and ${format(computeSpeedup(loads, 'GET'))} times the reads of ${few}`;
  }),
];

/** A version or processor that all lines share stands once above them. Otherwise each line names its own. */
function renderLines(properties: readonly SummaryLine[], directory: string, suffix: string): string {
  const measured = [...COMPARISONS, ...properties].flatMap((line) => {
    const stored = storedResult(line.name, directory);
    if (stored === undefined) return [];
    return { line, stored, version: stored.version, processor: stored.machine.replace(/ \(\w+\), .*/, '') };
  });
  const [version, processor] = (['version', 'processor'] as const).map((field) =>
    new Set(measured.map((one) => one[field])).size === 1 ? measured[0]?.[field] : undefined,
  );
  const render = (lines: readonly SummaryLine[]): string[] =>
    measured
      .filter(({ line }) => lines.includes(line))
      .map((one) => {
        const own = [
          ...(version === undefined ? [`Quoin ${one.version}`] : []),
          ...(processor === undefined ? [one.processor] : []),
        ];
        return one.line.render(one.stored, own.length === 0 ? '' : ` (${own.join(', ')})`);
      });
  const subject = version === undefined ? 'Quoin' : `Quoin ${version}`;
  const machine = processor === undefined ? 'one machine' : `${processor} cores`;
  return [
    `${subject}, with all servers and clients on ${machine}${suffix}:`,
    ["| compared with | load | Quoin's rate, as a multiple |", '|---|---|---|', ...render(COMPARISONS)].join(
      '\n',
    ),
    render(properties).join('\n'),
  ]
    .join('\n\n')
    .trimEnd();
}

export const renderSummary = (directory: string): string => renderLines(PROPERTIES, directory, '');

export const renderReadmeFigures = (directory: string): string =>
  renderLines([], directory, ' ([benchmarks](docs/benchmarks.md); other processors give other ratios)');
