/** Seeded writes and queries of a table give what a plain array gives. */
import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import { SeededRandom } from '../../../sim/env/random.js';
import { type Bucket, isNull, oneOf, range, type TableIndex } from '../../../src/client/index.js';
import { effort, variants } from '../../support/effort.js';
import { beforeEachWithBucket, collect } from '../transactions/setup.js';

const Post = z.object({
  shelf: z.string(),
  id: z.int(),
  tags: z.array(z.string().nullable()).nullish(),
  codes: z.array(z.string()),
  meta: z.object({ at: z.int().nullish() }).optional(),
});
type Post = z.output<typeof Post>;
type Value = string | number | null;
type Field = 'shelf' | 'id' | 'tags[]' | 'codes[]' | 'meta.at';
type AnyIndex = TableIndex<Post, readonly Field[]>;

const STEPS = effort(500, 120);
const SEEDS = variants([1, 2, 3, 4, 5, 6]);
/** Some words begin with others, or need an escape. */
const WORDS = ['', 'a', 'a#', 'ab', 'b', 'é'];
const DOMAINS: Record<Field, readonly (string | number)[]> = {
  shelf: WORDS.slice(0, 4),
  id: [-1, 0, 1, 2, 3, 4, 5, 6, 7, 10],
  'tags[]': WORDS,
  'codes[]': Array.from({ length: 60 }, (_, code) => `c${code}`),
  'meta.at': [-1, 0, 1, 2],
};
const INDEXES = {
  byTag: { fields: ['tags[]', 'meta.at'] },
  byShelf: { fields: ['shelf', 'tags[]', 'meta.at'] },
  byTime: { fields: ['meta.at', 'tags[]'], sparse: true },
  byDay: { fields: ['shelf', 'meta.at'] },
  byId: { fields: ['id', 'shelf'] },
} as const;
const UNIQUE = { byCode: { fields: ['codes[]'] } } as const;
const KEY = ['shelf', 'id'] as const;
const ORDERS = { ...INDEXES, ...UNIQUE, key: { fields: KEY } };

let bucket: Bucket;
const store = beforeEachWithBucket('an embedded node', (fresh) => {
  bucket = fresh;
});

const declare = () => bucket.table('posts', Post, { key: KEY, indexes: INDEXES, unique: UNIQUE });
type Posts = Pick<ReturnType<typeof declare>, 'index' | 'set' | 'update' | 'delete'>;

function listValues(post: Post, field: Field): Value[] {
  const all = {
    shelf: [post.shelf],
    id: [post.id],
    'tags[]': post.tags,
    'codes[]': post.codes,
    'meta.at': [post.meta?.at],
  };
  const values = (all[field] ?? []).filter((value) => value !== null && value !== undefined);
  return values.length === 0 ? [null] : values;
}

function compareTuples(one: readonly Value[], other: readonly Value[]): number {
  const at = one.findIndex((value, position) => value !== other[position]);
  if (at < 0) return 0;
  const [left = null, right = null] = [one[at], other[at]];
  return left === null || (right !== null && left < right) ? -1 : 1;
}

class Model {
  rows: Post[] = [];
  readonly #random: SeededRandom;

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  #drawValues(field: Field, max: number) {
    return Array.from({ length: this.#random.integer(max + 1) }, () => this.#random.pick(DOMAINS[field]));
  }

  #drawPost(): Post {
    const random = this.#random;
    const tags = this.#drawValues('tags[]', 4);
    return Post.parse({
      shelf: random.pick(DOMAINS.shelf),
      id: random.pick(DOMAINS.id),
      codes: this.#drawValues('codes[]', 2),
      ...random.pick([{}, { tags: null }, { tags: [null, ...tags] }, { tags }, { tags }]),
      ...(random.chance(0.9) && { meta: { at: random.pick([null, ...DOMAINS['meta.at']]) } }),
    });
  }

  async write(posts: Posts): Promise<void> {
    const drawn = this.#drawPost();
    const key = [drawn.shelf, drawn.id] as const;
    const old = this.rows.find(({ shelf, id }) => shelf === drawn.shelf && id === drawn.id);
    const others = this.rows.filter((row) => row !== old);
    if (this.#random.chance(0.1)) {
      expect(await posts.delete(key)).toBe(old !== undefined);
      this.rows = others;
      return;
    }
    const fields = { tags: drawn.tags ?? null, codes: drawn.codes };
    const isUpdate = old !== undefined && this.#random.chance(0.5);
    const writing = isUpdate ? posts.update(key, fields) : posts.set(drawn);
    if (others.some(({ codes }) => codes.some((code) => drawn.codes.includes(code))))
      return await expect(writing).rejects.toHaveProperty('duplicate');
    await writing;
    this.rows = [...others, isUpdate ? { ...old, ...fields } : drawn];
  }

  /** Returns a condition of `where`, and the same as a function. */
  #drawCondition(field: Field, kind: string): [unknown, (value: Value) => boolean] {
    const [one, other] = [this.#random.pick(DOMAINS[field]), this.#random.pick(DOMAINS[field])];
    const values = this.#drawValues(field, field === 'codes[]' ? 30 : 6);
    if (kind === 'null') return [isNull(), (value) => value === null];
    if (kind === 'list') return [oneOf(values), (value) => values.includes(value!)];
    if (kind === 'from') return [range({ gte: one }), (value) => value !== null && value >= one];
    if (kind === 'between')
      return [range({ gt: one, lte: other }), (value) => value !== null && value > one && value <= other];
    return [one, (value) => value === one];
  }

