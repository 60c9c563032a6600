/** The loads on tables of `loads.ts`, for `node:sqlite` with a write-ahead log that is synced at each commit. */
import { mkdirSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import {
  BULK_ROWS,
  CALLERS,
  checkFound,
  PAGE_ROWS,
  repeatCall,
  STORED_ROWS,
  TEAMS,
  toUser,
} from './loads.js';

/** The types of Node.js 20 lack this module. */
interface SqliteModule {
  readonly DatabaseSync: new (
    path: string,
  ) => {
    exec(sql: string): void;
    prepare(sql: string): { run(row: object): void; get(id: number): unknown; all(team: number): unknown[] };
    close(): void;
  };
}

export function openSqlite(directory: string) {
  const { DatabaseSync } = createRequire(import.meta.url)('node:sqlite') as SqliteModule;
  mkdirSync(directory, { recursive: true });
  const database = new DatabaseSync(join(directory, 'users.db'));
  database.exec(`
    PRAGMA journal_mode = WAL;
    PRAGMA synchronous = FULL;
    CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT UNIQUE, team INTEGER, name TEXT, visits INTEGER);
    CREATE INDEX byTeam ON users (team)`);
  const insert = database.prepare('INSERT INTO users VALUES (:id, :email, :team, :name, :visits)');
  const selectRow = database.prepare('SELECT * FROM users WHERE id = ?');
  const selectPage = database.prepare(`SELECT * FROM users WHERE team = ? ORDER BY id LIMIT ${PAGE_ROWS}`);
  let rows = 0;
  const insertRow = (): void => insert.run(toUser(rows++));
  const getRow = (count: number): void => checkFound(selectRow.get(count % STORED_ROWS) !== undefined);
  const insertBulk = (): void => {
    database.exec('BEGIN');
    for (let count = 0; count < BULK_ROWS; count++) insertRow();
    database.exec('COMMIT');
  };
  while (rows < STORED_ROWS) insertBulk();
  const loads = {
    'row-1': repeatCall(1, getRow),
    row: repeatCall(CALLERS, getRow),
    page: repeatCall(1, (count) => checkFound(selectPage.all(count % TEAMS).length === PAGE_ROWS)),
    'insert-1': repeatCall(1, insertRow),
    insert: repeatCall(CALLERS, insertRow),
    bulk: repeatCall(1, insertBulk),
  };
  return { loads, close: () => Promise.resolve(database.close()) };
}
