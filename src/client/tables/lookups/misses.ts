/**
 * Finds out why a lookup has missed. A schema may change a value before it is stored, as `toLowerCase()` does, and the lookup then
 * needs the same change. A schema cannot parse one field, so the value is put into a *sample*: a row that the schema accepts.
 *
 * Invariants:
 * - a value is converted only after a miss, so a row that is stored in an earlier form stays reachable;
 * - a value keeps its type, so `''` never finds the row 0, and it never becomes a fallback or a value computed from the sample;
 * - an element of an array only becomes another spelling of itself;
 * - once a sample is known, a miss with values of the right types reads nothing.
 */
import { copyPlainData } from '../../json/values.js';
import { unlessAborted } from '../../signals.js';
import type { StructureBucket } from '../../transactions/structures.js';
import type { IndexField } from '../indexes/fields.js';
import { parseIndexEntry, parseStoredFields, type StoredFields, type TableLayout } from '../layout.js';
import { type ConvertedValues, type FieldBound, parseRowRange } from '../range.js';
import type { RowFormat } from '../row-format.js';
import { AFTER_NULL, isDate, toKeyScalar } from '../tuples.js';
import { type BoundTypeChecker, type CheckedLookup, provesType } from './bound-types.js';
import type { KeyPart } from './conditions.js';
import { ignoreDenial, peekEntry, peekRange } from './peek.js';

/** The first rows may be invalid, so this many are tried. */
const SAMPLE_CANDIDATES = 10;
/** Each miss validates the sample, so a larger one gives way to any smaller row. */
const SMALL_SAMPLE_BYTES = 4096;

/** Returns other values that a schema for this one probably accepts too. */
function listVariants(value: KeyPart): KeyPart[] {
  if (typeof value === 'boolean') return [!value];
  if (typeof value === 'number') return [value + 1, value - 1, value * 2];
  const text = String(value);
  return [
    `a${text}`,
    text.replace(/[\da-z]/i, (first) => (first === '1' ? '2' : '1')),
    text.replace(/\p{L}/u, (first) => String.fromCodePoint(first.codePointAt(0)! + 1)),
  ].filter((variant) => !isSpelledAlike(text, variant));
}

/** Neither case alone joins all spellings, as of ß and ẞ. The lower case of İ keeps its dot as a mark. */
function toPlainSpelling(text: string): string {
  return text.normalize('NFKC').trim().toLowerCase().toUpperCase().normalize('NFKD').replaceAll('\u0307', '');
}

function isSpelledAlike(text: string, element: unknown): boolean {
  if (isDate(element)) return element.getTime() === Date.parse(text);
  return typeof element === 'string' && toPlainSpelling(element) === toPlainSpelling(text);
}

export class MissResolver {
  readonly #bucket: StructureBucket;
  readonly #layout: TableLayout;
  readonly #format: RowFormat;
  readonly #boundTypes: BoundTypeChecker;
  /** For each indexed field, a row that has a value there. It is kept as JSON, because a schema may change its input. */
  readonly #samples = new Map<string, Buffer>();
  /** The key and the indexes, by the start of their keys, for which no further sample is fetched. */
  readonly #searched = new Set<string>();
  readonly #searches = new Map<string, Promise<void>>();

  constructor(bucket: StructureBucket, layout: TableLayout, format: RowFormat, boundTypes: BoundTypeChecker) {
    this.#bucket = bucket;
    this.#layout = layout;
    this.#format = format;
    this.#boundTypes = boundTypes;
  }

  /** Takes a valid row as a sample. Writers offer theirs, which saves a read, and covers rows that are not yet committed. */
  offer(row: StoredFields, bytes: Buffer): void {
    for (const field of this.#layout.indexedFields) {
      const known = this.#samples.get(field.name)?.length ?? Number.POSITIVE_INFINITY;
      if (known > Math.max(SMALL_SAMPLE_BYTES, bytes.length) && field.getScalar(row) !== undefined)
        this.#samples.set(field.name, bytes);
    }
  }

  /** Like `resolve`, for the values of all fields of the primary key or an index. Returns the encoded tuple to try instead. */
  async resolveKey(
    base: string,
    fields: readonly string[],
    values: readonly unknown[],
    signal: AbortSignal | undefined,
  ): Promise<string | undefined> {
    const { bounds } = parseRowRange(base, fields, { prefix: values });
    const converted = await this.resolve({ base, bounds, signal });
    return (
      converted && parseRowRange(base, fields, { prefix: values }, converted).scan.prefix.slice(base.length)
    );
  }

