/**
 * Finds bounds that have another type than their field. Keys sort by type first, so such a bound includes all rows or none.
 * A schema does not reveal its types, so the rows decide. If any key has the bound's type, one of the two keys around the bound has.
 *
 * Invariant: these reads bypass the caller's transaction, so they add no conflict to it.
 */
import { QuoinError } from '../../base/errors.js';
import type { KeyedEntry } from '../bucket/bucket.js';
import { findDifferingPath, getTypeTag } from '../json/values.js';
import { warn } from '../known-options.js';
import type { StructureBucket } from '../transactions/structures.js';
import { parseIndexEntry, type StoredFields, type TableLayout } from './layout.js';
import type { FieldBound } from './range.js';
import type { RowFormat } from './row-format.js';
import { decodeTuple, encodeTuple, toKeyScalar } from './tuples.js';

export interface CheckedRange {
  /** What the keys of the rows, or of the index, begin with. */
  readonly base: string;
  readonly bounds: readonly FieldBound[];
  readonly signal: AbortSignal | undefined;
}

const ISO_TEXT = /^\d{4}-(0[1-9]|1[0-2])(-[0-3]\d(T\d\d.*)?)?$/;
const STORED_DATE = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/;
/** Such text sorts among stored dates as its time does. Text with an offset from UTC does not. */
const START_OF_DATE = /^\d{4}(-\d\d){0,2}(-|T[\d:.]*Z?)?$/;
/** Text that begins with a year sorts among ISO dates, and one repeated character, as in `zzz` or `2020~`, marks an end of them. */
const BOUND_OF_ISO_TEXT = /^\d{0,4}(?:(\D)\1*)?$|^\d{4}-(?!\d-)|^(\d)\2*$/u;

const describeType = (value: unknown): string =>
  typeof value === 'string' ? 'text' : `a ${getTypeTag(value).toLowerCase()}`;

function decodeField(base: string, { at }: FieldBound, key: Buffer): unknown {
  return decodeTuple(key.toString('utf8', base.length))[at];
}

/** Returns whether the bound is text such as `String(date)`, and the key an ISO date. */
function isOtherDateForm(stored: unknown, value: unknown): boolean {
  return typeof value === 'string' && ISO_TEXT.test(String(stored)) && !BOUND_OF_ISO_TEXT.test(value);
}

/** Returns whether the key alone proves the bound's type. Dates are stored as text, so their form has to tell them apart. */
function matchesKey(base: string, bound: FieldBound, key: Buffer): boolean {
  const [{ value }, stored] = [bound, decodeField(base, bound, key)];
  if (typeof stored !== 'string') return typeof stored === typeof value;
  if (isOtherDateForm(stored, value)) return false;
  if (typeof value === 'string') return !STORED_DATE.test(stored) || START_OF_DATE.test(value);
  return typeof value === 'object' && ISO_TEXT.test(stored);
}

function toBoundKind(base: string, { field, value }: FieldBound): string {
  return `${base}${field} ${typeof value === 'string' && START_OF_DATE.test(value) ? 'time' : typeof value}`;
}

export class BoundTypeChecker {
  readonly #bucket: StructureBucket;
  readonly #layout: TableLayout;
  readonly #format: RowFormat;
  /** Reads check each type once for each field, and once more if the first range was empty, as the table may have been. */
  readonly #checked = new Map<string, 'with a row' | 'without rows'>();

  constructor(bucket: StructureBucket, layout: TableLayout, format: RowFormat) {
    this.#bucket = bucket;
    this.#layout = layout;
    this.#format = format;
  }

  hasChecked({ base, bounds }: CheckedRange): boolean {
    return bounds.every((bound) => this.#checked.get(toBoundKind(base, bound)) === 'with a row');
  }

  /** `firstKey` is the first key that the range has yielded. */
  async warnOfMismatch(range: CheckedRange, firstKey: Buffer | undefined): Promise<void> {
    for (const bound of range.bounds) {
      const kind = toBoundKind(range.base, bound);
      if (firstKey === undefined && this.#checked.has(kind)) continue;
      this.#checked.set(kind, firstKey === undefined ? 'without rows' : 'with a row');
      // The read has succeeded, and its user may lack the right to keys outside its range.
      const problem = await this.#findMismatch(range, bound, firstKey).catch(() => undefined);
      if (problem !== undefined) warn(`${problem}, so it selects the wrong rows`);
    }
  }

  async rejectMismatch(range: CheckedRange, firstKey: Buffer | undefined): Promise<void> {
    for (const bound of range.bounds) {
      const finding = this.#findMismatch(range, bound, firstKey);
      // An empty range deletes nothing, so a check that cannot read does no harm there.
      const problem = await (firstKey === undefined ? finding.catch(() => undefined) : finding);
      if (problem !== undefined)
        throw new QuoinError('WRONG_ARGUMENTS', problem, {
          remedy: `Name the fields of [${this.#layout.key.join(', ')}] with where, and pass values of their types. No row was deleted.`,
        });
    }
  }

  async #findMismatch(
    range: CheckedRange,
    bound: FieldBound,
    firstKey: Buffer | undefined,
  ): Promise<string | undefined> {
    const { base, signal } = range;
    if (firstKey !== undefined && matchesKey(base, bound, firstKey)) return undefined;
    const neighbours = await this.#readNeighbours(range, bound);
    const [met] = neighbours;
    if (met === undefined || neighbours.some(({ keyBytes }) => matchesKey(base, bound, keyBytes)))
      return undefined;
    const { name, rowPrefix } = this.#layout;
    const row =
      base === rowPrefix
        ? met
        : await this.#bucket.transport.call('getEntry', rowPrefix + parseIndexEntry(met.value), {}, signal);
    if (row === undefined) return undefined;
    const { field, value } = bound;
    const stored = decodeField(base, bound, met.keyBytes);
    const input = (await this.#format.upgrade(row.value).catch(() => undefined)) as StoredFields | undefined;
    const readAs = async (part: unknown) =>
      (await this.#format.tryParse({ ...input, [field]: part }))?.[field];
    const read = await readAs(stored);
    // A key that the schema rejects or converts sorts as it is stored, whatever the schema would keep.
    const isCurrent = toKeyScalar(read) === stored;
    const describe = (held: string) =>
      `table '${name}': a range has ${describeType(value)} for the field ${field}, which holds ${held}`;
    if (!isCurrent) return describe(STORED_DATE.test(String(stored)) ? 'a date' : describeType(stored));
    const isAccepted =
      typeof read === typeof value ||
      findDifferingPath(value, await readAs(toKeyScalar(value))) === undefined;
    if (!isAccepted) return describe(describeType(read));
    // The schema's consent proves nothing in the cases below. But a right bound may find no rows, once those of its kind are gone.
    if (firstKey === undefined) return undefined;
    if (isOtherDateForm(stored, value)) return describe('dates as ISO text');
    // No key holds an array, so a schema that returns one takes every JSON value.
    return Array.isArray(await readAs([])) ? describe(describeType(read)) : undefined;
  }

  async #readNeighbours({ signal }: CheckedRange, { prefix, value }: FieldBound): Promise<KeyedEntry[]> {
    const key = prefix + encodeTuple([value]);
    const sides = [{ to: key, reverse: true }, { from: key }].map(async (side) => {
      for await (const entry of this.#bucket.entries({ ...side, prefix, limit: 1, signal })) return [entry];
      return [];
    });
    return (await Promise.all(sides)).flat();
  }
}
