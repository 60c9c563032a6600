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
import { footprint } from '../bench/footprint/footprint.js';
import { optimizations } from '../bench/optimizations/optimizations.js';
import { repairSummary } from '../bench/repair/repair-tables.js';
import { strings } from '../bench/strings/strings.js';
import { plot } from '../bench/support/plot.js';
import { median } from '../bench/support/statistics.js';
import { sizes } from '../bench/types/sizes.js';
import { types } from '../bench/types/types.js';
import { valkey } from '../bench/valkey/valkey.js';

const DOCS = fileURLToPath(new URL('../docs/', import.meta.url));
const PAGE = join(DOCS, 'benchmarks.md');

/** Those that have been measured. */
const PLOTS = ['groups', 'disk', 'latency', 'shards']
  .filter((name) => existsSync(join(DOCS, `images/bench-${name}.svg`)))
  .map((name) => `![The same by ${name}](images/bench-${name}.svg)`)
  .join(' ');

/** Parts with a section of their own. The text states the method, one sentence a line. */
const SUBJECTS: readonly {
  readonly heading: string;
  readonly part: Part;
  readonly text: readonly string[];
}[] = [
  {
    heading: 'Plain keys',
    part: strings,
    text: [
      'SET and GET of 100,000 keys with values of 64 bytes, on three servers each.',
      '`quoin-default` is the bucket `default` as `quoin up` creates it: like etcd, it answers a write when a majority has synced it.',
      '`eventual-r1w1` keeps three copies of each key in memory and answers from one; Redis Cluster keeps one copy.',
    ],
  },
  {
    heading: 'Collections, scripts and queues',
    part: types,
    text: [
      'Quoin has three nodes and the bucket `default`, and answers when a majority has synced.',
      'Redis 7.0 has two replicas and `appendfsync always`, and answers without waiting for the replicas.',
      "SET, HSET and ZADD overwrite 100,000 keys, fields or members. Values have 64 bytes, and BullMQ's jobs do nothing.",
      'Checkpoints come once a minute by default. A shorter interval puts them into short loads, and makes overwrites cost more.',
    ],
  },
  {
    heading: 'Large collections',
    part: sizes,
    text: [
      'A single node changes one collection of each type and keeps its size: by HSET, LMOVE, SADD with SREM, ZADD, and XADD with MAXLEN.',
    ],
  },
  {
    heading: 'The same durability in Valkey',
    part: valkey,
    text: [
      'Valkey has two replicas and `appendfsync always`, and each write is sent together with `WAITAOF 1 1 0`.',
      "Quoin has three nodes and the bucket `default`, and its reply to the write says as much. Both keep their other settings' defaults.",
      'One generator in Node.js loads both, and overwrites 100,000 keys, fields or members.',
    ],
  },
  {
    heading: 'Memory',
    part: footprint,
    text: [
      'A new server is filled with one type, and left idle until its files and its memory no longer change.',
      'The figures are the growth of its process since it was empty, as Linux reports it: `RssAnon` for private memory, otherwise `VmRSS`.',
      'Quoin keeps the bucket `default` on disk. Its private memory includes bounded caches, and the system can drop mapped pages of files.',
    ],
  },
];

/** Rows of both, which are the same points. */
function joined(left: Table, right: Table): Table {
  return {
    title: `${left.title}. ${right.title}`,
    rows: left.rows.map((row, index) => [...row, ...(right.rows[index] ?? []).slice(1)]),
  };
}

/** Returns the page; `directory` has the results. */
export function renderBenchmarks(directory = RESULTS_DIRECTORY): string {
  /** The commands whose results the present section has taken, by their machine. */
  const used = new Map<string, Set<string>>();
  const take = (name: string): unknown => {
    const stored = storedResult(name, directory);
    if (stored === undefined) return undefined;
    used.set(stored.machine, (used.get(stored.machine) ?? new Set<string>()).add(`\`${stored.command}\``));
    return stored.figures;
  };
  const figuresOf = <Figures>({ name }: Part<Figures>): Figures | undefined =>
    take(name) as Figures | undefined;
  /** Returns the paragraphs of a section, which ends with its commands and machines. Without tables it is left out. */
  const section = (heading: string, text: string, tables: () => readonly (Table | string)[]): string[] => {
    used.clear();
    const shown = tables().map((each) => (typeof each === 'string' ? each : renderMarkdownTable(each)));
    const sources = [...used].map(
      ([machine, commands]) => `Measured by ${[...commands].join(', ')} on ${machine}.`,
    );
    return shown.length === 0 ? [] : [`## ${heading}`, text, ...shown, sources.join('\n')];
  };
  const tablesOf = <Figures>(part: Part<Figures>): readonly Table[] => {
    const figures = figuresOf(part);
    return figures === undefined ? [] : part.tables(figures);
  };

  const subjects = SUBJECTS.flatMap(({ heading, part, text }) =>
    section(heading, text.join('\n'), () => tablesOf(part)),
  );
  const peers = section(
    'Beside other stores',
    'Each store runs alone, with 256 clients that know which node to ask, 100,000 keys, and values of 64 bytes.',
    () => {
      const rates = THROUGHPUT_MEASURES.map(({ name }) => [name, take(name)] as const);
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
  const introduction =
    'The servers and their clients share one machine, so compare the ratios within a table, and [measure where you mean to run Quoin](../bench/README.md).';
  return `${['# Benchmarks', introduction, ...subjects, ...peers, ...evaluation, ...switches].join('\n\n')}\n`;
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
