/** Makes seeded calls on a table and a JSON handle, and records all that a caller can see of them. */
import { inspect } from 'node:util';
import { z } from 'zod';
import type { BucketHandle } from '../../../src/client/bucket/bucket-handle.js';
import type { Bucket, JsonOptions, StandardSchema } from '../../../src/client/index.js';
import { JsonFormat } from '../../../src/client/json/json-format.js';
import { seededRandom } from '../../support/seeded-random.js';

type Row = Record<string, unknown>;

export interface RowKind {
  /** Warnings are counted for each schema, so each history creates its own. */
  readonly createSchema: () => StandardSchema<unknown, object>;
  readonly options?: JsonOptions;
}

const Base = () =>
  z.object({ mail: z.string(), id: z.number(), team: z.number(), more: z.unknown().optional() });

function defineSchema(convert: (row: Row) => object | Promise<object>): RowKind {
  const validate = (input: unknown) => {
    const value = convert(input as Row);
    return value instanceof Promise ? value.then((late: object) => ({ value: late })) : { value };
  };
  return { createSchema: () => ({ '~standard': { version: 1, vendor: 'test', validate } }) };
}

export const ROW_KINDS: Readonly<Record<string, RowKind>> = {
  'strips fields': { createSchema: Base },
  'keeps fields': { createSchema: () => Base().loose() },
  'freezes rows': { createSchema: () => Base().readonly() },
  'is asynchronous': { createSchema: () => Base().refine(async ({ team }) => team !== 3) },
  'has a default': { createSchema: () => Base().extend({ more: z.unknown().default('none') }) },
  normalizes: { createSchema: () => Base().extend({ mail: z.string().toLowerCase() }) },
  'converts some values': {
    createSchema: () =>
      Base().extend({
        more: z
          .unknown()
          .transform((more) => (typeof more === 'number' ? more * 2 : more === 'text' ? '***' : more))
          .optional(),
      }),
  },
  'returns its input': defineSchema((row) => row),
  'changes its input': defineSchema((row) =>
    Object.assign(row, row.team === 1 && { team: 2 }, row.team === 2 && { team: 0 }),
  ),
  'changes its input later': defineSchema(async (row) => {
    await Promise.resolve();
    return Object.assign(row, { mail: String(row.mail).toLowerCase() });
  }),
  'reorders its input': defineSchema((row) => {
    const { id } = row;
    Reflect.deleteProperty(row, 'id');
    return Object.assign(row, { id });
  }),
};

class Point {
  x = 1;
}

const VALUES: readonly (() => unknown)[] = [
  ...[undefined, null, true, 0, -0, 1.5, 1e21, Number.NaN, Infinity, 1n, '', 'text', '\ud800é"'].map(
    (value) => () => value,
  ),
  () => new Date(5),
  () => new Date(Number.NaN),
  () => new Set([1]),
  () => new Point(),
  () => Object(1) as unknown,
  () => () => 1,
  () => ({ toJSON: () => 'json' }),
  () => ({ toJSON: 1, 2: 2, constructor: 3 }),
  () => Object.assign([1], { 2: 3 }),
  () => Object.assign([1], { 2: 3, named: 4 }),
  () => Object.assign([1], { named: 2 }),
  () => Object.defineProperty([1], 'toJSON', { value: () => 'json' }),
  () => JSON.parse('{"__proto__":{"a":1}}') as unknown,
  () => Object.assign(Object.create(null) as object, { a: 1 }),
  () => Object.freeze([]),
  () => ({ [Symbol('hidden')]: 1 }),
  () => Array.from({ length: 40 }).reduce((inner) => [inner], 1),
];

const DISGUISES: readonly ((row: Row) => unknown)[] = [
  (row) => ({ extra: 1, ...row }),
  (row) => ({ ...row, id: 'wrong' }),
  (row) => Object.freeze(row),
  (row) => Object.defineProperty(row, 'more', { value: 'hidden', enumerable: false, writable: true }),
  (row) => {
    let reads = 0;
    return Object.defineProperty(row, 'more', { get: () => reads++, enumerable: true });
  },
  (row) => Object.assign(Object.create({ more: 'inherited' }) as object, row),
  (row) =>
    new Proxy(row, { get: (target, name) => (name === 'more' ? 'virtual' : Reflect.get(target, name)) }),
  (row) => Object.assign(row, { more: row }),
  () => ({ type: 'hash', size: 1 }),
  () => null,
  () => [1],
];

