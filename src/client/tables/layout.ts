/**
 * The declaration of a table, and its keys. A row's *id* is its encoded primary key (`tuples.ts`). All values are JSON.
 *
 *   table:NAME:catalog                  the fields of the primary key, and of each index that writers maintain; the version
 *   table:NAME:row:ID                   a row
 *   table:NAME:index:INDEX:VALUES       an entry of a unique index, which holds the id of its row
 *   table:NAME:index:INDEX:VALUES ID    an entry of another index, or one with null among its values; without the space
 *   table:NAME:old:ID                   a mark of rows that older code has written (`marks.ts`); for several, ID is random
 *
 * Clients of all releases share these keys, so they cannot change. A row has an entry for each distinct element of an indexed array.
 *
 * Invariant: while an index has paths, the catalog's key ends with `KEY_GUARD`. Clients of 0.9 would maintain such an index wrongly,
 * and the only thing in a catalog that stops their writes is another key than their own.
 */
import { encodeScalar } from '../../base/encoding/key-scalars.js';
import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { hasFields } from '../json/values.js';
import { KnownOptions } from '../known-options.js';
import { checkStructureName } from '../transactions/structures.js';
import { getIndexFields, IndexField, looksLikePath } from './indexes/fields.js';
import { encodeIndexTuple, encodeTuple, quoteTuple, toKeyScalar, tryDecodePart } from './tuples.js';
import type { TableOptions, TableShape } from './types.js';

export type StoredFields = Readonly<Record<string, unknown>>;
export type TableDeclaration = TableOptions<TableShape['key'], TableShape['unique'], TableShape['indexes']>;

