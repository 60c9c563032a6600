/**
 * Results of the benchmarks: one file for each part, so that parts can be measured one by one, and their output for a terminal or as
 * Markdown.
 */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ROOT } from '../support/checkout.js';
import { machineLine } from '../support/machine.js';
import { THROUGHPUT_MEASURES } from './measures.js';
import type { Part } from './part.js';
import { PARTS } from './parts.js';
import { renderMarkdownTable, renderTextTable, type Table } from './table.js';
import { type Throughput, throughputTables } from './throughput.js';

export const RESULTS_DIRECTORY = join(ROOT, 'bench', 'results');

/** The results of one run. */
export interface Results {
  readonly machine: string;
  readonly command: string;
  /** By the name of the part, or of a measure of throughput. */
  readonly figures: Readonly<Record<string, unknown>>;
  /** What failed or was skipped, with the reasons. */
  readonly missing: readonly string[];
}

export function createResults(
  args: readonly string[],
  figures: Results['figures'],
  missing: readonly string[],
): Results {
  const command = ['npm run bench', ...(args.length > 0 ? ['--', ...args] : [])].join(' ');
  return { machine: machineLine(), command, figures, missing };
}

/** Overwrites the stored results of these benchmarks. */
export function storeResults({ machine, command, figures }: Results, directory: string): void {
  mkdirSync(directory, { recursive: true });
  for (const [name, measured] of Object.entries(figures))
    writeFileSync(
      join(directory, `${name}.json`),
      `${JSON.stringify({ machine, command, figures: measured })}\n`,
    );
}

export interface StoredResult {
  readonly machine: string;
  readonly command: string;
  readonly figures: unknown;
}

/** The stored result of one part; undefined when there is none. */
export function storedResult(name: string, directory = RESULTS_DIRECTORY): StoredResult | undefined {
  const path = join(directory, `${name}.json`);
  return existsSync(path) ? (JSON.parse(readFileSync(path, 'utf8')) as StoredResult) : undefined;
}

function buildTables(figures: Results['figures']): Table[] {
  const rates = Object.fromEntries(
    THROUGHPUT_MEASURES.flatMap(({ name }) => (name in figures ? [[name, figures[name]]] : [])),
  ) as Throughput;
  const parts: readonly Part[] = PARTS;
  return [
    ...throughputTables(rates),
    ...parts.flatMap((part) => (part.name in figures ? part.tables(figures[part.name]) : [])),
  ];
}

export function renderResults(
  { machine, command, figures, missing }: Results,
  format: 'text' | 'markdown',
): string {
  const isMarkdown = format === 'markdown';
  const bullet = isMarkdown ? '- ' : '  ';
  const sections = [
    `Machine: ${machine}`,
    `Command: ${isMarkdown ? `\`${command}\`` : command}`,
    ...buildTables(figures).map(isMarkdown ? renderMarkdownTable : renderTextTable),
  ];
  if (missing.length > 0)
    sections.push(`Not measured:\n${missing.map((reason) => `${bullet}${reason}`).join('\n')}`);
  return sections.join('\n\n');
}
