/** Counts, snapshots and imports of a small and a large table, for Quoin and for `node:sqlite`. A table is filled at its first use. */
import type { DatabaseSync } from 'node:sqlite';
import type { Bucket } from '../../src/client/index.js';
import {
  type ApplicationLoad,
  checkFound,
  declareUsers,
  repeatCall,
  repeatForRows,
  TEAMS,
  toUser,
} from './loads.js';

export const TABLE_ROWS = { small: 2000, large: 200_000 } as const;
export const IMPORT_LINES = { small: 100, large: 10_000 } as const;

type Size = keyof typeof TABLE_ROWS;
export type WholeTableLoadName = `${'count' | 'count-index' | 'snapshot' | 'import'}-${Size}`;

interface WholeTable {
  import(lines: Iterable<string>): unknown;
  count(): Promise<number> | number;
  countTeam(team: number): Promise<number> | number;
  /** Returns how many rows a consistent read has. */
  snapshot(): Promise<number> | number;
}

function* createLines(firstId: number, count: number): Iterable<string> {
  for (let id = firstId; id < firstId + count; id++)
    yield JSON.stringify({ row: toUser(id), expiresAt: null });
}

function createLoads(openTable: (name: string) => WholeTable): Record<string, ApplicationLoad> {
  const loads: Partial<Record<WholeTableLoadName, ApplicationLoad>> = {};
  for (const size of ['small', 'large'] as const) {
    const [rows, lines] = [TABLE_ROWS[size], IMPORT_LINES[size]];
    const [table, target] = [openTable(size), openTable(`${size}Import`)];
    let filled: Promise<unknown> | undefined;
    const setUp = () => (filled ??= Promise.resolve(table.import(createLines(0, rows))));
    const countTeam = async (call: number) =>
      checkFound((await table.countTeam(call % TEAMS)) === rows / TEAMS);
    let imports = 0;
    loads[`count-${size}`] = {
      ...repeatCall(1, async () => checkFound((await table.count()) === rows)),
      setUp,
    };
    loads[`count-index-${size}`] = { ...repeatCall(1, countTeam), setUp };
    loads[`snapshot-${size}`] = {
      ...repeatForRows(rows, async () => checkFound((await table.snapshot()) === rows)),
      setUp,
    };
    loads[`import-${size}`] = repeatForRows(lines, () =>
      target.import(createLines(lines * imports++, lines)),
    );
  }
  return loads;
}

export function createQuoinTableLoads(bucket: Bucket): Record<string, ApplicationLoad> {
  return createLoads((name) => {
    const users = declareUsers(bucket, name);
    return {
      import: (lines) => users.import(lines),
      count: () => users.count(),
      countTeam: (team) => users.index('byTeam').count({ where: { team } }),
      async snapshot() {
        let rows = 0;
        for await (const { value } of bucket.snapshot([users])) if (value.visits === 0) rows++;
        return rows;
      },
    };
  });
}

export function createSqliteTableLoads(database: DatabaseSync): Record<string, ApplicationLoad> {
  return createLoads((name) => {
    database.exec(`
      CREATE TABLE ${name} (id INTEGER PRIMARY KEY, email TEXT UNIQUE, team INTEGER, name TEXT, visits INTEGER);
      CREATE INDEX ${name}ByTeam ON ${name} (team)`);
    const insert = database.prepare(`INSERT INTO ${name} VALUES (:id, :email, :team, :name, :visits)`);
    const countAll = database.prepare(`SELECT count(*) AS count FROM ${name}`);
    const countTeam = database.prepare(`SELECT count(*) AS count FROM ${name} WHERE team = ?`);
    const selectAll = database.prepare(`SELECT * FROM ${name}`);
    return {
      import(lines) {
        database.exec('BEGIN');
        for (const line of lines) insert.run((JSON.parse(line) as { row: ReturnType<typeof toUser> }).row);
        database.exec('COMMIT');
      },
      count: () => Number(countAll.get()?.count),
      countTeam: (team) => Number(countTeam.get(team)?.count),
      snapshot() {
        let rows = 0;
        for (const { visits } of selectAll.iterate()) if (visits === 0) rows++;
        return rows;
      },
    };
  });
}
