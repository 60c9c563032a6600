/** Draws the figures of a cluster as lines of text that fit a terminal. */
import { wrapAnsi } from 'fast-wrap-ansi';
import { formatAge, formatBytes, formatCount, formatMs } from '../../api/status/figures.js';
import { getNodeState } from '../../api/status/node-state.js';
import type { Backup, Overview } from '../../api/status/overview.js';
import { countStepsBeforeStart, type NodeFigures, type Rates } from '../../api/status/rate-series.js';
import { visibleLine } from '../../base/visible-text.js';
import type { TerminalSize } from '../io.js';
import { formatTable } from '../table.js';

interface TopFigures {
  readonly overview: Overview | undefined;
  readonly rates: Rates | undefined;
  readonly failure: string;
}

type Mark = 'good' | 'bad' | 'faint' | 'plain';

/** The styles that can be applied to a line. */
export type Marks = Readonly<Record<Mark, (text: string) => string>>;

interface Line {
  readonly text: string;
  readonly mark?: Mark;
}

const unstyled = (text: string): string => text;
export const PLAIN_MARKS: Marks = { good: unstyled, bad: unstyled, faint: unstyled, plain: unstyled };

const coloured =
  (code: number) =>
  (text: string): string =>
    text === '' ? '' : `\u001b[${code}m${text}\u001b[0m`;
export const COLOURED_MARKS: Marks = {
  good: coloured(32),
  bad: coloured(31),
  faint: coloured(2),
  plain: unstyled,
};

const EMPTY: Line = { text: '' };

const BARS = '▁▂▃▄▅▆▇█';
const MAX_BARS = 72;
const MIN_NODE_ROWS = 3;
/** On a terminal with few rows, this many are reserved for the buckets. */
const BUCKET_ROWS = 6;

/** Breaks a text between words. */
function wrapText(text: string, columns: number, mark: Mark): Line[] {
  const lines = wrapAnsi(visibleLine(text), columns).split('\n');
  return lines.map((line) => ({ text: line, mark }));
}

/** Draws the last hour as a row of bars, each as high as the highest rate in its interval. */
export function drawBars(rates: readonly number[], columns: number): string {
  const highest = Math.max(...rates, 1);
  const width = Math.min(columns, rates.length);
  const toRateIndex = (column: number): number => Math.floor((column * rates.length) / width);
  return Array.from({ length: width }, (_, column) => {
    const rate = Math.max(...rates.slice(toRateIndex(column), toRateIndex(column + 1)));
    return BARS[Math.ceil((rate / highest) * (BARS.length - 1))];
  }).join('');
}

function rateLines(rates: Rates, columns: number): Line[] {
  const { reads, writes, errors, readMs, writeMs, stepMs } = rates;
  const failed = errors.at(-1) ?? 0;
  const [header = '', ...lines] = formatTable(
    ['', 'a second', 'median', '99th percentile'],
    [
      ['reads', formatCount(reads.at(-1)), formatMs(readMs.p50.at(-1)), formatMs(readMs.p99.at(-1))],
      ['writes', formatCount(writes.at(-1)), formatMs(writeMs.p50.at(-1)), formatMs(writeMs.p99.at(-1))],
    ],
  ).split('\n');
  const all = reads.map((count, index) => count + (writes[index] ?? 0)).slice(countStepsBeforeStart(rates));
  const span = all.length < reads.length ? formatAge(all.length * stepMs) : 'hour';
  return [
    { text: header, mark: 'faint' },
    ...lines.map((text) => ({ text })),
    ...(failed > 0 ? [{ text: `${formatCount(failed)} requests a second fail`, mark: 'bad' } as const] : []),
    { text: `requests in the last ${span}`, mark: 'faint' },
    { text: drawBars(all, Math.min(columns, MAX_BARS)) },
    EMPTY,
  ];
}

const isHealthy = (state: string): boolean => state === 'serving' || state === 'spare';

