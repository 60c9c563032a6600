/**
 * The declaration of a table, and its keys. A row's *id* is its encoded primary key (`tuples.ts`). All values are JSON.
 *
 *   table:NAME:catalog                  the fields of the primary key, and of each index that writers maintain; the version
 *   table:NAME:row:ID                   a row
 *   table:NAME:index:INDEX:VALUES       an entry of a unique index, which holds the id of its row
 *   table:NAME:index:INDEX:VALUES ID    an entry of another index, or one with null among its values; without the space
 *   table:NAME:old:ID                   a mark of rows that older code has written (`marks.ts`); for several, ID is random
 *
 * Clients of all releases share these keys, so they cannot change.
 */
import { QuoinError } from '../../base/errors.js';
import { getOwnField, hasFields } from '../json/values.js';
import { KnownOptions } from '../known-options.js';
import { checkStructureName } from '../transactions/structures.js';
import { encodeIndexTuple, encodeTuple, quoteTuple, toKeyScalar } from './tuples.js';
import type { TableOptions, TableShape } from './types.js';

export type StoredFields = Readonly<Record<string, unknown>>;
export type TableDeclaration = TableOptions<TableShape['key'], TableShape['unique'], TableShape['indexes']>;

export interface IndexDefinition {
  readonly name: string;
  readonly fields: readonly string[];
  readonly isUnique: boolean;
  /**
   * If this is set, writers give an entry to a row in which an indexed field is null or missing. With `adding`, older rows may still
   * lack theirs. Clients of 0.9 keep it, but ignore it.
   */
  readonly nulls?: 'adding' | 'indexed' | undefined;
}

/** Its `nulls` is that of a new index. */
export interface DeclaredIndex extends IndexDefinition {
  /** Without it, an index stays as it is stored. */
  readonly sparse: boolean | undefined;
}

export interface ListedIndex extends IndexDefinition {
  /** Whether the rows that are older than the index have their entries too. */
  readonly isReady: boolean;
}

export interface TableCatalog {
  readonly key: readonly string[];
  readonly indexes: readonly ListedIndex[];
  /** The features that a client must know to write the table. Clients of 0.9 keep this, but ignore it. */
  readonly requires?: readonly string[] | undefined;
  /** The highest version for which the rows have been rewritten. Clients of 0.6 keep it, but ignore it. */
  readonly version?: number | undefined;
  /** The version for which the rows are being rewritten. Clients of 0.7 keep this and the next field, but ignore them. */
  readonly targetVersion?: number | undefined;
  /** Set if code of this version, or a later one, may have written any row. Each such commit stores another `unique`. */
  readonly markOfAll?: { readonly version: number; readonly unique: string } | undefined;
}

export const DEFAULT_TABLE_VERSION = 1;

const OPTIONS = new KnownOptions<TableDeclaration>('table', {
  key: true,
  unique: true,
  indexes: true,
  version: true,
  upgrade: true,
  dropped: true,
  onInvalid: true,
});

/** What a catalog may list in `requires`. A feature that older clients would break gets its name here. */
const KNOWN_FEATURES: ReadonlySet<unknown> = new Set();

const INDEX_OPTIONS = new KnownOptions<{ fields: unknown; sparse: unknown }>('an index', {
  fields: true,
  sparse: true,
});

function checkFields(owner: string, fields: unknown): string[] {
  if (Array.isArray(fields) && fields.length > 0 && fields.every((field) => typeof field === 'string'))
    return [...fields];
  throw new QuoinError('WRONG_ARGUMENTS', `${owner} must be an array with names of fields, such as ['id']`);
}

function parseIndex(name: string, declared: unknown, isUnique: boolean): DeclaredIndex {
  const owner = `index '${checkStructureName('an index', name)}'`;
  const options = hasFields(declared) ? declared : { fields: declared };
  INDEX_OPTIONS.check(options);
  const [fields, { sparse }] = [checkFields(owner, options.fields), options];
  if (sparse !== undefined && typeof sparse !== 'boolean')
    throw new QuoinError('WRONG_ARGUMENTS', `sparse of ${owner} must be true or false`);
  return { name, fields, isUnique, sparse, nulls: sparse === true ? undefined : 'indexed' };
}

function parseIndexes(declared: TableShape['indexes'] | undefined, isUnique: boolean): DeclaredIndex[] {
  return Object.entries(declared ?? {}).map(([name, index]) => parseIndex(name, index, isUnique));
}

export function toListedIndex(
  { name, fields, isUnique, nulls }: IndexDefinition,
  isReady: boolean,
): ListedIndex {
  return { name, fields, isUnique, isReady, nulls };
}

/** Returns null for a missing field too, and undefined for a value that no key can hold. */
function toIndexedValue(row: StoredFields, field: string): unknown {
  return toKeyScalar(row[field]) ?? ((getOwnField(row, field) ?? null) === null ? null : undefined);
}

