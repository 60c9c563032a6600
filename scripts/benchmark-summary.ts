/** The summary of `docs/benchmarks.md`, whose first lines the README repeats. Every figure is computed from the stored results. */
import { briefFootprint, briefRanges, briefScaleOut, briefSizes } from '../bench/compare/brief.js';
import type { Part } from '../bench/compare/part.js';
import { storedResult } from '../bench/compare/results.js';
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
  readonly render: (figures: unknown) => string;
}

function summarizePart<Figures>(
  { name }: Part<Figures>,
  subject: string,
  render: (figures: Figures) => string,
): SummaryLine {
  return { name, render: (figures) => `- **${subject}:** ${render(figures as Figures)}` };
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

function formatSpan(ours?: LoadRates, theirs?: LoadRates): string {
  const ratios = divideRates(ours, theirs).map(([, ratio]) => ratio);
  return [...new Set([format(Math.min(...ratios)), format(Math.max(...ratios))])].join(' to ');
}

const COMPARISONS = [
  summarizePart(
    strings,
    'Beside etcd',
    ({ rates }) => `${listRatios(rates['quoin-default'], rates.etcd)} times its rate`,
  ),
  summarizePart(
    valkey,
    'Beside Valkey with the same durability',
    ({ rates, valkey: name }) => `${listRatios(rates.quoin, rates[name])} times its rate`,
  ),
  summarizePart(
    types,
    'Beside Redis that waits for no replica',
    ({ rates }) =>
      `${formatSpan(rates.quoin, rates['redis-replicated'])} times its rate of writes, scripts and BullMQ jobs`,
  ),
  summarizePart(
    briefRanges,
    `Reads of ${ELEMENTS} elements`,
    ({ cached, uncached }) =>
      `${formatSpan(cached.quoin, cached.redis)} times Redis's rate from the node's cache, ${formatSpan(uncached.quoin, uncached.redis)} beyond it`,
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
    return `with ${large}, ${listRatios(rates[large], rates[small])} times the rate of writes with ${small}`;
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
function renderLines(lines: readonly SummaryLine[], directory: string, suffix: string): string {
  const measured = lines.flatMap(({ name, render }) => {
    const stored = storedResult(name, directory);
    if (stored === undefined) return [];
    return {
      text: render(stored.figures),
      version: stored.version,
      processor: stored.machine.replace(/ \(\w+\), .*/, ''),
    };
  });
  const [version, processor] = (['version', 'processor'] as const).map((field) =>
    new Set(measured.map((line) => line[field])).size === 1 ? measured[0]?.[field] : undefined,
  );
  const items = measured.map((line) => {
    const own = [
      ...(version === undefined ? [`Quoin ${line.version}`] : []),
      ...(processor === undefined ? [line.processor] : []),
    ];
    return own.length === 0 ? `${line.text}.` : `${line.text} (${own.join(', ')}).`;
  });
  const subject = version === undefined ? 'Quoin' : `Quoin ${version}`;
  const machine = processor === undefined ? 'one machine' : `${processor} cores`;
  return `${subject}, with all servers and clients on ${machine}${suffix}:\n\n${items.join('\n')}`;
}

export const renderSummary = (directory: string): string =>
  renderLines([...COMPARISONS, ...PROPERTIES], directory, '');

export const renderReadmeFigures = (directory: string): string =>
  renderLines(
    COMPARISONS,
    directory,
    ' ([benchmarks](docs/benchmarks.md); other processors give other ratios)',
  );
