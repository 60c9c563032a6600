/** Lists by a tag, feeds and deletes by an index, for Quoin and for `node:sqlite`. A table is filled at its first use. */
import type { DatabaseSync } from 'node:sqlite';
import * as z from 'zod';
import type { Bucket, oneOf } from '../../src/client/index.js';
import { type ApplicationLoad, checkFound, PAGE_ROWS, repeatCall } from './loads.js';

const SIZES = { small: { rows: 2000, cleared: 10 }, large: { rows: 50_000, cleared: 1000 } } as const;
const AUTHORS = 1000;
const FOLLOWED = 300;
const TAGS = 50;
/** The rows of this author are added only to be deleted. */
const LEAVING_AUTHOR = -1;

export type ListLoadName = `${'tag' | 'feed' | 'clear'}-${keyof typeof SIZES}`;

/** The loads by the names of their rows in the report. */
export const LIST_LOADS = Object.fromEntries(
  (['small', 'large'] as const).flatMap((size): [string, ListLoadName][] => {
    const [rows, cleared] = Object.values(SIZES[size]).map((count) => count.toLocaleString('en-US'));
    return [
      [`page of ${PAGE_ROWS} by a tag, of ${rows} rows`, `tag-${size}`],
      [`page of ${PAGE_ROWS} by ${FOLLOWED} authors, of ${rows} rows`, `feed-${size}`],
      [`clear of ${cleared} rows by an index, per row`, `clear-${size}`],
    ];
  }),
);

const Post = z.object({
  id: z.int(),
  author: z.int(),
  at: z.int(),
  title: z.string(),
  tags: z.array(z.string()),
});
type Post = z.infer<typeof Post>;

/** The reads and the delete return their number of rows. */
interface PostTable {
  add(posts: readonly Post[]): unknown;
  readTag(tag: string): Promise<number> | number;
  readFeed(authors: readonly number[]): Promise<number> | number;
  clearAuthor(author: number): Promise<number> | number;
}

function toPost(id: number, author = (id * 7) % AUTHORS): Post {
  return { id, author, at: id, title: `Post ${id}`, tags: [`tag${id % TAGS}`, `tag${(id + 1) % TAGS}`] };
}

/** Only the deletes are timed. */
function repeatClear(table: PostTable, firstId: number, rows: number): ApplicationLoad {
  const posts = Array.from({ length: rows }, (_, at) => toPost(firstId + at, LEAVING_AUTHOR));
  return {
    async run(seconds) {
      const endMs = performance.now() + seconds * 1000;
      let [amount, clearsMs] = [0, 0];
      do {
        await table.add(posts);
        const startedMs = performance.now();
        checkFound((await table.clearAuthor(LEAVING_AUTHOR)) === rows);
        clearsMs += performance.now() - startedMs;
        amount += rows;
      } while (performance.now() < endMs);
      return { amount, weight: clearsMs / 1000 };
    },
  };
}

function createLoads(openTable: (name: string) => PostTable): Record<string, ApplicationLoad> {
  const loads: Partial<Record<ListLoadName, ApplicationLoad>> = {};
  for (const size of ['small', 'large'] as const) {
    const [{ rows, cleared }, table] = [SIZES[size], openTable(`${size}Posts`)];
    let filled: Promise<unknown> | undefined;
    const setUp = () =>
      (filled ??= Promise.resolve(table.add(Array.from({ length: rows }, (_, id) => toPost(id)))));
    const readTag = async (call: number) =>
      checkFound((await table.readTag(`tag${call % TAGS}`)) === PAGE_ROWS);
    const readFeed = async (call: number) => {
      const authors = Array.from({ length: FOLLOWED }, (_, at) => (call + 3 * at) % AUTHORS);
      checkFound((await table.readFeed(authors)) === PAGE_ROWS);
    };
    loads[`tag-${size}`] = { ...repeatCall(1, readTag), setUp };
    loads[`feed-${size}`] = { ...repeatCall(1, readFeed), setUp };
    loads[`clear-${size}`] = { ...repeatClear(table, rows, cleared), setUp };
  }
  return loads;
}

/** `conditions` is the build under test, because this file imports only types of Quoin. */
export function createQuoinListLoads(
  bucket: Bucket,
  conditions: { readonly oneOf: typeof oneOf },
): Record<string, ApplicationLoad> {
  return createLoads((name) => {
    // An earlier release rejects the declaration, and runs only other loads.
    const declare = () =>
      bucket.table(name, Post, {
        key: ['id'],
        indexes: { byTag: { fields: ['tags[]', 'at'] }, byAuthor: ['author', 'at'] },
      });
    let declared: ReturnType<typeof declare> | undefined;
    const open = () => (declared ??= declare());
    const newest = { reverse: true, limit: PAGE_ROWS };
    return {
      add: (posts) => open().setMany(posts),
      async readTag(tag) {
        const byTag = open().index('byTag');
        return (await byTag.page({ where: { 'tags[]': tag }, ...newest })).rows.length;
      },
      async readFeed(authors) {
        const byAuthor = open().index('byAuthor');
        return (await byAuthor.page({ where: { author: conditions.oneOf(authors) }, ...newest })).rows.length;
      },
      clearAuthor: (author) => open().index('byAuthor').clear({ where: { author } }),
    };
  });
}

export function createSqliteListLoads(database: DatabaseSync): Record<string, ApplicationLoad> {
  return createLoads((name) => {
    database.exec(`
      CREATE TABLE ${name} (id INTEGER PRIMARY KEY, author INTEGER, at INTEGER, title TEXT, tags TEXT);
      CREATE INDEX ${name}ByAuthor ON ${name} (author, at);
      CREATE TABLE ${name}Tags (
        tag TEXT, at INTEGER, id INTEGER REFERENCES ${name} ON DELETE CASCADE, PRIMARY KEY (tag, at, id)
      ) WITHOUT ROWID;
      CREATE INDEX ${name}TagsById ON ${name}Tags (id)`);
    const insert = database.prepare(`INSERT INTO ${name} VALUES (:id, :author, :at, :title, :tags)`);
    const insertTag = database.prepare(`INSERT INTO ${name}Tags VALUES (?, ?, ?)`);
    const selectTag = database.prepare(
      `SELECT p.* FROM ${name}Tags t JOIN ${name} p USING (id) WHERE tag = ? ORDER BY t.at DESC LIMIT ${PAGE_ROWS}`,
    );
    const selectFeed = database.prepare(
      `SELECT * FROM ${name} WHERE author IN (SELECT value FROM json_each(?)) ORDER BY at DESC LIMIT ${PAGE_ROWS}`,
    );
    const deleteAuthor = database.prepare(`DELETE FROM ${name} WHERE author = ?`);
    return {
      add(posts) {
        database.exec('BEGIN');
        for (const post of posts) {
          insert.run({ ...post, tags: JSON.stringify(post.tags) });
          for (const tag of post.tags) insertTag.run(tag, post.at, post.id);
        }
        database.exec('COMMIT');
      },
      readTag: (tag) => selectTag.all(tag).length,
      readFeed: (authors) => selectFeed.all(JSON.stringify(authors)).length,
      clearAuthor: (author) => Number(deleteAuthor.run(author).changes),
    };
  });
}