/** A history with an `upgrade` serves as the reference for one without. */
const MENTION_OF_UPGRADE = / \(after upgrade\)|^Check that upgrade .*?\. /g;

function show(value: unknown): string {
  if (!(value instanceof Error))
    return `${inspect(value, { depth: 50, maxArrayLength: null, breakLength: Infinity })} ${Object.isFrozen(value)}`;
  const { message, remedy, issues, definite, others, ...rest } = value as Error & Row;
  const texts = [message, remedy].map((text) => String(text).replaceAll(MENTION_OF_UPGRADE, ''));
  return show([texts, issues, definite, (others as unknown[] | undefined)?.map(show), rest]);
}

async function collect(items: AsyncIterable<unknown>, found: unknown[] = []): Promise<unknown[]> {
  try {
    for await (const item of items) found.push(item);
  } catch (error) {
    found.push(show(error));
  }
  return found;
}

/** Returns a line for each odd value and disguise. It needs no store, so it is cheap enough to try them all. */
export async function recordEncodings({ createSchema, options }: RowKind): Promise<string[]> {
  const format = new JsonFormat(createSchema(), options);
  const createRow = (more: unknown): Row => ({ id: 1, team: 1, mail: 'A', more });
  const rows = [
    ...VALUES.flatMap((create) => [createRow(create()), createRow([create()])]),
    ...DISGUISES.map((disguise) => disguise(createRow(0))),
  ];
  const encode = async (row: unknown): Promise<string> => {
    const { text, stored, value } = await format.encodeChecked('key', row);
    const parts = [value, (value as Row | null)?.more];
    const isShared = parts.some(
      (part) => part instanceof Object && (part === row || part === (row as Row).more),
    );
    return [text ?? JSON.stringify(stored), ...parts.map(show), isShared].join(' | ');
  };
  return await Promise.all(rows.map((row) => encode(row).catch(show)));
}

export interface HistoryOptions {
  /** A process emits each warning once, and the name of the table is part of it. */
  readonly name: string;
  readonly seed: number;
  readonly calls: number;
  /** The share of calls that import a hundred rows. */
  readonly importShare: number;
  /** The caller adds each warning. */
  readonly warnings: Set<string>;
  /** Creates the error of a commit whose reply is lost. */
  readonly createUnknownOutcome: () => Error;
  /** A new handle knows nothing of earlier batches, so it reads all rows that it writes. */
  readonly forgetsBatches?: boolean;
}

