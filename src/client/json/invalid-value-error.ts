/** The error for a stored value that a JSON handle cannot read. */
import { QuoinError } from '../../base/errors.js';

/** A WRONG_TYPE for a stored value that is not JSON or misses its schema. See docs/develop/json.md. */
export class InvalidValueError extends QuoinError {
  declare readonly key: string;
  /**
   * The stored text. It is enumerable, and so logged, only if the read has removed the value. Bytes that are not valid UTF-8 become
   * replacement characters: see `rawBytes`.
   */
  declare readonly raw: string;
  declare readonly rawBytes: Buffer;
  /** The field of a hash or of a stream's entry. */
  declare readonly field?: string;
  /** The index in a list, from `at` and from loops. */
  declare readonly index?: number;
  /** The id of a stream's entry. */
  declare readonly id?: string;
  /** A watch or `follow` resumes with this as `after`, and misses no valid value. */
  declare readonly position?: string;
  /** The valid entries that a consumer group has handed out with this one. They are pending for the caller. */
  declare readonly entries?: readonly { readonly id: string; readonly fields: Record<string, unknown> }[];
  /** Further invalid values of the same loop or batch, 100 at most. */
  declare readonly others?: readonly InvalidValueError[];

  /** `instanceof` accepts the errors of all copies of this class, as it does for `QuoinError`. */
  static override [Symbol.hasInstance](value: unknown): boolean {
    return value instanceof QuoinError && value.raw !== undefined;
  }
}
