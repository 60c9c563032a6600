/** The options of `json()`. */
import type { InvalidValueError } from './invalid-value-error.js';

/** Converts values to text and back. The modules superjson and devalue have this interface. */
export interface TextCodec {
  stringify(value: never): string;
  parse(text: string): unknown;
}

export interface JsonOptions {
  /** Replaces `JSON`, for values such as dates, sets and big integers. All readers of a key need the same codec. */
  readonly codec?: TextCodec | undefined;
  /**
   * Converts a stored value to today's form, before the schema checks it. It runs at each read, so it must leave a value of
   * today's form as it is. Declare the parameter as `unknown` if the values are not objects.
   */
  upgrade?(this: void, stored: Record<string, unknown>): unknown;
  /**
   * Receives each value that a loop, a watch, `getMany` or a consumer group cannot read. They await it, and continue without the
   * value. Other reads reject.
   */
  readonly onInvalid?: ((error: InvalidValueError) => unknown) | undefined;
}
