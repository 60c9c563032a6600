/** Fields with values, as hashes and the entries of streams have them. */
import type { PlainReply } from '../../base/plain-reply.js';
import { type Bytes, ownBytes } from '../bucket/bucket.js';
import type { Codec } from './codecs.js';
import type { Word } from './collection-key.js';
import { itemsIn, pairsIn, textIn } from './command.js';
import { pairsOf } from './command-arguments.js';
import type { StreamEntry } from './stream-types.js';

type Pairs<Input> = Iterable<readonly [field: Bytes, value: Input]>;
export type Fields<Input> = Readonly<Record<string, Input>> | Pairs<Input>;

function isObject<Input>(fields: Fields<Input>): fields is Readonly<Record<string, Input>> {
  return typeof fields === 'object' && fields !== null && !(Symbol.iterator in fields);
}

export function fieldWords<Input>(fields: Fields<Input>, codec: Codec<unknown, Input>): Word[] {
  const pairs = isObject(fields) ? Object.entries(fields) : pairsOf(fields);
  // Validate all fields before encoding any value. Otherwise a throw would leave an encoding Promise without a handler.
  const names = pairs.map(([field]) => ownBytes(field));
  return pairs.flatMap(([, value], index) => [names[index]!, codec.encode(value)]);
}

/** `reply` is a flat list of alternating fields and values. */
export async function objectIn<Value>(
  reply: PlainReply | undefined,
  codec: Codec<Value, never>,
): Promise<Record<string, Value>> {
  const entries: (readonly [string, Value])[] = [];
  for (const [field, value] of pairsIn(reply)) entries.push([textIn(field), await codec.decode(value)]);
  return Object.fromEntries(entries);
}

/** `reply` is an entry id followed by the list of its fields. */
export async function entryIn<Value>(
  reply: PlainReply,
  codec: Codec<Value, never>,
): Promise<StreamEntry<Value>> {
  const [id, fields] = itemsIn(reply);
  return { id: textIn(id), fields: await objectIn(fields, codec) };
}
