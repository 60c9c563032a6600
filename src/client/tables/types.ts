/** The application's types for tables (`docs/develop/tables.md`). */
import type { Changes } from '../bucket/changes.js';
import type { CallOptions, ChangeOptions } from '../bucket/inputs.js';
import type { JsonOptions } from '../json/options.js';
import type { FieldPathName, FieldType } from './indexes/path-types.js';
import type { KeyPart, NullCondition, OneOfCondition, RangeCondition } from './lookups/conditions.js';

export type { FieldPathName, FieldType } from './indexes/path-types.js';
export type {
  KeyPart,
  NullCondition,
  OneOfCondition,
  RangeBounds,
  RangeCondition,
} from './lookups/conditions.js';

/** The names of the fields of `Row` whose type is `Allowed`. */
export type FieldName<Row, Allowed> = string &
  keyof {
    [Name in keyof Row as Row[Name] extends Allowed ? Name : never]: Name;
  };

/** The fields of a primary key, which every row must have. */
export type KeyFields<Row> = readonly FieldName<Row, KeyPart>[];

/** An index with options. A plain list of fields is short for `{ fields, paths: false }`. */
export interface IndexOptions<Fields> {
  /** Each may be a path: `'address.city'` is a nested field, and `'tags[]'` each element of an array. One may pass through an array. */
  readonly fields: Fields;
  /** `false` takes each field for a top-level name, even if it has a dot. */
  readonly paths?: boolean | undefined;
  /**
   * `true` leaves out the rows in which one of the fields is null or missing. By default a new index has them, and a stored index that
   * lacks some makes `prepare` reject. `false` lets `prepare` add them.
   */
  readonly sparse?: boolean | undefined;
}

/** The declaration of an index whose fields have these top-level names, or these paths. */
export type IndexDeclaration<Name, Path = Name> =
  | readonly Name[]
  | (IndexOptions<readonly Path[]> & { readonly paths?: true | undefined })
  | (IndexOptions<readonly Name[]> & { readonly paths: false });

/** The fields of each index, by its name. Null and a missing field sort first, and never collide in a unique index. */
export type IndexFields<Row> = Readonly<
  Record<string, IndexDeclaration<FieldName<Row, KeyPart | null | undefined>, FieldPathName<Row>>>
>;

/** The list of fields in the declaration of an index. */
export type DeclaredFields<Index> = Index extends IndexOptions<infer Fields> ? Fields : Index;

export interface TableOptions<Key, Unique, Ordered> extends Pick<JsonOptions, 'upgrade' | 'onInvalid'> {
  /** The fields of the primary key. They cannot change once the table has been written. */
  readonly key: Key;
  /** Indexes in which no two rows have the same values. */
  readonly unique?: Unique;
  /** Indexes that order rows by their values, and then by their primary keys. */
  readonly indexes?: Ordered;
  /**
   * Raise this whole number whenever the schema, `upgrade` or an index changes. `prepare` then rewrites the rows, and until it has,
   * writes and reads of indexes reject with NOT_SUPPORTED. Default: 1, unless the stored table has none or 0.
   */
  readonly version?: number | undefined;
  /**
   * The stored fields, such as `fax` or `address.zip`, whose values `prepare` and `rewrite` may erase or replace. They reject before
   * they would lose the value of any other field. They remove a field that is named here if no read depends on it.
   */
  readonly dropped?: readonly string[] | undefined;
}

/** The types that `Bucket.table` infers from the schema and the options. */
export interface TableShape {
  readonly input: object;
  readonly row: object;
  readonly key: readonly string[];
  readonly unique: Readonly<Record<string, IndexDeclaration<string>>>;
  readonly indexes: Readonly<Record<string, IndexDeclaration<string>>>;
}

/** The values of some fields, as a tuple. */
export type FieldValues<Row, Fields> = {
  readonly [At in keyof Fields]: NonNullable<FieldType<Row, Fields[At]>>;
};

/** The values of all fields of a key. A single value needs no tuple. */
export type RowKey<Row, Fields> =
  | FieldValues<Row, Fields>
  | (Fields extends readonly [infer Only] ? NonNullable<FieldType<Row, Only>> : never);

