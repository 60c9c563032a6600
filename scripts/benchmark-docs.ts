/**
 * Writes `docs/benchmarks.md` and all plots from the stored results of the benchmarks: `npm run docs:benchmarks`. What was not
 * measured is left out. A test keeps page and results equal.
 */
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
  'For figures to plan with, [measure where you mean to run Quoin](../bench/README.md).',
];

/** Returns the paragraphs of a section, or none if nothing of it was measured. */
function renderSection({ heading, method, results, present }: Section, directory: string): string[] {
  const figures: Record<string, unknown> = {};
  const sources = new Set<string>();
  for (const name of results) {
    const stored = storedResult(name, directory);
    if (stored === undefined) continue;
    figures[name] = stored.figures;
    sources.add(`Measured by \`${stored.command}\`\non ${stored.machine}.`);
  }
  if (sources.size === 0) return [];
  const { tables, plots = {}, conclusion } = present(figures);
  if (tables.length === 0) return [];
  return [
    `## ${heading}`,
    method.join('\n'),
    ...tables.map(renderMarkdownTable),
    ...Object.entries(plots).map(([name, { title }]) => `![${title}](images/${name}.svg)`),
    conclusion.join('\n'),
    [...sources].join('\n'),
  ].filter((paragraph) => paragraph !== '');
}

/** Returns the page; `directory` has the results. */
export function renderBenchmarks(directory = RESULTS_DIRECTORY): string {
  const sections = SECTIONS.flatMap((section) => renderSection(section, directory));
  return `${['# Benchmarks', INTRODUCTION.join('\n'), ...sections].join('\n\n')}\n`;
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
}
