/**
 * Writes `docs/benchmarks.md` and all plots from the stored results of the benchmarks: `npm run docs:benchmarks`. What was not
 * measured is left out. A test keeps page and results equal.
 */
import { createHash } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Part } from '../bench/compare/part.js';
import { PARTS } from '../bench/compare/parts.js';
import { RESULTS_DIRECTORY, storedResult } from '../bench/compare/results.js';
import { renderMarkdownTable } from '../bench/compare/table.js';
import { plot } from '../bench/support/plot.js';
import { SECTIONS, type Section } from './benchmark-sections.js';

const DOCS = fileURLToPath(new URL('../docs/', import.meta.url));
const PAGE = join(DOCS, 'benchmarks.md');

const INTRODUCTION = [
  'The servers and their clients share one machine, so compare the figures within a table.',
  'A difference is *within noise* if it is smaller than the variation between rounds.',
  'For figures to plan with, [measure where you mean to run Quoin](../bench/README.md).',
];

/** Returns a sentence for each command and machine that the stored results come from. */
function listSources(results: readonly string[], directory: string): string[] {
  const stored = results.flatMap((name) => storedResult(name, directory) ?? []);
  return [...new Set(stored.map(({ command, machine }) => `Measured by \`${command}\`\non ${machine}.`))];
}

function readFigures({ results }: Section, directory: string): Record<string, unknown> {
  const figures: Record<string, unknown> = {};
  for (const name of results) {
    const stored = storedResult(name, directory);
    if (stored !== undefined) figures[name] = stored.figures;
  }
  return figures;
}

function computeChecksum(figures: object): string {
  return createHash('sha256').update(JSON.stringify(figures)).digest('hex').slice(0, 8);
}

function isOutdated({ writtenFor }: Section, figures: object): boolean {
  return writtenFor !== undefined && writtenFor !== computeChecksum(figures);
}

/** Returns what to do for each conclusion that was written for other figures than the stored ones. */
export function listOutdatedConclusions(directory = RESULTS_DIRECTORY): string[] {
  return SECTIONS.flatMap((section) => {
    const figures = readFigures(section, directory);
    if (Object.keys(figures).length === 0 || !isOutdated(section, figures)) return [];
    return `${section.heading}: revise its conclusion in scripts/benchmark-sections.ts, and set writtenFor to '${computeChecksum(figures)}'`;
  });
}

/** Returns the paragraphs of a section, or none if nothing of it was measured. */
function renderSection(section: Section, directory: string): string[] {
  const { heading, method, present, conclusion } = section;
  const figures = readFigures(section, directory);
  if (Object.keys(figures).length === 0) return [];
  const { tables, plots = {} } = present(figures);
  if (tables.length === 0) return [];
  return [
    `## ${heading}`,
    method.join('\n'),
    ...tables.map(renderMarkdownTable),
    ...Object.entries(plots).map(([name, { title }]) => `![${title}](images/${name}.svg)`),
    isOutdated(section, figures) ? '' : conclusion.join('\n'),
  ].filter((paragraph) => paragraph !== '');
}

/** Returns the page; `directory` has the results. The source of most sections stands once at the top, and any other in its section. */
export function renderBenchmarks(directory = RESULTS_DIRECTORY): string {
  const shown = SECTIONS.map((section) => ({
    paragraphs: renderSection(section, directory),
    source: listSources(section.results, directory).join('\n\n'),
  })).filter(({ paragraphs }) => paragraphs.length > 0);
  const common = shown.find(
    (one) => 2 * shown.filter(({ source }) => source === one.source).length > shown.length,
  )?.source;
  const sections = shown.flatMap(({ paragraphs, source }) =>
    source === common ? paragraphs : [...paragraphs, source],
  );
  return `${['# Benchmarks', INTRODUCTION.join('\n'), ...(common === undefined ? [] : [common]), ...sections].join('\n\n')}\n`;
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const parts: readonly Part[] = PARTS;
  for (const part of parts) {
    const figures = storedResult(part.name)?.figures;
    const plots = figures === undefined ? {} : (part.plots?.(figures) ?? {});
    for (const [name, drawn] of Object.entries(plots))
      writeFileSync(join(DOCS, 'images', `${name}.svg`), plot(drawn));
  }
  writeFileSync(PAGE, renderBenchmarks());
  for (const advice of listOutdatedConclusions()) console.warn(advice);
}