export interface RowWriteOptions extends ChangeOptions {
  /** Time to live in milliseconds, or `Infinity` for no expiry. Default: the bucket's, while `update` keeps the row's expiry. */
  readonly ttlMs?: number;
  /** An existing row keeps its expiry. It excludes `ttlMs`. A `set` that has neither rejects if it would remove an expiry. */
  readonly keepTtl?: boolean;
}

export interface RowRangeOptions<Values> extends CallOptions {
  /** Only rows whose first fields equal these values. */
  readonly prefix?: Partial<Values>;
  /** The inclusive start, as values of the fields after the prefix. */
  readonly from?: readonly Values[number & keyof Values][];
  /** The exclusive end, as values of the fields after the prefix. */
  readonly to?: readonly Values[number & keyof Values][];
  readonly reverse?: boolean;
  /** Maximum number of rows. Default: all. */
  readonly limit?: number;
  /** The position of the last row of the previous page. For a read, `null` and `''` mean the start, as `undefined` does. */
  readonly after?: string | null | undefined;
}

/** What `where` takes for a field of this type. */
export type FieldCondition<Value> =
  | NonNullable<Value>
  | OneOfCondition<NonNullable<Value>>
  | RangeCondition<NonNullable<Value>>
  | (null extends Value ? NullCondition : undefined extends Value ? NullCondition : never);

/** Values, `oneOf` or `isNull()` for the first fields of a primary key or an index, and one of those or a `range` for the next one. */
export type RowWhere<Row, Fields> = {
  readonly [Name in Fields[number & keyof Fields] & string]?: FieldCondition<FieldType<Row, Name>>;
};

export interface RowQueryOptions<Row, Fields> extends RowRangeOptions<FieldValues<Row, Fields>> {
  /** The bounds by the names of their fields. It excludes `prefix`, `from` and `to`. */
  readonly where?: RowWhere<Row, Fields>;
}

export interface RowFilterOptions<Row, Fields> extends RowQueryOptions<Row, Fields> {
  /** Selects rows in the application, until `limit` is reached or the range ends. The last page may then be empty. */
  readonly filter?: ((row: Row) => unknown) | undefined;
}

export interface RowPageOptions<Row, Fields> extends RowFilterOptions<Row, Fields> {
  /** Skips this many rows, of those that `filter` selects. They are still read, so `after` is faster. It excludes `after`. */
  readonly offset?: number | undefined;
}

export interface RowEntry<Row> {
  readonly value: Row;
  /** Pass this as `after`, with the same other options, to continue behind this row. */
  readonly position: string;
}

export interface RowPage<Row> {
  readonly rows: Row[];
  /** Pass this as `after`, with the same other options, for the next page. The last page has none. */
  readonly next: string | undefined;
}

/** Top-level fields, as input for the schema. `undefined` leaves a field as it is. */
export type RowFields<Input> = { readonly [Name in keyof Input]?: Input[Name] | undefined } & {
  /** Only functions have this, so a callback of the wrong type does not pass for fields. */
  readonly [Symbol.hasInstance]?: never;
};

/** `key` is the primary key: a value, or a tuple if it has several fields. A date is ISO text there, and a `reset` has no key. */
export type RowChange<Row> = {
  readonly key: KeyPart | readonly KeyPart[] | undefined;
  /** Pass this as `after` to resume a watch with the next change, also inside a transaction. */
  readonly position: string;
  /** Whether this is the last change that the watch delivers of its transaction. */
  readonly endsCommit: boolean;
} & (
  | { readonly type: 'put'; readonly value: Row }
  | { readonly type: 'delete' | 'expire' | 'evict' | 'reset'; readonly value: undefined }
);

/** The primary key of a row, in a report. A date is ISO text there. */
export type RowSample = KeyPart | readonly KeyPart[];

/** The numbers of rows that `check` has found. */
export interface TableCheck {
  readonly rows: number;
  /** Rows that miss the schema. */
  readonly invalid: number;
  /** Rows in which the schema changes the stored value of a key field or an indexed field when it reads them. */
  readonly stale: number;
  /** Rows that lack their entry in an index. */
  readonly missing: number;
  /** Rows that are read with the unique value of another row. One row of each such group is not counted. */
  readonly duplicates: number;
  /** The primary keys of up to 100 rows of each kind. */
  readonly samples: Readonly<Record<'invalid' | 'stale' | 'missing' | 'duplicates', readonly RowSample[]>>;
}

