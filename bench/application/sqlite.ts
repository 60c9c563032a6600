/** The part `sqlite`: a table with two indexes in a directory, beside `node:sqlite`. Both sync each commit. */
import { join } from 'node:path';
import type { Part } from '../compare/part.js';
import { tabulateRatios } from '../compare/rounds.js';
import { type ComparedRates, compareRates } from '../compare/totals.js';
import { QUOIN } from '../support/checkout.js';
import { sumFileBytes } from '../support/idle.js';
import { temporaryDirectory } from '../support/temporary-directory.js';
import {
  findPackageEntry,
  startApplicationProcess,
  startOnDirectory,
  toContender,
} from './application-process.js';
import { LIST_LOADS } from './list-loads.js';
import { BULK_ROWS, CALLERS, IMPORTED_ROWS, PAGE_ROWS, STORED_ROWS, TEAMS } from './loads.js';
import { ORDERED_JOB_LOADS } from './ordered-job-loads.js';
import { IMPORT_LINES, TABLE_ROWS } from './whole-table-loads.js';

const LIBRARIES = { quoin: findPackageEntry(QUOIN), sqlite: 'sqlite' };
const LOADS = {
  'get of a key': 'get-1',
  'get of a row': 'row-1',
  [`get of a row, ${CALLERS} callers`]: 'row',
  'get by a unique index': 'unique',
  [`page of ${PAGE_ROWS} by an index`]: 'page',
  'loop over a table, per row': 'loop',
  insert: 'insert-1',
  [`insert, ${CALLERS} callers`]: 'insert',
  [`${BULK_ROWS} inserts in a transaction`]: 'bulk',
  [`setMany of ${IMPORTED_ROWS.toLocaleString('en-US')} new rows, per row`]: 'set-many',
  ...LIST_LOADS,
  ...Object.fromEntries(
    (['small', 'large'] as const).flatMap((size) => {
      const counts = [TABLE_ROWS[size], TABLE_ROWS[size] / TEAMS, IMPORT_LINES[size]];
      const [rows, teamRows, lines] = counts.map((count) => count.toLocaleString('en-US'));
      return [
        [`count of ${rows} rows`, `count-${size}`],
        [`count of ${teamRows} rows by an index`, `count-index-${size}`],
        [`snapshot of ${rows} rows, per row`, `snapshot-${size}`],
        [`import of ${lines} lines, per row`, `import-${size}`],
      ] as const;
    }),
  ),
  ...ORDERED_JOB_LOADS,
} as const;

export interface SqliteFigures extends ComparedRates {
  readonly rows: number;
  readonly diskBytes: Readonly<Record<keyof typeof LIBRARIES, number>>;
}

/** Returns the size of a closed store with this many rows. */
async function measureDiskBytes(library: string, rows: number): Promise<number> {
  const directory = temporaryDirectory('quoin-bench-application-');
  try {
    const application = await startApplicationProcess(library, join(directory.path, 'data'));
    try {
      for (let stored = STORED_ROWS; stored < rows; stored += BULK_ROWS)
        await application.toLoad('bulk').run(0);
    } finally {
      await application.stop();
    }
    return sumFileBytes(directory.path);
  } finally {
    await directory.remove();
  }
}

export const sqlite: Part<SqliteFigures> = {
  name: 'sqlite',
  peers: ['SQLite'],
  async measure(run) {
    const { seconds, overwrittenKeys: rows } = run.options;
    const contenders = Object.entries(LIBRARIES).map(([name, library]) =>
      toContender(name, 5 * seconds, () => startOnDirectory(library), LOADS),
    );
    const compared = await compareRates(run, contenders);
    const diskBytes = {
      quoin: await measureDiskBytes(LIBRARIES.quoin, rows),
      sqlite: await measureDiskBytes(LIBRARIES.sqlite, rows),
    };
    return { ...compared, rows, diskBytes };
  },
  tables: ({ method, rates, cpuMicros, rows, diskBytes }) => [
    ...tabulateRatios(`Calls a second: ${method}`, rates, 'quoin', 'sqlite', cpuMicros),
    {
      title: 'MB on disk after closing',
      rows: [
        ['', ...Object.keys(diskBytes)],
        [
          `${rows.toLocaleString('en-US')} rows`,
          ...Object.values(diskBytes).map((bytes) => (bytes / 1e6).toFixed(1)),
        ],
      ],
    },
  ],
};