/** Nodes that need attention come first, then the busiest. */
function nodeLines(overview: Overview, rates: Rates | undefined, rows: number): Line[] {
  const stats = new Map<string, NodeFigures>(rates?.nodes.map((node) => [node.id, node]));
  const getRequestRate = (id: string): number => stats.get(id)?.requests ?? 0;
  const nodes = overview.nodes
    .map((node) => ({ node, state: getNodeState(node, overview) }))
    .toSorted(
      (left, right) =>
        Number(isHealthy(left.state)) - Number(isHealthy(right.state)) ||
        getRequestRate(right.node.id) - getRequestRate(left.node.id),
    );
  const shown = nodes.slice(0, rows);
  const [header = '', ...lines] = formatTable(
    ['node', 'state', 'leads', 'requests/s', 'clients', 'data', 'memory', 'disk free'],
    shown.map(({ node: { id, leads, phase }, state }) => {
      const known = phase === 'serving' ? stats.get(id) : undefined;
      return [
        ...[id, state, String(leads.length), formatCount(known?.requests), formatCount(known?.connections)],
        ...[formatBytes(known?.dataBytes), formatBytes(known?.rssBytes)],
        formatBytes(known?.disk?.freeBytes),
      ];
    }),
  ).split('\n');
  const hidden = nodes.length - shown.length;
  return [
    { text: header, mark: 'faint' },
    ...lines.map(
      (text, index): Line => ({ text, mark: isHealthy(shown[index]?.state ?? '') ? 'plain' : 'bad' }),
    ),
    ...(hidden > 0 ? [{ text: `and ${hidden} more`, mark: 'faint' } as const] : []),
  ];
}

/** Returns the table of the buckets that have traffic or are not fully available. */
function bucketLines({ verdict }: Overview, rates: Rates | undefined): Line[] {
  const stats = new Map(rates?.buckets.map((bucket) => [bucket.name, bucket]));
  const rows = verdict.buckets
    .map(({ name, ability }) => ({ name, ability, reads: 0, writes: 0, ...stats.get(name) }))
    .filter(({ ability, reads, writes }) => reads + writes > 0 || ability !== 'available')
    .toSorted((left, right) => right.reads + right.writes - left.reads - left.writes);
  if (rows.length === 0) return [];
  const [header = '', ...lines] = formatTable(
    ['bucket', 'reads/s', 'writes/s', 'ability'],
    rows.map(({ name, ability, reads, writes }) => [name, formatCount(reads), formatCount(writes), ability]),
  ).split('\n');
  return [EMPTY, { text: header, mark: 'faint' }, ...lines.map((text) => ({ text }))];
}

function backupText({ node, doneShare, isFollowing }: Backup): string {
  if (isFollowing) return `${node} follows all changes for a backup`;
  return `${node} makes a backup: ${Math.floor(100 * doneShare)} %`;
}

/** Returns lines that are no longer than the terminal is wide, and no more than it has rows. */
export function drawTop(
  { overview, rates, failure }: TopFigures,
  { columns, rows }: TerminalSize,
  marks: Marks,
): string[] {
  if (overview === undefined) return ['asking the cluster'];
  const { verdict, name, epoch, backups } = overview;
  const header: readonly Line[] = [
    { text: `cluster ${visibleLine(name) || '-'}, epoch ${epoch ?? '-'}` },
    ...wrapText(verdict.text, columns, verdict.healthy ? 'good' : 'bad'),
    ...backups.map((backup) => ({ text: backupText(backup) })),
    ...(failure === '' ? [] : wrapText(`no response, showing earlier statistics:${failure}`, columns, 'bad')),
    EMPTY,
    ...(rates === undefined ? [] : rateLines(rates, columns)),
  ];
  const buckets = bucketLines(overview, rates);
  // Two rows of the node table are not nodes: its header and its last line.
  const nodeRows = Math.max(MIN_NODE_ROWS, rows - header.length - Math.min(buckets.length, BUCKET_ROWS) - 2);
  return [...header, ...nodeLines(overview, rates, nodeRows), ...buckets]
    .slice(0, rows)
    .map(({ text, mark = 'plain' }) => marks[mark](text.slice(0, columns)));
}