export interface PrepareOptions extends CallOptions {
  /** Writes nothing, and reports what a migration would do. */
  readonly dryRun?: boolean;
}

/** What a migration would do to the rows. */
export interface MigrationPreview {
  readonly rows: number;
  /** Rows that would be stored differently. */
  readonly changed: number;
  /** Rows that cannot be migrated: they miss the schema, `upgrade` fails, or their primary key would change. */
  readonly invalid: number;
  /** Rows that would have the unique value of another row. One row of each such group is not counted. */
  readonly duplicates: number;
  /**
   * Up to 100 fields, such as `address.city`, whose value would be replaced, or removed without moving to a field that the schema
   * reads. Those in `dropped` are left out, and any other makes `prepare` reject.
   */
  readonly lostFields: readonly {
    readonly field: string;
    readonly rows: number;
    readonly samples: readonly RowSample[];
  }[];
  /** Up to 100 fields whose values would stay stored, although no read shows them. A misspelt name is one cause. */
  readonly hiddenFields: readonly { readonly field: string; readonly rows: number }[];
  /** The primary keys of up to 100 rows of each kind. */
  readonly samples: Readonly<Record<'changed' | 'invalid' | 'duplicates', readonly RowSample[]>>;
}

export interface TableIndex<Row, Fields> {
  /** Yields rows in the order of the fields. Outside a transaction, a row that moves meanwhile may be missed, and repeated if another store has moved it. */
  entries(options?: RowFilterOptions<Row, Fields>): AsyncIterable<RowEntry<Row>>;
  /** Returns the first rows of a range: `limit` of them, 100 by default, less those that `onInvalid` has received. */
  page(options?: RowPageOptions<Row, Fields>): Promise<RowPage<Row>>;
  /** Counts the rows of a range without sending them, where it can. Without `filter`, rows that miss the schema count too. */
  count(options?: RowFilterOptions<Row, Fields>): Promise<number>;
  /**
   * Deletes the rows of a range, and returns their number. It is atomic only inside a transaction, and commits batches otherwise.
   * It rejects an unknown option, an empty condition, and a `from` or `to` for only some fields without `prefix`.
   */
  clear(options: RowQueryOptions<Row, Fields> & ChangeOptions): Promise<number>;
}

export interface UniqueIndex<Row, Fields> extends TableIndex<Row, Fields> {
  get(key: RowKey<Row, Fields>, options?: CallOptions): Promise<Row | undefined>;
}

/**
 * The rows of a table. A write rejects with CONDITION_FAILED and `duplicate` if another row has one of its unique values.
 * Inside a transaction, `signal` and `token` belong to the transaction.
 */
export interface TransactionTable<Shape extends TableShape> extends UniqueIndex<Shape['row'], Shape['key']> {
  /** Returns the rows in the order of the keys, with undefined for a missing one. Outside a transaction they are no snapshot. */
  getMany(
    keys: Iterable<RowKey<Shape['row'], Shape['key']>>,
    options?: CallOptions,
  ): Promise<(Shape['row'] | undefined)[]>;
  /**
   * Adds a row, and returns it as it is read, with its defaults. Rejects with CONDITION_FAILED and `duplicate` if its primary key or
   * a unique value exists. In a transaction the commit may be the first to notice; the callback then runs again, and this rejects.
   */
  insert(row: Shape['input'], options?: RowWriteOptions): Promise<Shape['row']>;
  /** Adds a row, or replaces the one with its primary key. */
  set(row: Shape['input'], options?: RowWriteOptions): Promise<void>;
  /** Validates all rows, then sets them in their order. It is atomic only inside a transaction, and commits batches otherwise. */
  setMany(rows: Iterable<Shape['input']>, options?: RowWriteOptions): Promise<void>;
  /** Returns false, and writes nothing, if a row has this primary key. */
  setIfAbsent(row: Shape['input'], options?: RowWriteOptions): Promise<boolean>;
  /**
   * Changes a row atomically and returns it, or undefined if there is none. Fields replace those of the stored row.
   * A callback is synchronous, and may run several times. It needs a schema that reads its own output unchanged.
   * Outside a transaction, concurrent calls on one row may share a commit, which a watch sees as one change.
   */
  update(
    key: RowKey<Shape['row'], Shape['key']>,
    change: RowFields<Shape['input']> | ((row: Shape['row']) => Shape['input']),
    options?: RowWriteOptions,
  ): Promise<Shape['row'] | undefined>;
  /** Returns whether the row existed. */
  delete(key: RowKey<Shape['row'], Shape['key']>, options?: ChangeOptions): Promise<boolean>;
  /** Like `clear` of an index, but by default it deletes all rows. The indexes and the version stay. */
  clear(options?: RowQueryOptions<Shape['row'], Shape['key']> & ChangeOptions): Promise<number>;
  index<Name extends keyof Shape['unique']>(
    name: Name,
  ): UniqueIndex<Shape['row'], DeclaredFields<Shape['unique'][Name]>>;
  index<Name extends keyof Shape['indexes']>(
    name: Name,
  ): TableIndex<Shape['row'], DeclaredFields<Shape['indexes'][Name]>>;
}

