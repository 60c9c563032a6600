/**
 * The ranges that one call reads, and their common order. `oneOf` makes a range for each of its values; other calls have one.
 * A key consists of a *head*, the values that its range fixes, and the *rest*.
 *
 * Invariants:
 * - keys are ordered by their rest and then by their head, so the key of any row is a position in all ranges;
 * - all heads have the same number of values, so a key belongs to one range at most.
 */
import { QuoinError } from '../../../base/errors.js';
import { isInRange } from '../../../base/key-range.js';
import { LIMITS } from '../../../base/limits.js';
import { hasFields } from '../../json/values.js';
import { INDEX_BATCH_ROWS } from '../index-pages.js';
import {
  type ConvertedValues,
  captureValues,
  parseRowRange,
  type RowRange,
  type UncheckedRowRange,
} from '../range.js';
import { findTupleEnd, hasNullAt } from '../tuples.js';
import { isOneOfCondition } from './conditions.js';

/** The ranges of a merge share this many rows that are read ahead. */
const MERGED_ROWS = 4000;

export interface SelectedRange {
  readonly range: RowRange;
  /** The options that give this range alone, for a second attempt with converted values. */
  readonly options: UncheckedRowRange;
}

/** Returns the options of each range, or undefined without a list. An empty list has a stand-in, so that the options are checked. */
function expandLists(options: UncheckedRowRange) {
  if (!hasFields(options.where) || !Object.values(options.where).some(isOneOfCondition)) return undefined;
  let wheres = [options.where];
  let isEmpty = false;
  for (const [field, wanted] of Object.entries(options.where)) {
    if (!isOneOfCondition(wanted)) continue;
    isEmpty ||= wanted.values.length === 0;
    const values = wanted.values.length === 0 ? [''] : [...new Set(wanted.values)];
    if (wheres.length * values.length > LIMITS.maxMergedRanges)
      throw new QuoinError(
        'WRONG_ARGUMENTS',
        `where has more than ${LIMITS.maxMergedRanges} values, or combinations of values, in oneOf`,
        { remedy: 'Make several calls, or read a wider range with a filter.' },
      );
    wheres = wheres.flatMap((where) => values.map((value) => ({ ...where, [field]: value })));
  }
  return { isEmpty, expanded: wheres.map((where) => ({ ...options, where })) };
}

export class RowSelection {
  /** What the keys of the rows, or of the index, begin with. */
  readonly base: string;
  readonly isMerged: boolean;
  readonly ranges: readonly SelectedRange[];
  /** Stands for all ranges in what they share: the direction, the limit, and which fields are fixed or bounded. */
  readonly first: RowRange;
  readonly #fields: readonly string[];
  readonly #rangeCount: number;
  /** Ranges that were read with converted values are among them. */
  readonly #opened = new Map<string, RowRange>();
  #byHead: Map<string, RowRange> | undefined;

  /** Throws WRONG_ARGUMENTS or KEY_TOO_LARGE. */
  constructor(base: string, fields: readonly string[], options: UncheckedRowRange) {
    const lists = expandLists(options);
    const expanded = lists?.expanded ?? [captureValues(options)];
    this.base = base;
    this.isMerged = lists !== undefined;
    this.#fields = fields;
    this.#rangeCount = expanded.length;
    const ranges = expanded.flatMap((one) => {
      const range = this.open(one);
      return range === undefined ? [] : { range, options: one };
    });
    this.first = ranges[0]!.range;
    this.ranges = lists?.isEmpty === true ? [] : ranges;
  }

  /** Parses one of the ranges, and counts its keys as selected from then on. Returns undefined if another value has led to it. */
  open(options: UncheckedRowRange, converted?: ConvertedValues): RowRange | undefined {
    let range = parseRowRange(this.base, this.#fields, options, converted, this.isMerged);
    const { from, to } = range.whole;
    const name = this.isMerged ? `${from.toString('latin1')} ${to?.toString('latin1')}` : range.scan.prefix;
    if (this.isMerged && this.#opened.has(name)) return undefined;
    if (this.#rangeCount > 1) {
      // Most ranges give few rows to a page, so each begins with little more than its share.
      const max = Math.min(Math.ceil(MERGED_ROWS / this.#rangeCount), range.scan.limit, INDEX_BATCH_ROWS);
      const first = Math.min(Math.ceil(range.scan.limit / this.#rangeCount) + 1, max);
      range = { ...range, scan: { ...range.scan, pageRows: { first, max } } };
    }
    this.#opened.set(name, range);
    this.#byHead = undefined;
    return range;
  }

  /** Returns what is left of the ranges after a key. */
  listRest(key: Buffer): SelectedRange[] {
    const after = key.toString('hex', this.base.length);
    return this.ranges.map(({ range, options }) => {
      const rest = { ...options, after };
      const { scan } = parseRowRange(this.base, this.#fields, rest, undefined, true);
      return { range: { ...range, scan: { ...range.scan, range: scan.range } }, options: rest };
    });
  }

  /** Returns text that sorts as the keys do in a forward read. */
  rank(key: Buffer): string {
    const [head, rest] = this.#split(key);
    return rest + head;
  }

  /** Compares the results of `rank`. */
  precedes(one: string, other: string): boolean {
    return this.first.scan.isReverse ? one > other : one < other;
  }

  /** With `scope: 'whole'`, the keys of earlier pages count too. */
  has(key: Buffer, scope: 'whole' | 'remaining'): boolean {
    this.#byHead ??= new Map(
      this.#opened.values().map((range) => [this.#split(Buffer.from(range.scan.prefix))[0], range]),
    );
    const [head, rest] = this.#split(key);
    const range = this.#byHead.get(head);
    if (range === undefined || hasNullAt(rest, 0, range.bounded.to - range.bounded.from)) return false;
    return isInRange(scope === 'whole' ? range.whole : range.scan.range, key);
  }

  #split(key: Buffer): [head: string, rest: string] {
    const text = key.toString('latin1', this.base.length);
    const end = findTupleEnd(text, this.first.bounded.from);
    return [text.slice(0, end), text.slice(end)];
  }
}
