/**
 * LCS key1 key2 [LEN] [IDX] [MINMATCHLEN length] [WITHMATCHLEN]: the longest common subsequence of two values
 *
 * Uses the textbook dynamic programming table: cell (i, j) holds the LCS length of the first i bytes of one value and the first j
 * bytes of the other. The path back from the last cell gives the common bytes. IDX returns their ranges in both values, the last
 * one first.
 */
import { LIMITS } from '../../base/limits.js';
import {
  clampToSafe,
  EMPTY,
  isKeyword,
  NOT_AN_INTEGER,
  parseInteger,
  SYNTAX_ERROR,
} from '../../keyspace/arguments.js';
import { ErrorReply, MapReply, type Reply } from '../../keyspace/reply.js';
import { getStoredType } from '../../types/collections/stored-value.js';
import { readString } from '../../types/large-strings/chunked-string.js';
import { defineCommand } from '../definition.js';
import { TWO_KEYS } from '../shapes.js';

const LENGTH_AND_INDEXES = ErrorReply.of(
  'WRONG_ARGUMENTS',
  'If you want both the length and indexes, please just use IDX.',
);
/** Quoin's own limit. */
export const LCS_TOO_LONG = ErrorReply.of('VALUE_TOO_LARGE', 'the values are too long for LCS');

interface LcsOptions {
  length: boolean;
  indexes: boolean;
  withLengths: boolean;
  minLength: number;
}

function parse(args: readonly Buffer[]): LcsOptions | ErrorReply {
  const options: LcsOptions = { length: false, indexes: false, withLengths: false, minLength: 0 };
  for (let i = 2; i < args.length; i++) {
    const arg = args[i]!;
    const next = args[i + 1];
    if (isKeyword(arg, 'LEN')) options.length = true;
    else if (isKeyword(arg, 'IDX')) options.indexes = true;
    else if (isKeyword(arg, 'WITHMATCHLEN')) options.withLengths = true;
    else if (isKeyword(arg, 'MINMATCHLEN') && next !== undefined) {
      const least = parseInteger(next);
      if (least === undefined) return NOT_AN_INTEGER;
      options.minLength = clampToSafe(least);
      i++;
    } else return SYNTAX_ERROR;
  }
  return options.length && options.indexes ? LENGTH_AND_INDEXES : options;
}

/** A run of equal bytes, which starts at offset `left` in the first value and at `right` in the second. */
interface Run {
  left: number;
  right: number;
  length: number;
}

class Comparison {
  readonly #left: Buffer;
  readonly #right: Buffer;
  readonly #width: number;
  readonly #lengths: Uint32Array;

  constructor(left: Buffer, right: Buffer) {
    this.#left = left;
    this.#right = right;
    this.#width = right.length + 1;
    const width = this.#width;
    const lengths = new Uint32Array((left.length + 1) * width);
    for (let i = 1; i <= left.length; i++) {
      const byte = left[i - 1];
      for (let j = 1; j < width; j++) {
        const at = i * width + j;
        const above = lengths[at - width]!;
        const before = lengths[at - 1]!;
        lengths[at] = byte === right[j - 1] ? lengths[at - width - 1]! + 1 : above > before ? above : before;
      }
    }
    this.#lengths = lengths;
  }

  get length(): number {
    return this.#lengths[this.#lengths.length - 1]!;
  }

  /** The ranges of the subsequence, the last one first. */
  runs(): Run[] {
    const runs: Run[] = [];
    let run: Run | undefined;
    let i = this.#left.length;
    let j = this.#right.length;
    while (i > 0 && j > 0) {
      if (this.#left[i - 1] === this.#right[j - 1]) {
        i--;
        j--;
        if (run === undefined) {
          run = { left: i, right: j, length: 0 };
          runs.push(run);
        }
        run.left = i;
        run.right = j;
        run.length++;
        continue;
      }
      run = undefined;
      const at = i * this.#width + j;
      if (this.#lengths[at - this.#width]! > this.#lengths[at - 1]!) i--;
      else j--;
    }
    return runs;
  }
}

function describe({ left, right, length }: Run, withLength: boolean): Reply {
  const ranges = [left, right].map((first) => [first, first + length - 1]);
  return withLength ? [...ranges, length] : ranges;
}

const NO_STRINGS = ErrorReply.of('WRONG_ARGUMENTS', 'The specified keys must contain string values');

export const lcs = defineCommand({
  ...TWO_KEYS,
  name: 'lcs',
  id: 53,
  arity: -3,
  flags: ['readonly'],
  category: 'string',
  since: '7.0.0',
  summary: 'Finds the longest common subsequence of two values.',
  syntax: 'key1 key2 [LEN] [IDX] [MINMATCHLEN len] [WITHMATCHLEN]',
  complexity: 'O(N*M) for values of N and M bytes',
  inEventualBuckets: 'joint-read',
  validate(args) {
    const options = parse(args);
    return options instanceof ErrorReply ? options : undefined;
  },
  execute({ keyspace }, args) {
    const options = parse(args);
    if (options instanceof ErrorReply) return options;
    const records = [args[0]!, args[1]!].map((key) => keyspace.find(key));
    if (records.some((record) => record !== undefined && getStoredType(record.value) !== 'string'))
      return NO_STRINGS;
    const [left, right] = records.map((record, at) =>
      record === undefined ? EMPTY : readString(keyspace, args[at]!, record),
    ) as [Buffer, Buffer];
    if ((left.length + 1) * (right.length + 1) > LIMITS.maxComparedPairs) return LCS_TOO_LONG;
    const comparison = new Comparison(left, right);
    if (options.length) return comparison.length;
    const runs = comparison.runs();
    if (!options.indexes)
      return Buffer.concat(runs.reverse().map((run) => left.subarray(run.left, run.left + run.length)));
    const matches = runs
      .filter(({ length }) => length >= options.minLength)
      .map((run) => describe(run, options.withLengths));
    return new MapReply([
      [Buffer.from('matches'), matches],
      [Buffer.from('len'), comparison.length],
    ]);
  },
});