/** Returns whether one of the row's indexed fields is null or missing. */
export function hasNull({ fields }: IndexDefinition, row: StoredFields | undefined): boolean {
  return row !== undefined && fields.some((field) => toIndexedValue(row, field) === null);
}

/** Returns whether no other row may have this row's values in the index. Nulls never collide. */
export function mustBeUnique(index: IndexDefinition, row: StoredFields | undefined): boolean {
  return index.isUnique && !hasNull(index, row);
}

export function areIndexesEqual(one: IndexDefinition, other: IndexDefinition): boolean {
  return (
    one.name === other.name && one.isUnique === other.isUnique && areFieldsEqual(one.fields, other.fields)
  );
}

function areFieldsEqual(one: readonly string[], other: readonly string[]): boolean {
  return one.length === other.length && one.every((field, at) => field === other[at]);
}

/** Returns undefined for a value that is not a JSON object. */
export function tryParseFields(value: Buffer): StoredFields | undefined {
  try {
    const parsed: unknown = JSON.parse(value.toString('utf8'));
    return typeof parsed === 'object' && parsed !== null ? (parsed as StoredFields) : undefined;
  } catch {
    return undefined;
  }
}

/** A value that is not a JSON object has no fields, so that such a row can still be replaced or deleted. */
export function parseStoredFields(value: Buffer): StoredFields {
  return tryParseFields(value) ?? {};
}

export function parseIndexEntry(value: Buffer): string {
  return JSON.parse(value.toString('utf8')) as string;
}

export class TableLayout {
  readonly name: string;
  readonly key: readonly string[];
  readonly indexes: readonly DeclaredIndex[];
  /** The fields of the primary key and of the declared indexes. */
  readonly indexedFields: readonly string[];
  readonly catalogKey: string;
  readonly rowPrefix: string;
  /** It is as long as that of rows, so the key of a mark fits wherever its row's does. */
  readonly markPrefix: string;
  /** The entries of all indexes begin with this. */
  readonly entryPrefix: string;
  /** This is set only if the declaration has no version of its own. */
  readonly #defaultVersion: number | undefined;
  /** The indexed fields that look like a path. Only a row shows whether they are one. */
  readonly #pathLikeFields: readonly string[];
  #version: number | undefined;

  /** Throws WRONG_ARGUMENTS. */
  constructor(name: string, options: TableDeclaration) {
    OPTIONS.check(options);
    this.name = checkStructureName('a table', name);
    this.key = checkFields('the key of a table', options?.key);
    this.indexes = [...parseIndexes(options.unique, true), ...parseIndexes(options.indexes, false)];
    if (new Set(this.indexes.map((index) => index.name)).size < this.indexes.length)
      throw new QuoinError('WRONG_ARGUMENTS', `two indexes of table '${name}' have the same name`);
    this.indexedFields = [...new Set([...this.key, ...this.indexes.flatMap(({ fields }) => fields)])];
    // Clients of 0.9 accept a path in the list form, so their tables must stay writable.
    this.#pathLikeFields = [options.unique, options.indexes]
      .flatMap((declared) => Object.values(declared ?? {}))
      .flatMap((index) => ('fields' in index ? index.fields : []))
      .filter((field) => field.includes('.') || field.includes('[]'));
    this.#defaultVersion = options.version === undefined ? DEFAULT_TABLE_VERSION : undefined;
    this.#version = this.#defaultVersion ?? options.version;
    if (this.version !== undefined && !(Number.isSafeInteger(this.version) && this.version >= 0))
      throw new QuoinError(
        'WRONG_ARGUMENTS',
        `the version of table '${name}' must be a whole number, 0 or more`,
      );
    this.entryPrefix = `table:${name}:index:`;
    this.catalogKey = `table:${name}:catalog`;
    this.rowPrefix = `table:${name}:row:`;
    this.markPrefix = `table:${name}:old:`;
  }

  /**
   * A default version yields to a lower one in the catalog, or to none, so that it never demands a migration. It then stays low, so
   * that this code counts as older once other code has migrated the table.
   */
  get version(): number | undefined {
    return this.#version;
  }

  getIndex(name: PropertyKey): DeclaredIndex {
    const index = this.indexes.find((declared) => declared.name === name);
    if (index !== undefined) return index;
    throw new QuoinError('WRONG_ARGUMENTS', `table '${this.name}' declares no index '${String(name)}'`);
  }

  toId(row: StoredFields): string {
    return encodeTuple(this.key.map((field) => row[field]));
  }

  /** Throws WRONG_ARGUMENTS if a change has given a row another primary key. */
  checkSameId(id: string, changedId: string): void {
    if (changedId !== id)
      throw new QuoinError(
        'WRONG_ARGUMENTS',
        `the primary key of row ${quoteTuple(id)} of table '${this.name}' cannot change; delete the row and set another`,
      );
  }

