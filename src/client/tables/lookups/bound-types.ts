/**
 * Finds bounds that have another type than their field. Keys sort by type first, so such a bound includes all rows or none.
 * A schema does not reveal its types, so the rows decide. If any key has the bound's type, one of the two keys around the bound has.
 */
import { QuoinError } from '../../../base/errors.js';
import type { KeyedEntry } from '../../bucket/bucket.js';
import { findDifferingPath, getTypeTag } from '../../json/values.js';
import type { StructureBucket } from '../../transactions/structures.js';
import { parseIndexEntry, type StoredFields, type TableLayout } from '../layout.js';
import type { FieldBound } from '../range.js';
import type { RowFormat } from '../row-format.js';
import { AFTER_NULL, decodeTuple, encodeTuple, toKeyScalar } from '../tuples.js';
import { ignoreDenial, peekEntry, peekRange } from './peek.js';

export interface CheckedLookup {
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

/** Returns whether a stored value alone proves the bound's type. Dates are stored as text, so their form has to tell them apart. */
export function provesType(stored: unknown, { value }: FieldBound): boolean {
  if (typeof stored !== 'string') return stored !== null && typeof stored === typeof value;
  if (isOtherDateForm(stored, value)) return false;
  if (typeof value === 'string') return !STORED_DATE.test(stored) || START_OF_DATE.test(value);
  return typeof value === 'object' && ISO_TEXT.test(stored);
}

export class BoundTypeChecker {
  readonly #bucket: StructureBucket;
  readonly #layout: TableLayout;
  readonly #format: RowFormat;

  constructor(bucket: StructureBucket, layout: TableLayout, format: RowFormat) {
    this.#bucket = bucket;
    this.#layout = layout;
    this.#format = format;
  }

  /**
   * `firstKey` is the first key that the lookup has found. It usually proves the types, and then nothing is read. With `mustKnow`,
   * a user who may not read the keys around a bound is rejected too.
   */
  async rejectMismatch(lookup: CheckedLookup, firstKey: Buffer | undefined, mustKnow = false): Promise<void> {
    for (const bound of lookup.bounds) {
      const isProven =
        firstKey !== undefined &&
        (bound.kind === 'equal' || provesType(decodeField(lookup.base, bound, firstKey), bound));
      if (isProven) continue;
      const finding = this.#findMismatch(lookup, bound, firstKey !== undefined);
      const problem = await (mustKnow ? finding : finding.catch(ignoreDenial));
      if (problem !== undefined)
        throw new QuoinError('WRONG_ARGUMENTS', problem, {
          remedy: `Pass a value of the type that the rows have in ${bound.field}. If another field is meant, name it with where.`,
        });
    }
  }

  async #findMismatch(
    lookup: CheckedLookup,
    bound: FieldBound,
    hasRows: boolean,
  ): Promise<string | undefined> {
    const { base, signal } = lookup;
    const neighbours = await this.#readNeighbours(bound, signal);
    const [met] = neighbours;
    if (
      met === undefined ||
      neighbours.some(({ keyBytes }) => provesType(decodeField(base, bound, keyBytes), bound))
    )
      return undefined;
    const { name, rowPrefix } = this.#layout;
    const row =
      base === rowPrefix
        ? met
        : await peekEntry(this.#bucket, rowPrefix + parseIndexEntry(met.value), signal);
    if (row === undefined) return undefined;
    const { field, value } = bound;
    const stored = decodeField(base, bound, met.keyBytes);
    const input = (await this.#format.upgrade(row.value).catch(() => undefined)) as StoredFields | undefined;
    const indexed = this.#layout.getField(field);
    const readAs = async (part: unknown) => {
      const output = await this.#format.tryParse(indexed.withValue(input, part));
      return output && (indexed.isPath ? indexed.listValues(output)[0] : output[field]);
    };
    const read = await readAs(stored);
    // A key that the schema rejects or converts sorts as it is stored, whatever the schema would keep.
    const isCurrent = toKeyScalar(read) === stored;
    const describe = (held: string) =>
      `table '${name}': the call has ${describeType(value)} for the field ${field}, which holds ${held}`;
    if (!isCurrent) return describe(STORED_DATE.test(String(stored)) ? 'a date' : describeType(stored));
    const isAccepted =
      typeof read === typeof value ||
      findDifferingPath(value, await readAs(toKeyScalar(value))) === undefined;
    if (!isAccepted) return describe(describeType(read));
    // The schema's consent proves nothing in the cases below. But a right bound may find no rows, once those of its kind are gone.
    if (!hasRows) return undefined;
    if (isOtherDateForm(stored, value)) return describe('dates as ISO text');
    // No key holds an array, so a schema that returns one takes every JSON value.
    return Array.isArray(await readAs([])) ? describe(describeType(read)) : undefined;
  }

  async #readNeighbours(
    { prefix, value }: FieldBound,
    signal: AbortSignal | undefined,
  ): Promise<KeyedEntry[]> {
    const key = prefix + encodeTuple([value]);
    const sides = [{ from: prefix + AFTER_NULL, to: key, reverse: true }, { from: key }].map((side) =>
      peekRange(this.#bucket, { ...side, prefix, pageSize: 1, signal }),
    );
    return (await Promise.all(sides)).flat();
  }
}
