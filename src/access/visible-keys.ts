/**
 * The keys of a bucket that a user may read, for a user that may not read all. Names hold the primary keys and indexed values of
 * tables, so listings show only these keys. The literal beginnings of the patterns tell a listing where it need not search.
 *
 * Invariant: every key that `has` accepts begins with one of the prefixes.
 */
import {
  findCommonPrefix,
  isEmptyRange,
  type KeyRange,
  startsWithBytes,
  toKeyRange,
} from '../base/key-range.js';
import type { GlobPattern } from '../keyspace/glob.js';

/** A longer prefix hardly narrows a search further. */
const MAX_PREFIX_BYTES = 1024;
/** Errors about damage name a key as a JSON string. */
const QUOTED_KEY = /"((?:[^"\\]|\\.)*)"/g;

export class VisibleKeys {
  readonly #patterns: readonly GlobPattern[];
  /** They are sorted, and none begins with another. */
  readonly #prefixes: Buffer[] = [];

  constructor(patterns: readonly GlobPattern[]) {
    this.#patterns = patterns;
    const prefixes = patterns.map((pattern) => pattern.findPrefix(MAX_PREFIX_BYTES));
    for (const prefix of prefixes.sort((one, other) => one.compare(other))) {
      const previous = this.#prefixes.at(-1);
      if (previous === undefined || !startsWithBytes(prefix, previous)) this.#prefixes.push(prefix);
    }
  }

  has(key: Buffer): boolean {
    return this.#patterns.some((pattern) => pattern.matches(key));
  }

  hasAllWith(prefix: Buffer): boolean {
    return this.#patterns.some((pattern) => pattern.matchesAllWith(prefix));
  }

  /**
   * Returns the prefix with which to search for the visible keys that begin with `wanted`, or undefined if there can be none. Where
   * a search stops shows whether a key had its prefix, so that is `wanted` only if no hidden key can have it.
   */
  findSearchPrefix(wanted: Buffer): Buffer | undefined {
    if (this.hasAllWith(wanted)) return wanted;
    const near = this.#prefixes.filter((own) => startsWithBytes(own, wanted) || startsWithBytes(wanted, own));
    return near.length === 0 ? undefined : near.reduce(findCommonPrefix);
  }

  /** Returns the parts of a range that can hold visible keys, in ascending order. */
  splitRange(range: KeyRange): KeyRange[] {
    return this.#prefixes
      .map((prefix) => toKeyRange({ ...range, prefix }))
      .filter((part) => !isEmptyRange(part));
  }

  /** Removes the names of hidden keys from an error about damage that a listing has met. */
  redactDamageError(text: string): string {
    return text.replace(QUOTED_KEY, (quoted, name: string) =>
      this.has(Buffer.from(name)) ? quoted : '(redacted)',
    );
  }
}
