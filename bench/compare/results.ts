/**
 * Results of the benchmarks: one file for each part, so that parts can be measured one by one, and their output for a terminal or as
 * Markdown.
 */
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { VERSION } from '../../src/base/version.js';
import { ROOT } from '../support/checkout.js';
import { machineLine } from '../support/machine.js';
import { listPeerVersions } from '../systems/versions.js';
import { THROUGHPUT_MEASURES } from './measures.js';
import type { Part } from './part.js';
import { PARTS } from './parts.js';
import { renderMarkdownTable, renderTextTable, type Table } from './table.js';
import { type Throughput, throughputTables } from './throughput.js';

export const RESULTS_DIRECTORY = join(ROOT, 'bench', 'results');

/** The results of one run. */
export interface Results {
  readonly version: string;
  readonly machine: string;
  readonly command: string;
  /** The names and versions of the other programs. */
  readonly peers?: readonly string[];
  /** By the name of the part, or of a measure of throughput. */
  readonly figures: Readonly<Record<string, unknown>>;
  /** What failed or was skipped, with the reasons. */
  readonly missing: readonly string[];
}

/** A checkout keeps the number of the last release until the next one, so only its changelog tells them apart. */
function describeVersion(): string {
  const path = join(ROOT, 'CHANGELOG.md');
  const isChanged = existsSync(path) && /^## Unreleased$/m.test(readFileSync(path, 'utf8'));
  return isChanged ? `${VERSION} with later changes` : VERSION;
}

export function createResults(
  args: readonly string[],
  figures: Results['figures'],
  missing: readonly string[],
): Results {
  const command = ['npm run bench', ...(args.length > 0 ? ['--', ...args] : [])].join(' ');
  const parts: readonly Part[] = PARTS;
  const programs = new Set(parts.flatMap(({ name, peers = [] }) => (name in figures ? peers : [])));
  return {
    version: describeVersion(),
    machine: machineLine(),
    command,
    peers: listPeerVersions([...programs]),
    figures,
    missing,
  };
}

/** Overwrites the stored results of these benchmarks. */
export function storeResults(
  { version, machine, command, peers, figures }: Results,
  directory: string,
): void {
  mkdirSync(directory, { recursive: true });
  for (const [name, measured] of Object.entries(figures))
    writeFileSync(
      join(directory, `${name}.json`),
      `${JSON.stringify({ version, machine, command, peers, figures: measured })}\n`,
    );
}

export interface StoredResult {
  readonly version: string;
  readonly machine: string;
  readonly command: string;
  readonly peers?: readonly string[];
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
  { version, machine, command, peers = [], figures, missing }: Results,
  format: 'text' | 'markdown',
): string {
  const isMarkdown = format === 'markdown';
  const bullet = isMarkdown ? '- ' : '  ';
  const sections = [
    `Version: ${[version, ...peers].join(', ')}`,
    `Machine: ${machine}`,
    `Command: ${isMarkdown ? `\`${command}\`` : command}`,
    ...buildTables(figures).map(isMarkdown ? renderMarkdownTable : renderTextTable),
  ];
  if (missing.length > 0)
    sections.push(`Not measured:\n${missing.map((reason) => `${bullet}${reason}`).join('\n')}`);
  return sections.join('\n\n');
}