  /** Returns the values with which to repeat a lookup that has missed, if any. Rejects if one has another type than its field. */
  async resolve(lookup: CheckedLookup): Promise<ConvertedValues | undefined> {
    const { base, bounds, signal } = lookup;
    if (bounds.some(({ field }) => !this.#samples.has(field))) {
      const search = this.#search(base);
      await (signal === undefined ? search : unlessAborted(search, signal));
    }
    const converted = new Map<string, KeyPart>();
    const unproven: FieldBound[] = [];
    for (const bound of bounds) {
      const { field } = bound;
      const sample = this.#samples.get(field) ?? this.#samples.get(this.#layout.key[0]!);
      if (sample === undefined) continue;
      const stored = this.#layout.getField(field).getScalar(parseStoredFields(sample));
      const value = await this.#convertBound(sample, stored, bound);
      if (value !== undefined) converted.set(field, value);
      const tried = { ...bound, value: value ?? bound.value };
      if (!provesType(stored, tried)) unproven.push(tried);
    }
    await this.#boundTypes.rejectMismatch({ ...lookup, bounds: unproven }, undefined);
    return converted.size === 0 ? undefined : converted;
  }

  /** A bound of the order is no value of a row, and rounding or trimming would move it. */
  async #convertBound(
    sample: Buffer,
    stored: KeyPart | undefined,
    { field, kind, value }: FieldBound,
  ): Promise<KeyPart | undefined> {
    if (kind === 'equal') return await this.#convert(sample, field, toKeyScalar(value)!);
    if (kind === 'order' || typeof value !== 'string' || typeof stored !== 'string') return undefined;
    // The schema may reject the start of a value, so the sample shows whether it changes the case.
    for (const [start, opposite] of [
      [value.toLowerCase(), stored.toUpperCase()],
      [value.toUpperCase(), stored.toLowerCase()],
    ] as const)
      if (start !== value && (await this.#convert(sample, field, opposite)) === stored) return start;
    return undefined;
  }

  /** Returns undefined if the schema keeps the value or rejects it. */
  async #convert(sample: Buffer, name: string, value: KeyPart): Promise<KeyPart | undefined> {
    const field = this.#layout.getField(name);
    const row = parseStoredFields(sample);
    if (field.isArray) return await this.#convertElement(row, field, value);
    const output = await this.#format.tryParseWith(row, field, value);
    const read = field.getScalar(output);
    if (output === undefined || typeof read !== typeof value || read === value || Number.isNaN(read))
      return undefined;
    if (await this.#format.ignoresField(field.withValue(row, value), field.names, output)) return undefined;
    if (field.getScalar(row) !== read) return read;
    // Either the sample is the wanted row, or the schema computes this field from the sample's others.
    const varied = await Promise.all(
      listVariants(value).map((other) => this.#format.tryParseWith(row, field, other)),
    );
    const accepted = varied.filter((other) => other !== undefined);
    const isComputed = accepted.length > 0 && accepted.every((other) => field.getScalar(other) === read);
    return isComputed ? undefined : read;
  }

  /** A schema may drop elements and add its own, so only the spelling shows which one stands for the value. */
  async #convertElement(row: StoredFields, field: IndexField, value: KeyPart): Promise<KeyPart | undefined> {
    if (typeof value !== 'string') return undefined;
    // The schema may need several elements, distinct ones, or a certain one. If the sample has the value, it takes that place.
    const own = field.listValues(row).findIndex((element) => isSpelledAlike(value, element));
    for (const place of [
      (text: string) => field.withValue(row, text),
      (text: string) => field.withValueInAll(row, text),
      ...(own < 0 ? [0, 1] : [own]).map((at) => (text: string) => field.withValueAt(row, at, text)),
    ]) {
      const probe = async (text: string) => {
        const output = await this.#format.tryParse(copyPlainData(place(text)));
        const elements = output === undefined ? [] : field.listValues(output);
        const spellings = new Set(
          elements.filter((element) => isSpelledAlike(text, element)).map(toKeyScalar),
        );
        return {
          all: elements.map(toKeyScalar),
          spellings,
          isConverted: spellings.size === 1 && !spellings.has(text),
        };
      };
      const { spellings, isConverted } = await probe(value);
      if (spellings.size === 0) continue;
      if (!isConverted) return undefined;
      // If other values give that element too, the schema has added it, unless it is seen to convert them.
      const [read] = spellings;
      const others = await Promise.all(listVariants(value).map(String).map(probe));
      const isAdded =
        others.some(({ all }) => all.includes(read)) && !others.some((other) => other.isConverted);
      return isAdded ? undefined : read;
    }
    return undefined;
  }

  /** Concurrent misses share a search. One that has begun earlier may have found the table still empty, so it does not count. */
  async #search(base: string): Promise<void> {
    await this.#searches.get(base)?.catch(() => undefined);
    if (this.#searched.has(base)) return;
    const search =
      this.#searches.get(base) ?? this.#fetchSample(base).finally(() => this.#searches.delete(base));
    this.#searches.set(base, search);
    await search;
  }

  async #fetchSample(base: string): Promise<void> {
    const [bucket, { rowPrefix }] = [this.#bucket, this.#layout];
    try {
      const listed = await peekRange(bucket, {
        prefix: base,
        from: base + AFTER_NULL,
        pageSize: SAMPLE_CANDIDATES,
      });
      for (const entry of listed) {
        const row =
          base === rowPrefix
            ? entry
            : await peekEntry(bucket, rowPrefix + parseIndexEntry(entry.value), undefined);
        const input = row && (await this.#format.upgrade(row.value).catch(() => undefined));
        if (typeof input !== 'object' || input === null) continue;
        const bytes = Buffer.from(JSON.stringify(input));
        if ((await this.#format.tryParse(parseStoredFields(bytes))) === undefined) continue;
        this.offer(parseStoredFields(bytes), bytes);
        this.#searched.add(base);
        return;
      }
    } catch (error) {
      ignoreDenial(error);
      this.#searched.add(base);
    }
  }
}