declare const TABLE_NAME: unique symbol;

/** What `snapshot` needs of a table's type. */
export interface SnapshotTable {
  readonly name: string;
  get(key: never): Promise<object | undefined>;
}

/** A row of one of these tables. A comparison of `table` with a name narrows `value`. */
export type SnapshotRow<Member extends SnapshotTable> = Member extends unknown
  ? {
      readonly table: Member extends Table<infer _Shape, infer Name> ? Name : string;
      readonly value: NonNullable<Awaited<ReturnType<Member['get']>>>;
    }
  : never;

/**
 * A table, with the methods that it has only outside a transaction. Only `snapshot` reads the name in the type, so tables of one shape
 * can stand in for each other.
 */
export interface Table<Shape extends TableShape, Name extends string = string>
  extends TransactionTable<Shape> {
  readonly name: string;
  /**
   * Exists only in the type. Without it, an array of such tables would keep just one of their names.
   * @internal
   */
  readonly [TABLE_NAME]?: { readonly [Key in Name | typeof TABLE_NAME]?: never };
  /**
   * Sets the rows in the lines of `quoin table export`, after `upgrade` and with their expiries, and returns their number. It skips
   * expired rows, and commits batches. If it rejects a line, the error names it, and the lines before it are imported.
   */
  import(lines: Iterable<string> | AsyncIterable<string>, options?: ChangeOptions): Promise<number>;
  /** Yields the changes of rows, as `Bucket.watch` does for keys. */
  watch(
    options?: Pick<RowRangeOptions<FieldValues<Shape['row'], Shape['key']>>, 'prefix' | 'after' | 'signal'>,
  ): Changes<RowChange<Shape['row']>>;
  /** Reports what a migration would do, also before `version` is raised. It writes nothing. */
  prepare(options: CallOptions & { readonly dryRun: true }): Promise<MigrationPreview>;
  /**
   * Rewrites the rows if `version` has risen, and builds the declared indexes that the table lacks, while others write.
   * It rejects before it changes a row if that would lose the value of a field that is not in `dropped`.
   * It also indexes the rows that older code or clients of 0.9 have written since, and keeps their fields. It is safe to repeat, also in several processes.
   */
  prepare(options?: CallOptions & { readonly dryRun?: false }): Promise<void>;
  prepare(options?: PrepareOptions): Promise<MigrationPreview | undefined>;
  /**
   * Stores each row as `upgrade` and the schema read it, and restores missing entries of indexes. Returns how many rows needed
   * either. Rows keep their expiry. Like `prepare`, it first checks that no value is lost.
   */
  rewrite(options?: CallOptions): Promise<number>;
  /** Compares all rows with the schema and the declared indexes. It writes nothing. */
  check(options?: CallOptions): Promise<TableCheck>;
  /** Deletes the rows, the indexes and the version. Returns whether the table existed. A later write creates it again. */
  drop(options?: CallOptions): Promise<boolean>;
  /** Removes an index with its entries. Returns whether it existed. */
  dropIndex(name: string, options?: CallOptions): Promise<boolean>;
}
