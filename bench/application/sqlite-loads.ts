/** The loads on tables of `loads.ts`, for `node:sqlite` with a write-ahead log that is synced at each commit. */
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { createSqliteListLoads } from './list-loads.js';
import {
  BULK_ROWS,
  CALLERS,
  checkFound,
  IMPORTED_ROWS,
  PAGE_ROWS,
  repeatCall,
  repeatForRows,
  STORED_ROWS,
  TEAMS,
  toUser,
} from './loads.js';
import { createSqliteOrderedJobLoads } from './ordered-job-loads.js';
import { createSqliteTableLoads } from './whole-table-loads.js';

export function openSqlite(directory: string) {
  mkdirSync(directory, { recursive: true });
  const database = new DatabaseSync(join(directory, 'users.db'));
  database.exec(`
    PRAGMA journal_mode = WAL;
    PRAGMA synchronous = FULL;
    CREATE TABLE users (id INTEGER PRIMARY KEY, email TEXT UNIQUE, team INTEGER, name TEXT, visits INTEGER);
    CREATE INDEX byTeam ON users (team);
    CREATE TABLE pairs (key TEXT PRIMARY KEY, value TEXT) WITHOUT ROWID`);
  const insert = database.prepare('INSERT INTO users VALUES (:id, :email, :team, :name, :visits)');
  const insertPair = database.prepare('INSERT INTO pairs VALUES (:key, :value)');
  const selectValue = database.prepare('SELECT value FROM pairs WHERE key = ?');
  const selectByEmail = database.prepare('SELECT * FROM users WHERE email = ?');
  const selectAll = database.prepare(`SELECT * FROM users ORDER BY id LIMIT ${STORED_ROWS}`);
  const selectRow = database.prepare('SELECT * FROM users WHERE id = ?');
  const selectPage = database.prepare(`SELECT * FROM users WHERE team = ? ORDER BY id LIMIT ${PAGE_ROWS}`);
  let rows = 0;
  const insertRow = (): void => void insert.run(toUser(rows++));
  const getRow = (count: number): void => checkFound(selectRow.get(count % STORED_ROWS) !== undefined);
  const readAll = (): void => {
    let count = 0;
    for (const { id } of selectAll.iterate()) if (id === count) count++;
    checkFound(count === STORED_ROWS);
  };
  const insertRows = (length: number): void => {
    database.exec('BEGIN');
    for (let count = 0; count < length; count++) insertRow();
    database.exec('COMMIT');
  };
  insertRows(STORED_ROWS);
  for (let count = 0; count < BULK_ROWS; count++)
    insertPair.run({ key: `user:${count}`, value: JSON.stringify(toUser(count)) });
  const loads = {
    ...createSqliteTableLoads(database),
    ...createSqliteListLoads(database),
    ...createSqliteOrderedJobLoads(database),
    'get-1': repeatCall(1, (count) => checkFound(selectValue.get(`user:${count % BULK_ROWS}`) !== undefined)),
    'row-1': repeatCall(1, getRow),
    row: repeatCall(CALLERS, getRow),
    unique: repeatCall(1, (count) =>
      checkFound(selectByEmail.get(toUser(count % STORED_ROWS).email) !== undefined),
    ),
    loop: repeatForRows(STORED_ROWS, readAll),
    page: repeatCall(1, (count) => checkFound(selectPage.all(count % TEAMS).length === PAGE_ROWS)),
    'insert-1': repeatCall(1, insertRow),
    insert: repeatCall(CALLERS, insertRow),
    bulk: repeatCall(1, () => insertRows(BULK_ROWS)),
    'set-many': repeatForRows(IMPORTED_ROWS, () => insertRows(IMPORTED_ROWS)),
  };
  return { loads, close: () => Promise.resolve(database.close()) };
}
