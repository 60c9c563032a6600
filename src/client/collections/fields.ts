/** Fields with values, as hashes and the entries of streams have them. */
import type { PlainReply } from '../../base/encoding/plain-reply.js';
import { type Bytes, copyToBuffer } from '../bucket/bucket.js';
import type { ValueCodec } from './codecs.js';
import type { CommandArg } from './collection-key.js';
import { decodeListReply, decodePairsReply, decodeTextReply } from './command.js';
import { toCheckedPairs } from './command-arguments.js';
import type { StreamEntry } from './stream-types.js';

type Pairs<Input> = Iterable<readonly [field: Bytes, value: Input]>;
export type FieldsInput<Input> = Readonly<Record<string, Input>> | Pairs<Input>;

function isObject<Input>(fields: FieldsInput<Input>): fields is Readonly<Record<string, Input>> {
  return typeof fields === 'object' && fields !== null && !(Symbol.iterator in fields);
}

export function toFieldArgs<Input>(
  fields: FieldsInput<Input>,
  codec: ValueCodec<unknown, Input>,
): CommandArg[] {
  const pairs = isObject(fields) ? Object.entries(fields) : toCheckedPairs(fields);
  // Validate all fields before encoding any value. Otherwise a throw would leave an encoding Promise without a handler.
  const names = pairs.map(([field]) => copyToBuffer(field));
  return pairs.flatMap(([, value], index) => [names[index]!, codec.encode(value)]);
}

/** `reply` is a flat list of alternating fields and values. */
export async function decodeFieldsObject<Value>(
  reply: PlainReply | undefined,
  codec: ValueCodec<Value, never>,
): Promise<Record<string, Value>> {
  const entries: (readonly [string, Value])[] = [];
  for (const [field, value] of decodePairsReply(reply))
    entries.push([decodeTextReply(field), await codec.decode(value)]);
  return Object.fromEntries(entries);
}

/** `reply` is an entry id followed by the list of its fields. */
export async function decodeStreamEntry<Value>(
  reply: PlainReply,
  codec: ValueCodec<Value, never>,
): Promise<StreamEntry<Value>> {
  const [id, fields] = decodeListReply(reply);
  return { id: decodeTextReply(id), fields: await decodeFieldsObject(fields, codec) };
}
