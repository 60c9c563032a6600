/** How the values of a typed handle become bytes, and back. */
import type { PlainReply } from '../../base/plain-reply.js';
import { type Bytes, ownBytes } from '../bucket/bucket.js';
import { jsonOf, valueInJson } from '../bucket/json-text.js';
import type { StandardSchema } from '../bucket/standard-schema.js';
import { bytesIn, textIn } from './command.js';

/** `encode` captures the value before it returns, so the caller may modify it afterwards. */
export interface Codec<Value, Input> {
  encode(value: Input): Buffer | Promise<Buffer>;
  decode(reply: PlainReply | undefined): Value | Promise<Value>;
}

/** A codec for text or bytes. Set members support only these, since members are compared by their bytes. */
export interface PlainCodec<Value> extends Codec<Value, Bytes> {
  decode(reply: PlainReply | undefined): Value;
}

export const TEXT: PlainCodec<string> = { encode: ownBytes, decode: textIn };
export const BYTES: PlainCodec<Buffer> = { encode: ownBytes, decode: bytesIn };

export class JsonCodec<Value, Input> implements Codec<Value, Input> {
  readonly #schema: StandardSchema<Input, Value> | undefined;
  readonly #subject: string;

  constructor(key: Buffer, schema: StandardSchema<Input, Value> | undefined) {
    this.#schema = schema;
    this.#subject = `a value of key '${key.toString('utf8')}'`;
  }

  async encode(value: Input): Promise<Buffer> {
    return Buffer.from(await jsonOf(value, this.#schema, this.#subject));
  }

  decode(reply: PlainReply | undefined): Promise<Value> {
    return valueInJson(bytesIn(reply), this.#schema, this.#subject);
  }
}

export async function decodeAll<Value>(
  codec: Codec<Value, never>,
  replies: readonly PlainReply[],
): Promise<Value[]> {
  const values: Value[] = [];
  for (const reply of replies) values.push(await codec.decode(reply));
  return values;
}
