/**
 * Writes `docs/benchmarks.md` and all plots from the stored results of the benchmarks: `npx tsx scripts/benchmark-docs.ts`. What was not
 * measured is left out. A test keeps page and results equal.
 */
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { THROUGHPUT_MEASURES } from '../bench/compare/measures.js';
import type { Part } from '../bench/compare/part.js';
import { failover, limits, PARTS, repair } from '../bench/compare/parts.js';
import { RESULTS_DIRECTORY, storedResult } from '../bench/compare/results.js';
import { renderMarkdownTable, type Table } from '../bench/compare/table.js';
import { throughputTables } from '../bench/compare/throughput.js';
import { disk, groups, latency, shards, writesTable } from '../bench/evaluation/evaluation.js';
import { optimizations } from '../bench/optimizations/optimizations.js';
import { repairSummary } from '../bench/repair/repair-tables.js';
import { plot } from '../bench/support/plot.js';
import { median } from '../bench/support/statistics.js';
import { compactTypeTable } from '../bench/types/figures.js';
import { types } from '../bench/types/types.js';

const DOCS = fileURLToPath(new URL('../docs/', import.meta.url));
const PAGE = join(DOCS, 'benchmarks.md');

/** Those that have been measured. */
const PLOTS = ['groups', 'disk', 'latency', 'shards']
  .filter((name) => existsSync(join(DOCS, `images/bench-${name}.svg`)))
  .map((name) => `![The same by ${name}](images/bench-${name}.svg)`)
  .join(' ');

/** Rows of both, which are the same points. */
function joined(left: Table, right: Table): Table {
  return {
    title: `${left.title}. ${right.title}`,
    rows: left.rows.map((row, index) => [...row, ...(right.rows[index] ?? []).slice(1)]),
  };
}

/** Returns the page; `directory` has the results. */
export function renderBenchmarks(directory = RESULTS_DIRECTORY): string {
  const used = new Set<string>();
  const machines = new Set<string>();
  const take = (name: string): unknown => {
    const stored = storedResult(name, directory);
    if (stored === undefined) return undefined;
    used.add(stored.command);
    machines.add(stored.machine);
    return stored.figures;
  };
  const figuresOf = <Figures>({ name }: Part<Figures>): Figures | undefined =>
    take(name) as Figures | undefined;
  /** The commands whose results `tables` has taken, and the tables. Nothing when there are none. */
  const section = (heading: string, text: string, tables: () => readonly (Table | string)[]): string[] => {
    used.clear();
    const shown = tables().map((each) => (typeof each === 'string' ? each : renderMarkdownTable(each)));
    const commands = [...used].map((command) => `\`${command}\``).join(', ');
    return shown.length === 0 ? [] : [`## ${heading}`, `${text} ${commands}`, ...shown];
  };
  const tablesOf = <Figures>(part: Part<Figures>): readonly Table[] => {
    const figures = figuresOf(part);
    return figures === undefined ? [] : part.tables(figures);
  };

  const peers = section(
    'Beside other stores',
    'Each store runs alone, with 256 clients that know which node to ask, 100,000 keys, and values of 64 bytes.',
    () => {
      const rates = THROUGHPUT_MEASURES.map(({ name }) => [name, take(name)] as const);
      const collections = figuresOf(types);
      const allowed = (figuresOf(limits) ?? []).map(
        ({ name, p50Ms }) => `${name} takes ${p50Ms.toFixed(3)} ms`,
      );
      const outages = Object.entries(figuresOf(failover) ?? {}).map(
        ([system, all]) => `${Math.round(median(all))} ms (${system}, ${all.length} kills)`,
      );
      const sentences = [
        ...(allowed.length === 0 ? [] : [`What the machine allows, in the median: ${allowed.join('; ')}.`]),
        ...(outages.length === 0
          ? []
          : [
              `After a leader is killed, all that it led takes writes again in a median of ${outages.join(', ')}.`,
            ]),
      ];
      return [
        ...throughputTables(Object.fromEntries(rates.filter(([, figures]) => figures !== undefined))),
        ...(collections === undefined ? [] : [compactTypeTable(collections)]),
        ...(sentences.length === 0 ? [] : [sentences.join(' ')]),
      ];
    },
  );
  const evaluation = section(
    'Groups, disk and clients',
    `${PLOTS} The figures of published evaluations of stores on Mencius, with 95 % confidence intervals. A group has three members; three more nodes decide the cluster map. Compare only figures of the same command.`,
    () => {
      const points = [...(figuresOf(groups) ?? []), ...(figuresOf(disk) ?? [])];
      const [waits, rates] = [tablesOf(latency)[0], tablesOf(shards)[0]];
      if (points.length === 0 || waits === undefined || rates === undefined) return [];
      return [writesTable(points), joined(waits, rates)];
    },
  );
  const switches = section(
    'Each optimization, off and on',
    'Optimizations, safeguards and their cost, and the three ways in which a replica that was away gets what it missed.',
    () => {
      const [table] = tablesOf(optimizations);
      const repairs = repairSummary(figuresOf(repair) ?? []);
      return table === undefined ? [] : [{ ...table, rows: [...table.rows, ...repairs] }];
    },
  );
  const introduction = `Measured on ${[...machines].join('; and on ')}. The nodes and their clients share it, so compare ratios, and [measure where you mean to run Quoin](../bench/README.md).`;
  return `${['# Benchmarks', introduction, ...peers, ...evaluation, ...switches].join('\n\n')}\n`;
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
