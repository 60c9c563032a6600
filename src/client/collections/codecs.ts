/** How the values of a typed handle become bytes, and back. */
import type { PlainReply } from '../../base/encoding/plain-reply.js';
import { type Bytes, copyToBuffer } from '../bucket/bucket.js';
import type { ValueOrigin } from '../json/invalid-values.js';
import { createJsonFormat, type JsonFormat } from '../json/json-format.js';
import type { JsonOptions } from '../json/options.js';
import type { StandardSchema } from '../json/standard-schema.js';
import { decodeBytesReply, decodeTextReply } from './command.js';

/** `encode` captures the value before it returns, so the caller may modify it afterwards. */
export interface ValueCodec<Value, Input> {
  encode(value: Input): Buffer | Promise<Buffer>;
  decode(reply: PlainReply | undefined, origin?: ValueOrigin): Value | Promise<Value>;
  readonly onInvalid?: JsonOptions['onInvalid'];
}

/** A codec for text or bytes. Set members support only these, since members are compared by their bytes. */
export interface PlainCodec<Value> extends ValueCodec<Value, Bytes> {
  decode(reply: PlainReply | undefined): Value;
}

export const TEXT_CODEC: PlainCodec<string> = { encode: copyToBuffer, decode: decodeTextReply };
export const BYTES_CODEC: PlainCodec<Buffer> = { encode: copyToBuffer, decode: decodeBytesReply };

export class JsonCodec<Value, Input> implements ValueCodec<Value, Input> {
  readonly #key: Buffer;
  readonly #format: JsonFormat<Input, Value>;

  constructor(
    key: Buffer,
    schema: StandardSchema<Input, Value> | undefined,
    options: JsonOptions | undefined,
  ) {
    this.#key = key;
    this.#format = createJsonFormat(schema, options);
  }

  get onInvalid(): JsonOptions['onInvalid'] {
    return this.#format.onInvalid;
  }

  async encode(value: Input): Promise<Buffer> {
    return Buffer.from(await this.#format.encode(this.#key, value));
  }

  decode(reply: PlainReply | undefined, origin?: ValueOrigin): Promise<Value> {
    return this.#format.decode(this.#key, decodeBytesReply(reply), origin);
  }
}

export async function decodeAll<Value>(
  codec: ValueCodec<Value, never>,
  replies: readonly PlainReply[],
): Promise<Value[]> {
  const values: Value[] = [];
  for (const reply of replies) values.push(await codec.decode(reply));
  return values;
}