/** Returns a line for each call, and for each key that is stored at the end. The bucket is empty before and afterwards. */
export async function recordRowHistory(
  bucket: Bucket,
  kind: RowKind,
  options: HistoryOptions,
): Promise<string[]> {
  const random = seededRandom(options.seed);
  const draw = (count: number): number => Math.floor(random() * count);
  const pick = <Item>(items: readonly Item[]): Item => items[draw(items.length)]!;
  const drawValue = (): unknown =>
    pick([() => [drawValue(), 1], () => ({ z: 1, a: drawValue() }), pick(VALUES), pick(VALUES)])();
  const drawId = (): number => (draw(12) - 4) / 2;
  const drawRow = (): unknown => {
    const row = { id: drawId(), team: draw(4), mail: `${pick(['a', 'A', ' é😀'])}${draw(9)}` };
    return draw(4) === 0 ? pick(DISGUISES)(row) : draw(4) === 0 ? row : { ...row, more: drawValue() };
  };
  let nextId = 100;
  const createRows = (length: number): Row[] =>
    Array.from({ length }, () => ({ id: ++nextId, team: 0, mail: `m${nextId}` }));
  const drawImport = (length: number): Row[] => {
    const rows = createRows(length);
    const flaws = [
      { id: nextId },
      { mail: `m${nextId}` },
      { id: 101 },
      { mail: 'm101' },
      { mail: 'm'.repeat(70_000) },
    ];
    if (draw(2) === 0) Object.assign(pick(rows), pick(flaws));
    return rows;
  };

  const schema = kind.createSchema();
  const rowPrefix = `table:${options.name}:row:`;
  const { upgrade, onInvalid } = kind.options ?? {};
  const declare = (version = 1) =>
    bucket.table(options.name, schema as StandardSchema<Row, { id: number; team: number; mail: string }>, {
      key: ['id'],
      unique: { byMail: ['mail'] },
      indexes: { byTeam: ['team'] },
      version,
      ...(upgrade && { upgrade }),
      ...(onInvalid && { onInvalid }),
    });
  const [table, json] = [declare(), bucket.json(schema, kind.options)];
  const setMany = (rows: Row[]) =>
    (options.forgetsBatches === true ? declare() : table).setMany(
      rows,
      pick([{ keepTtl: false }, { ttlMs: 9e9 }, { keepTtl: true }]),
    );
  const drawRange = () => ({ limit: 1 + draw(20), reverse: draw(3) === 0 });
  const { transport } = bucket as BucketHandle;
  const loseReply = async (): Promise<void> => {
    const commit = transport.commit.bind(transport);
    transport.commit = async (...args) => {
      await commit(...args);
      throw options.createUnknownOutcome();
    };
    await setMany(createRows(2)).finally(() => Reflect.deleteProperty(transport, 'commit'));
  };
  /** The result must not follow what the caller does to its input afterwards. */
  const insert = async (row: Row): Promise<unknown> => {
    const inserted = await table.insert(row);
    if (typeof row === 'object' && row !== null) Reflect.set(row, 'mail', 'changed');
    return inserted;
  };
  const calls: Record<string, (row: Row) => Promise<unknown>> = {
    set: (row) => table.set(row),
    insert,
    replace: (row) => table.clear({ to: [50] }).then(() => insert(row)),
    fields: () => table.update(drawId(), { more: drawValue() }),
    update: () => table.update(drawId(), (old) => ({ ...old, team: (old.team + 1) % 4 })),
    json: (row) =>
      json.set('value', row).then(() => Promise.all([bucket.getText('value'), json.get('value')])),
    few: (row) => setMany([row, ...drawImport(2)]),
    get: () => table.getMany([drawId(), drawId()]),
    unique: () => table.index('byMail').get(`a${draw(9)}`),
    page: () => pick([table, table.index('byTeam')]).page(drawRange()),
    loop: () => collect(pick([table, table.index('byMail')]).entries(drawRange())),
    count: () => table.count(drawRange()),
    transaction: (row) =>
      bucket.transaction(async (tx) => {
        await tx.table(table).set(row);
        return await collect(tx.table(table).entries({ to: [50] }));
      }),
  };
  const importRows = async (): Promise<void> => {
    await setMany(createRows(100));
    await (draw(4) === 0 ? loseReply() : setMany(drawImport(1 + draw(9))));
  };
  const rareCalls: typeof calls = {
    corrupt: () =>
      bucket
        .set(`${rowPrefix}n8000000000000000#`, pick(['', 'null', '7', '{"id":0,"team":1,"mail":"a"}']))
        .then(() => 0),
    migrate: () => declare(2).prepare(),
  };

  await table.prepare();
  const lines: string[] = [];
  for (let count = 0; count < options.calls; count++) {
    const choices = random() < options.importShare ? { importRows } : draw(25) === 0 ? rareCalls : calls;
    const [name, call] = pick(Object.entries(choices));
    const row = drawRow() as Row;
    options.warnings.clear();
    const outcome = show(await call(row).catch((error: unknown) => error));
    const stored = (await collect(bucket.entries({ prefix: rowPrefix, limit: 12 }))) as { value: Buffer }[];
    lines.push(
      [name, outcome, show(row), ...options.warnings, ...stored.map(({ value }) => value)].join(' | '),
    );
  }
  const keys: string[] = [];
  for await (const { key } of bucket.entries({ keysOnly: true })) keys.push(key);
  const kept = keys.filter((key) => key.startsWith('table:'));
  const entries = await Promise.all(kept.map((key) => bucket.getEntry(key)));
  // The key of a mark may be random.
  const stored = entries.map(
    (entry, at) =>
      `${kept[at]!.replace(/:old:.*/, ':old:')} ${String(entry?.value)} ${entry?.expiresAt !== undefined}`,
  );
  await Promise.all(keys.map((key) => bucket.delete(key)));
  return [...lines, ...stored.sort()].map((line) => line.replaceAll(options.name, 'NAME'));
}
