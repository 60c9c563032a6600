/** Fields with values, as hashes and the entries of streams have them. */
import type { PlainReply } from '../../base/encoding/plain-reply.js';
import { type Bytes, copyToBuffer } from '../bucket/bucket.js';
import type { ValueOrigin } from '../json/invalid-values.js';
import { isOpaque } from '../json/values.js';
import type { ValueCodec } from './codecs.js';
import type { CommandArg } from './collection-key.js';
import { decodeListReply, decodePairsReply, decodeTextReply } from './command.js';
import { toCheckedPairs } from './command-arguments.js';
import type { StreamEntry } from './stream-types.js';

type Pairs<Input> = Iterable<readonly [field: Bytes, value: Input]>;
export type FieldsInput<Input> = Readonly<Record<string, Input>> | Pairs<Input>;

/** A promise that lacks its `await` has no fields, and must not pass for an empty object. */
function isObject<Input>(fields: FieldsInput<Input>): fields is Readonly<Record<string, Input>> {
  return typeof fields === 'object' && fields !== null && !(Symbol.iterator in fields) && !isOpaque(fields);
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
  origin?: ValueOrigin,
): Promise<Record<string, Value>> {
  const entries: (readonly [string, Value])[] = [];
  for (const [name, value] of decodePairsReply(reply)) {
    const field = decodeTextReply(name);
    entries.push([field, await codec.decode(value, { ...origin, field })]);
  }
  return Object.fromEntries(entries);
}

/** `reply` is an entry id followed by the list of its fields. */
export async function decodeStreamEntry<Value>(
  reply: PlainReply,
  codec: ValueCodec<Value, never>,
  origin?: ValueOrigin,
): Promise<StreamEntry<Value>> {
  const id = decodeEntryId(reply);
  return { id, fields: await decodeFieldsObject(decodeListReply(reply)[1], codec, { ...origin, id }) };
}

export function decodeEntryId(reply: PlainReply | undefined): string {
  return decodeTextReply(decodeListReply(reply)[0]);
}