  /** Throws WRONG_ARGUMENTS if an indexed name is a path into the row, because the index would take the field for missing. */
  checkNoPaths(row: StoredFields | undefined): void {
    for (const field of this.#pathLikeFields) {
      if (row === undefined || Object.hasOwn(row, field)) continue;
      let nested: unknown = row;
      for (const name of field.replace(/\[\].*/s, '').split('.'))
        nested = hasFields(nested) ? getOwnField(nested, name) : undefined;
      if (nested !== undefined)
        throw new QuoinError(
          'WRONG_ARGUMENTS',
          `an index of table '${this.name}' names '${field}', but takes top-level fields, and no paths or arrays`,
          { remedy: 'Copy the value to a top-level field, and index that.' },
        );
    }
  }

  toIndexPrefix(name: string): string {
    return `${this.entryPrefix}${name}:`;
  }

  /** Returns the key of a row's entry, or undefined if the row is not in the index. */
  toEntryKey(
    { name, fields, isUnique, nulls }: IndexDefinition,
    id: string,
    row: StoredFields | undefined,
  ): string | undefined {
    if (row === undefined) return undefined;
    const values = fields.map((field) => toIndexedValue(row, field));
    const isNull = values.includes(null);
    if (values.includes(undefined) || (isNull && nulls === undefined)) return undefined;
    return this.toIndexPrefix(name) + encodeIndexTuple(values) + (isUnique && !isNull ? '' : id);
  }

  /** Each write creates a missing catalog. So a table without one has no rows, and all its indexes are ready. */
  parseCatalog(value: Buffer | undefined): TableCatalog {
    if (value === undefined) {
      this.#version = this.#defaultVersion ?? this.#version;
      return {
        key: this.key,
        indexes: this.indexes.map((index) => toListedIndex(index, true)),
        requires: [],
        version: this.version,
      };
    }
    const catalog = JSON.parse(value.toString('utf8')) as TableCatalog;
    if (this.#defaultVersion !== undefined && (catalog.version ?? -1) < (this.#version ?? -1))
      this.#version = catalog.version;
    if (areFieldsEqual(catalog.key, this.key)) return catalog;
    throw new QuoinError(
      'WRONG_ARGUMENTS',
      `table '${this.name}' exists with the key [${catalog.key.join(', ')}]`,
      { remedy: 'Copy the rows to a table with another name.' },
    );
  }

  needsRewrite(catalog: TableCatalog): boolean {
    return this.#defaultVersion === undefined && (this.version ?? -1) > (catalog.version ?? -1);
  }

  /** Returns whether newer code has migrated the table, or is migrating it. */
  isOutdated({ version = -1, targetVersion = -1 }: TableCatalog): boolean {
    return (this.version ?? -1) < Math.max(version, targetVersion);
  }

  listUnbuilt(catalog: TableCatalog): DeclaredIndex[] {
    return this.indexes.filter((index) => this.findListed(catalog, index)?.isReady !== true);
  }

  /** Throws NOT_SUPPORTED if a write of this client could break a feature of the table. */
  checkFeatures({ requires = [] }: { readonly requires?: unknown }): void {
    const unknown = [requires].flat().find((feature) => !KNOWN_FEATURES.has(feature));
    if (unknown !== undefined)
      throw new QuoinError(
        'NOT_SUPPORTED',
        `table '${this.name}' requires the feature ${JSON.stringify(unknown)}, which this release does not know, so it cannot write the table`,
        { remedy: 'Upgrade the package quoin in this application.' },
      );
  }

  /** Returns the catalog's index of this declaration. Throws NOT_SUPPORTED unless it is built. */
  requireBuilt(catalog: TableCatalog, declared: IndexDefinition): ListedIndex {
    const listed = this.findListed(catalog, declared);
    if (listed?.isReady === true) return listed;
    throw new QuoinError('NOT_SUPPORTED', `index '${declared.name}' of table '${this.name}' is not built`, {
      remedy: 'Await prepare() of the table first.',
    });
  }

  /** Throws NOT_SUPPORTED if the table has a version, and `prepare` has work left. */
  checkPrepared(catalog: TableCatalog): void {
    if (this.version === undefined) return;
    const [unbuilt] = this.listUnbuilt(catalog);
    if (unbuilt === undefined && !this.needsRewrite(catalog)) return;
    const reason = unbuilt === undefined ? '' : `: index '${unbuilt.name}' is not built`;
    throw new QuoinError(
      'NOT_SUPPORTED',
      `table '${this.name}' is not prepared for version ${this.version}${reason}`,
      {
        remedy:
          'Await prepare() of the table first. If that rejects a row, correct the row through the previous declaration of the table.',
      },
    );
  }

  /** Throws WRONG_ARGUMENTS if the catalog has another index under this name. */
  findListed(catalog: TableCatalog, declared: IndexDefinition): ListedIndex | undefined {
    const { name } = declared;
    const listed = catalog.indexes.find((index) => index.name === name);
    if (listed === undefined || areIndexesEqual(listed, declared)) return listed;
    throw new QuoinError(
      'WRONG_ARGUMENTS',
      `index '${name}' of table '${this.name}' exists with another definition`,
      { remedy: 'Give the new index another name, or call dropIndex first.' },
    );
  }
}