  #drawQuery(posts: Posts) {
    const random = this.#random;
    const name = random.pick(Object.keys(ORDERS) as (keyof typeof ORDERS)[]);
    const { fields, sparse }: { fields: readonly Field[]; sparse?: boolean } = ORDERS[name];
    const fixed = random.integer(fields.length + 1);
    const kinds = ['value', 'list', 'list', ...(name === 'key' || sparse === true ? [] : ['null'])];
    const conditions = fields
      .slice(0, fixed + random.integer(2))
      .map((field, at) => this.#drawCondition(field, random.pick(at < fixed ? kinds : ['from', 'between'])));
    const reverse = random.chance(0.5);
    const entries = this.rows.flatMap((row) =>
      fields
        .reduce<Value[][]>(
          (tuples, field) =>
            tuples.flatMap((tuple) => listValues(row, field).map((value) => [...tuple, value])),
          [[]],
        )
        .filter(
          (tuple) =>
            !(sparse === true && tuple.includes(null)) &&
            conditions.every(([, holds], at) => holds(tuple[at]!)),
        )
        .map((tuple) => {
          const id = name in INDEXES || tuple.includes(null) ? [row.shelf, row.id] : [];
          return { row, rank: [...tuple.slice(fixed), ...id, ...tuple.slice(0, fixed)] };
        }),
    );
    entries.sort((one, other) => compareTuples(one.rank, other.rank) * (reverse ? -1 : 1));
    const where = Object.fromEntries(conditions.map(([condition], at) => [fields[at]!, condition]));
    return {
      index: (name === 'key' ? posts : posts.index(name as 'byTag')) as AnyIndex,
      options: { where, reverse } as { where: object; reverse: boolean },
      expected: [...new Set(entries.map(({ row }) => row))],
      label: JSON.stringify({ name, where, reverse }),
    };
  }

  async read(posts: Posts): Promise<void> {
    const random = this.#random;
    const { index, options: bounds, expected: all, label } = this.#drawQuery(posts);
    const filter = random.chance(0.3) ? ({ id }: Post) => id % 2 === 0 : undefined;
    const [options, expected] = [{ ...bounds, filter }, all.filter(filter ?? (() => true))];
    const [limit, offset] = [1 + random.integer(6), random.integer(2) * random.integer(6)];
    const paged: Post[] = [];
    let page = await index.page({ ...options, limit, offset });
    for (
      paged.push(...page.rows);
      page.next !== undefined && paged.length <= all.length;
      paged.push(...page.rows)
    ) {
      expect(page.rows, label).toHaveLength(limit);
      page = await index.page({ ...options, limit, after: page.next });
    }
    expect(paged, label).toEqual(expected.slice(offset));
    const first = await collect(index.entries({ ...options, limit }));
    const rest = await collect(index.entries({ ...options, after: first.at(-1)?.position }));
    expect(
      [...first, ...rest].map(({ value }) => value),
      label,
    ).toEqual(expected);
    const counts = [options, { ...options, limit }, { ...options, after: first.at(-1)?.position }];
    expect(await Promise.all(counts.map((counted) => index.count(counted))), label).toEqual([
      expected.length,
      Math.min(limit, expected.length),
      rest.length,
    ]);
  }

  async clear(posts: Posts): Promise<void> {
    const { index, options, expected, label } = this.#drawQuery(posts);
    if (Object.keys(options.where).length === 0) return;
    const limit = this.#random.pick([1, 3, 100]);
    const cleared = expected.slice(0, limit);
    expect(await index.clear({ ...options, limit }), label).toBe(cleared.length);
    this.rows = this.rows.filter((row) => !cleared.includes(row));
  }

  async step(posts: Posts): Promise<void> {
    await this.write(posts);
    await (this.#random.chance(0.15) ? this.clear(posts) : this.read(posts));
  }
}

describe.each(['by pages', 'key by key', 'in transactions'])('a table that is used %s', (way) => {
  test.each(SEEDS)('agrees with an array, with the seed %i', async (seed) => {
    const [posts, model] = [declare(), new Model(new SeededRandom(`${way} ${seed}`))];
    const { level } = store.machine;
    for (let count = 0; count < 40; count++) await model.write(posts);
    // Nodes below level 5 do not follow an index.
    if (way === 'key by key') store.machine.level = 4;
    try {
      for (let step = 0; step < STEPS; step += 2) {
        const work = async (table: Posts) => {
          await model.step(table);
          await model.step(table);
        };
        await (way === 'in transactions' ? bucket.transaction((tx) => work(tx.table(posts))) : work(posts));
      }
    } finally {
      store.machine.level = level;
    }
    expect(await posts.check()).toMatchObject({ rows: model.rows.length, missing: 0, duplicates: 0 });
    await posts.clear();
    expect(await collect(bucket.entries({ prefix: 'table:posts:index:' }))).toEqual([]);
  });
});
