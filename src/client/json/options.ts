/** The options of `json()`. */

/** Converts values to text and back. The modules superjson and devalue have this interface. */
export interface TextCodec {
  stringify(value: never): string;
  parse(text: string): unknown;
}

export interface JsonOptions {
  /** Replaces `JSON`, for values such as dates, sets and big integers. All readers of a key need the same codec. */
  readonly codec?: TextCodec | undefined;
}
