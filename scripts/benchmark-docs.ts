/**
 * Writes the pages of benchmarks, their plots and the README's figures from the stored results: `npm run docs:benchmarks`. What was
 * not measured is left out. A test keeps pages and results equal.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Part } from '../bench/compare/part.js';
import { PARTS } from '../bench/compare/parts.js';
import { RESULTS_DIRECTORY, storedResult } from '../bench/compare/results.js';
import { renderMarkdownTable } from '../bench/compare/table.js';
import { ROOT } from '../bench/support/checkout.js';
import { plot } from '../bench/support/plot.js';
import { EXPERIMENT_SECTIONS } from './benchmark-experiments.js';
import { MANUAL_SECTIONS } from './benchmark-manual.js';
import type { Section } from './benchmark-section.js';
import { MEASUREMENT_SECTIONS } from './benchmark-sections.js';
import { renderReadmeFigures, renderSummary } from './benchmark-summary.js';

const README_FIGURES = /(?<=<!-- npm run docs:benchmarks -->\n).*?(?=<!-- end -->)/s;

const HOW_TO_READ = [
  'The servers and their clients share one machine, and each section names its version: compare the figures within a table.',
  'A difference is *within noise* if it is smaller than the variation between rounds.',
];

const EXPERIMENTS_INTRODUCTION = [
  '# The experiments of the papers',
  '',
  'Each section compares a paper with Quoin. Their machines differ, so compare ratios and trends.',
  'Servers and clients share one machine. `±` gives the 95 % confidence interval of a mean; overlapping intervals are *within noise*.',
];

const MEASUREMENTS_INTRODUCTION = [
  '# Further measurements',
  '',
  'These tables add to the [benchmarks](../benchmarks.md). [Other parts](../../bench/README.md#parts) are there to run on your own machine.',
];

/** Returns the version, command and machine of each run that the results of the sections come from, with the names of its parts. */
function renderSources(sections: readonly Section[], directory: string): string[] {
  const stored = [...new Set(sections.flatMap(({ results }) => results))].flatMap((name) => {
    const result = storedResult(name, directory);
    return result === undefined
      ? []
      : { ...result, name, run: `Quoin ${result.version}, by \`${result.command}\`` };
  });
  return [...new Set(stored.map(({ machine }) => machine))].map((machine) => {
    const own = stored.filter((result) => result.machine === machine);
    const runs = [...new Set(own.map(({ run }) => run))].map((run) => {
      const names = own.filter((result) => result.run === run).map(({ name }) => `\`${name}\``);
      return `- ${names.join(', ')}:\n  ${run}`;
    });
    const peers = [...new Set(own.flatMap((result) => result.peers ?? []))];
    if (peers.length > 0) runs.push(`- beside ${peers.join(', ')}`);
    return `Measured on ${machine}:\n\n${runs.join('\n')}`;
  });
}

function readFigures({ results }: Section, directory: string): Record<string, unknown> {
  const figures: Record<string, unknown> = {};
  for (const name of results) {
    const stored = storedResult(name, directory);
    if (stored !== undefined) figures[name] = stored.figures;
  }
  return figures;
}

/** Returns the paragraphs of a section, or none if nothing of it was measured. */
function renderSection(section: Section, directory: string): string[] {
  const { heading, method, present, conclusion = [] } = section;
  const figures = readFigures(section, directory);
  if (Object.keys(figures).length === 0) return [];
  const { tables, plots = {}, conclusion: computed = [] } = present(figures);
  if (tables.length === 0) return [];
  return [
    `## ${heading}`,
    method.join('\n'),
    ...tables.map(renderMarkdownTable),
    ...Object.entries(plots).map(([name, { title }]) => `![${title}](../images/${name}.svg)`),
    [...computed, ...conclusion].join('\n'),
  ].filter((paragraph) => paragraph !== '');
}

const joinParagraphs = (paragraphs: readonly string[]): string => `${paragraphs.join('\n\n')}\n`;

function renderManual(directory: string): string {
  return joinParagraphs([
    '# Benchmarks',
    renderSummary(directory),
    [
      'Even the ratios depend on the processor, so [measure your own machine](../bench/README.md).',
      'Each store is warm, and [pays for its background work](../bench/README.md#short-runs-and-totals). *CPU µs* is the time of all its servers for one request.',
      "See also [further measurements](internals/measurements.md) and [the papers' experiments](designs/experiments.md).",
    ].join('\n'),
    ...MANUAL_SECTIONS.flatMap((section) => renderSection(section, directory)),
    ...renderSources(MANUAL_SECTIONS, directory),
  ]);
}

/** Returns a page on which each section names its own run. */
function renderDetails(
  introduction: readonly string[],
  sections: readonly Section[],
  directory: string,
): string {
  return joinParagraphs([
    [...introduction, ...HOW_TO_READ].join('\n'),
    ...sections.flatMap((section) => {
      const paragraphs = renderSection(section, directory);
      return paragraphs.length === 0 ? [] : [...paragraphs, ...renderSources([section], directory)];
    }),
  ]);
}

/** Returns the pages by their paths; `directory` has the results. */
export function renderBenchmarks(directory = RESULTS_DIRECTORY) {
  const readme = readFileSync(join(ROOT, 'README.md'), 'utf8');
  if (!README_FIGURES.test(readme)) throw new Error('README.md lacks the comments around its figures');
  return {
    'README.md': readme.replace(README_FIGURES, () => `\n${renderReadmeFigures(directory)}\n\n`),
    'docs/benchmarks.md': renderManual(directory),
    'docs/designs/experiments.md': joinParagraphs([
      EXPERIMENTS_INTRODUCTION.join('\n'),
      ...EXPERIMENT_SECTIONS.flatMap((section) => renderSection(section, directory)),
      ...renderSources(EXPERIMENT_SECTIONS, directory),
    ]),
    'docs/internals/measurements.md': renderDetails(
      MEASUREMENTS_INTRODUCTION,
      MEASUREMENT_SECTIONS,
      directory,
    ),
  };
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const parts: readonly Part[] = PARTS;
  const ofParts = parts.map((part) => {
    const figures = storedResult(part.name)?.figures;
    return figures === undefined ? {} : part.plots?.(figures);
  });
  const ofSections = EXPERIMENT_SECTIONS.map((section) => {
    const figures = readFigures(section, RESULTS_DIRECTORY);
    return Object.keys(figures).length === 0 ? {} : section.present(figures).plots;
  });
  for (const plots of [...ofParts, ...ofSections])
    for (const [name, drawn] of Object.entries(plots ?? {}))
      writeFileSync(join(ROOT, 'docs', 'images', `${name}.svg`), plot(drawn));
  for (const [path, page] of Object.entries(renderBenchmarks())) writeFileSync(join(ROOT, path), page);
}