export interface IndexDefinition {
  readonly name: string;
  readonly fields: readonly string[];
  readonly isUnique: boolean;
  /** Set if a field is a path. Otherwise each is a top-level name, even with a dot. */
  readonly paths?: true | undefined;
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

export interface IndexEntry {
  readonly key: string;
  readonly hasNull: boolean;
  /** Whether no other row may have this key. Nulls never collide. */
  readonly isUnique: boolean;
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

const PATHS_FEATURE = 'paths';
/** What a catalog may list in `requires`. A feature that older clients would break gets its name here. */
const KNOWN_FEATURES: ReadonlySet<unknown> = new Set([PATHS_FEATURE]);
/** Clients of 0.9 print this in their error. */
const KEY_GUARD = 'needs Quoin 0.10 or later';

const INDEX_OPTIONS = new KnownOptions<{ fields: unknown; sparse: unknown; paths: unknown }>('an index', {
  fields: true,
  sparse: true,
  paths: true,
});

function checkFields(owner: string, fields: unknown): string[] {
  if (Array.isArray(fields) && fields.length > 0 && fields.every((field) => typeof field === 'string'))
    return [...fields];
  throw new QuoinError('WRONG_ARGUMENTS', `${owner} must be an array with names of fields, such as ['id']`);
}

function parseIndex(name: string, declared: unknown, isUnique: boolean): DeclaredIndex {
  const owner = `index '${checkStructureName('an index', name)}'`;
  const options = hasFields(declared) ? declared : { fields: declared, paths: false };
  INDEX_OPTIONS.check(options);
  const fields = checkFields(owner, options.fields);
  const [sparse, allowsPaths] = (['sparse', 'paths'] as const).map((option) => {
    const flag = options[option];
    if (flag === undefined || typeof flag === 'boolean') return flag;
    throw new QuoinError('WRONG_ARGUMENTS', `${option} of ${owner} must be true or false`);
  });
  const paths = (allowsPaths !== false && fields.some(looksLikePath)) || undefined;
  if (getIndexFields({ fields, paths }).filter(({ isArray }) => isArray).length > 1)
    throw new QuoinError('WRONG_ARGUMENTS', `${owner} has more than one field in an array`, {
      remedy: 'Declare an index for each of them.',
    });
  return { name, fields, isUnique, paths, sparse, nulls: sparse === true ? undefined : 'indexed' };
}

function parseIndexes(declared: TableShape['indexes'] | undefined, isUnique: boolean): DeclaredIndex[] {
  return Object.entries(declared ?? {}).map(([name, index]) => parseIndex(name, index, isUnique));
}

export function toListedIndex(
  { name, fields, isUnique, nulls, paths }: IndexDefinition,
  isReady: boolean,
): ListedIndex {
  return { name, fields, isUnique, isReady, nulls, paths };
}

/** Returns the primary key that a stored catalog has. */
export function removeKeyGuard(key: readonly string[]): readonly string[] {
  return key.at(-1) === KEY_GUARD ? key.slice(0, -1) : key;
}

export function toCatalogBytes(catalog: TableCatalog): Buffer {
  const others = catalog.requires?.filter((feature) => feature !== PATHS_FEATURE);
  const guarded = catalog.indexes.some(({ paths }) => paths === true)
    ? { key: [...catalog.key, KEY_GUARD], requires: [...(others ?? []), PATHS_FEATURE] }
    : { requires: others };
  return Buffer.from(JSON.stringify({ ...catalog, ...guarded }));
}

/** Returns whether one of the row's indexed fields has no value. */
export function hasNull(index: IndexDefinition, row: StoredFields | undefined): boolean {
  return row !== undefined && getIndexFields(index).some((field) => field.listValues(row).length === 0);
}

/** Returns undefined unless each indexed field has a single value that a key can hold. */
function encodePlainFields(index: IndexDefinition, row: StoredFields): string | undefined {
  let tuple = '';
  for (const field of getIndexFields(index)) {
    const part = field.isArray ? undefined : encodeScalar(field.getScalar(row));
    if (part === undefined) return undefined;
    tuple += part;
  }
  return tuple;
}

export function areIndexesEqual(one: IndexDefinition, other: IndexDefinition): boolean {
  return (
    one.name === other.name &&
    one.isUnique === other.isUnique &&
    one.paths === other.paths &&
    areFieldsEqual(one.fields, other.fields)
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
  readonly indexedFields: readonly IndexField[];
  readonly catalogKey: string;
  readonly rowPrefix: string;
  /** It is as long as that of rows, so the key of a mark fits wherever its row's does. */
  readonly markPrefix: string;
  /** The entries of all indexes begin with this. */
  readonly entryPrefix: string;
  /** This is set only if the declaration has no version of its own. */
  readonly #defaultVersion: number | undefined;
  readonly #fieldsByName = new Map<string, IndexField>();
  #version: number | undefined;

  /** Throws WRONG_ARGUMENTS. */
  constructor(name: string, options: TableDeclaration) {
    OPTIONS.check(options);
    this.name = checkStructureName('a table', name);
    this.key = checkFields('the key of a table', options?.key);
    this.indexes = [...parseIndexes(options.unique, true), ...parseIndexes(options.indexes, false)];
    if (new Set(this.indexes.map((index) => index.name)).size < this.indexes.length)
      throw new QuoinError('WRONG_ARGUMENTS', `two indexes of table '${name}' have the same name`);
    const keyFields = this.key.map((field) => new IndexField(field, false));
    for (const field of [...keyFields, ...this.indexes.flatMap(getIndexFields)]) {
      if (this.#fieldsByName.get(field.name)?.isPath === !field.isPath)
        throw new QuoinError(
          'WRONG_ARGUMENTS',
          `table '${name}' declares '${field.name}' both as a path and as the name of a top-level field`,
          { remedy: 'Declare each index with a path as { fields: [...] }. A primary key takes no path.' },
        );
      this.#fieldsByName.set(field.name, field);
    }
    this.indexedFields = [...this.#fieldsByName.values()];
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

  /** `name` is that of a field of the key or of a declared index. */
  getField(name: string): IndexField {
    return this.#fieldsByName.get(name)!;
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

  /** Throws WRONG_ARGUMENTS if the index would miss one of the row's values. */
  checkIndexable(index: IndexDefinition, row: StoredFields): void {
    for (const field of getIndexFields(index)) {
      const { name, isPath, isArray } = field;
      const reject = (problem: string, remedy: string): never => {
        const message = `index '${index.name}' of table '${this.name}' ${problem}`;
        throw new QuoinError('WRONG_ARGUMENTS', message, { remedy });
      };
      const values = field.listValues(row);
      if (values.length === 0 && field.isMisread(row))
        reject(
          `takes '${name}' for ${isPath ? 'a path, but the row has a top-level field of that name' : 'the name of a top-level field, but it is a path into the row'}`,
          `Declare ${isPath ? 'the index' : 'an index with a new name'} as { fields: ${JSON.stringify(index.fields)}${isPath ? ', paths: false' : ''} }.`,
        );
      if (values.some((value) => toKeyScalar(value) === undefined))
        reject(
          `cannot hold the value of '${name}': it takes ${isArray ? 'an array of ' : ''}text, numbers, booleans and dates`,
          "Name each element of an array as in { fields: ['tags[]'] }, and a nested field as in { fields: ['address.city'] }.",
        );
      const max = LIMITS.maxIndexedElements;
      if (values.length > max && new Set(values.map(toKeyScalar)).size > max)
        reject(
          `takes at most ${max} distinct values of '${name}' in a row`,
          'Store the elements as rows of another table.',
        );
    }
  }

  toIndexPrefix(name: string): string {
    return `${this.entryPrefix}${name}:`;
  }

  /**
   * Returns the entries that a row has in the index, each once. A value that no key can hold has none. With `wantedKey`, it may leave
   * out the others, which saves encoding each element of an array.
   */
  listEntries(
    index: IndexDefinition,
    id: string,
    row: StoredFields | undefined,
    wantedKey?: string,
  ): IndexEntry[] {
    if (row === undefined) return [];
    let keys = [this.toIndexPrefix(index.name)];
    let isNull = false;
    for (const field of getIndexFields(index)) {
      const scalar = field.isArray ? undefined : field.getScalar(row);
      if (scalar !== undefined && keys.length === 1) {
        keys[0] += encodeIndexTuple([scalar]);
        continue;
      }
      const values = field.listValues(row);
      isNull ||= values.length === 0;
      if (isNull && index.nulls === undefined) return [];
      const wanted = values.length > 1 ? wantedKey && tryDecodePart(wantedKey, keys[0]?.length) : undefined;
      const kept = wanted === undefined ? values : values.filter((value) => toKeyScalar(value) === wanted);
      const scalars = values.length === 0 ? [null] : [...new Set(kept.map(toKeyScalar))];
      const parts = scalars.filter((part) => part !== undefined).map((part) => encodeIndexTuple([part]));
      keys = keys.flatMap((key) => parts.map((part) => key + part));
    }
    const isUnique = index.isUnique && !isNull;
    return keys.map((key) => ({ key: isUnique ? key : key + id, hasNull: isNull, isUnique }));
  }

  hasEntry(index: IndexDefinition, id: string, row: StoredFields | undefined, key: string): boolean {
    // Reads ask this for each row, and most rows have one value in each field.
    const tuple = row && encodePlainFields(index, row);
    if (tuple !== undefined)
      return key === this.toIndexPrefix(index.name) + tuple + (index.isUnique ? '' : id);
    return this.listEntries(index, id, row, key).some((entry) => entry.key === key);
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
    const stored = JSON.parse(value.toString('utf8')) as TableCatalog;
    const catalog = { ...stored, key: removeKeyGuard(stored.key) };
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
