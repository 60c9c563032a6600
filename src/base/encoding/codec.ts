/**
 * Table-driven message codecs. A codec lists the fields of a message once; encoding, decoding and bounds checks are derived from
 * that list.
 *
 *   const span: Codec<TermSpan> = record({ first: varint, last: varint, term: varint });
 *
 * The bytes have the fields in the order of the table, with nothing between them. The compiler compares a table with the type of
 * its message: a field that is missing, unknown or of another type is an error. A codec can also be written by hand, and used as a
 * field of a table. Messages that every request needs (Raft, Mencius, quorums, forwarded requests, replies) are written by hand as
 * a whole, because a table takes two to five times as long: about 100 ns more for a small message.
 *
 * Invariants:
 * - malformed input throws `DecodeError` and nothing else;
 * - a count is compared with the bytes that are left before its items are read, so a forged one costs no memory;
 * - the numbers of variants are append-only.
 */

import { invariant } from '../errors.js';
import { FIRST_LEVEL } from '../levels.js';
import { ByteReader, ByteWriter, DecodeError } from './bytes.js';

export interface Codec<Value> {
  /** The minimum encoded size of a value. */
  readonly minBytes: number;
  /** Whether the value extends to the end of the input (`rest`, `restOf`, `fromLevel`), so that nothing may follow it. */
  readonly isOpenEnded?: boolean;
  readonly write: (writer: ByteWriter, value: Value) => void;
  readonly read: (reader: ByteReader) => Value;
}

type CodecTraits = Pick<Codec<never>, 'minBytes' | 'isOpenEnded'>;

/** The codecs that `fromLevel` and `always` have made. */
const FIELD_LEVELS = new WeakMap<CodecTraits, number>();
const CONSTANT_FIELDS = new WeakSet<CodecTraits>();

/** A codec for each field, in wire order. */
export type FieldCodecs<Message> = { readonly [Name in keyof Message]-?: Codec<Message[Name]> };

/** `level` is the current cluster level. It matters for tables that have `fromLevel` fields. */
export function encode<Value>(codec: Codec<Value>, value: NoInfer<Value>, level = FIRST_LEVEL): Buffer {
  const writer = new ByteWriter(256);
  writer.level = level;
  codec.write(writer, value);
  return writer.take();
}

/** Throws if bytes are left over. Buffers in the value are views of `bytes`. */
export function decode<Value>(codec: Codec<Value>, bytes: Buffer): Value {
  const reader = new ByteReader(bytes);
  const value = codec.read(reader);
  reader.end();
  return value;
}

export const u8: Codec<number> = {
  minBytes: 1,
  write: (writer, value) => writer.u8(value),
  read: (reader) => reader.u8(),
};

export const u16: Codec<number> = {
  minBytes: 2,
  write: (writer, value) => writer.u16(value),
  read: (reader) => reader.u16(),
};

export const u32: Codec<number> = {
  minBytes: 4,
  write: (writer, value) => writer.u32(value),
  read: (reader) => reader.u32(),
};

export const f64: Codec<number> = {
  minBytes: 8,
  write: (writer, value) => writer.f64(value),
  read: (reader) => reader.f64(),
};

/** A whole number from 0 to 2^53 - 1, in one to eight bytes. */
export const varint: Codec<number> = {
  minBytes: 1,
  write: (writer, value) => writer.varint(value),
  read: (reader) => reader.varint(),
};

/** A length-prefixed UTF-8 string. */
export const text: Codec<string> = {
  minBytes: 1,
  write: (writer, value) => writer.string(value),
  read: (reader) => reader.string(),
};

/** Length-prefixed bytes. Reading returns a view of the input. */
export const buffer: Codec<Buffer> = {
  minBytes: 1,
  write: (writer, value) => writer.bytes(value),
  read: (reader) => reader.bytes(),
};

/** All bytes that are left, without a length; a view of the input when read. */
export const rest: Codec<Buffer> = {
  minBytes: 0,
  isOpenEnded: true,
  write: (writer, value) => writer.raw(value),
  read: (reader) => reader.raw(reader.remainingBytes),
};

/** One byte: 1 or 0. */
export const flag: Codec<boolean> = {
  minBytes: 1,
  write: (writer, value) => writer.u8(value ? 1 : 0),
  read(reader) {
    const value = reader.u8();
    if (value > 1) throw new DecodeError(`a flag is ${value}`);
    return value === 1;
  },
};

/** A field that has the same value in every message of its kind, and takes no bytes. */
export function always<Value>(value: Value): Codec<Value> {
  const field: Codec<Value> = { minBytes: 0, write: () => undefined, read: () => value };
  CONSTANT_FIELDS.add(field);
  return field;
}

/** Wraps a codec so that reading throws a `DecodeError` with the message `errorMessage` for an invalid value. */
export function checked<Value>(
  codec: Codec<Value>,
  isValid: (value: Value) => boolean,
  errorMessage: string,
): Codec<Value> {
  return {
    ...codec,
    read(reader) {
      const value = codec.read(reader);
      if (!isValid(value)) throw new DecodeError(errorMessage);
      return value;
    },
  };
}

/** Returns a codec that converts values to and from another type for encoding. */
export function mapped<Value, Sent>(
  codec: Codec<Sent>,
  toSent: (value: Value) => Sent,
  fromSent: (sent: Sent) => Value,
): Codec<Value> {
  return {
    ...codec,
    write: (writer, value) => codec.write(writer, toSent(value)),
    read: (reader) => fromSent(codec.read(reader)),
  };
}

/** Encodes a name as one byte: its index in `names`, which must be append-only. */
export function oneOf<Name extends string>(names: readonly Name[]): Codec<Name> {
  return mapped(
    u8,
    (name: Name) => names.indexOf(name),
    (number) => {
      const name = names[number];
      if (name === undefined) throw new DecodeError(`number ${number} has no name`);
      return name;
    },
  );
}

/** A flag, then the value where there is one. */
export function optional<Value>(codec: Codec<Value>): Codec<Value | undefined> {
  return {
    ...codec,
    minBytes: 1,
    write(writer, value) {
      flag.write(writer, value !== undefined);
      if (value !== undefined) codec.write(writer, value);
    },
    read: (reader) => (flag.read(reader) ? codec.read(reader) : undefined),
  };
}

/**
 * A field that was added in a later level. It is omitted below that level, and decodes as undefined when no bytes remain. It must
 * therefore be at the end of its message, and only the last such field may be undefined when written. Defining a table or list
 * with such a field anywhere else throws.
 */
export function fromLevel<Value>(level: number, codec: Codec<Value>): Codec<Value | undefined> {
  const field: Codec<Value | undefined> = {
    minBytes: 0,
    isOpenEnded: true,
    write(writer, value) {
      if (writer.level >= level && value !== undefined) codec.write(writer, value);
    },
    read: (reader) => (reader.remainingBytes === 0 ? undefined : codec.read(reader)),
  };
  FIELD_LEVELS.set(field, level);
  return field;
}

/**
 * Checks codecs whose bytes follow each other, and returns whether the last one is open-ended. At every level the fields that
 * are left out must be the last ones, or a reader would take the bytes of another field for them.
 */
function checkSequence(codecs: readonly CodecTraits[]): boolean {
  let previous: CodecTraits | undefined;
  for (const codec of codecs) {
    // Constant fields, such as the tag of a variant, take no bytes.
    if (CONSTANT_FIELDS.has(codec)) continue;
    if (previous?.isOpenEnded === true) {
      const isInOrder =
        (FIELD_LEVELS.get(previous) ?? Number.POSITIVE_INFINITY) <= (FIELD_LEVELS.get(codec) ?? 0);
      invariant(
        isInOrder,
        'an open-ended field is the last one, or a fromLevel field before those of later levels',
      );
    }
    previous = codec;
  }
  return previous?.isOpenEnded === true;
}

function checkListItem({ minBytes, isOpenEnded }: CodecTraits): void {
  invariant(minBytes > 0, 'the items of a list take no bytes');
  invariant(isOpenEnded !== true, 'the items of a list are not open-ended');
}

/** A count, then the items. */
export function listOf<Item>(item: Codec<Item>): Codec<readonly Item[]> {
  const { minBytes } = item;
  checkListItem(item);
  return {
    minBytes: 1,
    write(writer, items) {
      writer.varint(items.length);
      for (const each of items) item.write(writer, each);
    },
    read(reader) {
      const count = reader.varint();
      if (count * minBytes > reader.remainingBytes)
        throw new DecodeError(`${count} items do not fit into ${reader.remainingBytes} bytes`);
      const items: Item[] = [];
      for (let i = 0; i < count; i++) items.push(item.read(reader));
      return items;
    },
  };
}

/** Items without a count, up to the end of the bytes. */
export function restOf<Item>(item: Codec<Item>): Codec<readonly Item[]> {
  checkListItem(item);
  return {
    minBytes: 0,
    isOpenEnded: true,
    write(writer, items) {
      for (const each of items) item.write(writer, each);
    },
    read(reader) {
      const items: Item[] = [];
      while (reader.remainingBytes > 0) items.push(item.read(reader));
      return items;
    },
  };
}

export function pair<First, Second>(
  first: Codec<First>,
  second: Codec<Second>,
): Codec<readonly [First, Second]> {
  return {
    minBytes: first.minBytes + second.minBytes,
    isOpenEnded: checkSequence([first, second]),
    write(writer, [one, other]) {
      first.write(writer, one);
      second.write(writer, other);
    },
    read: (reader) => [first.read(reader), second.read(reader)],
  };
}

export function record<Message extends object>(fields: NoInfer<FieldCodecs<Message>>): Codec<Message> {
  const names = Object.keys(fields) as (keyof Message)[];
  const codecs = names.map((name) => fields[name]);
  return {
    minBytes: codecs.reduce((sum, { minBytes }) => sum + minBytes, 0),
    isOpenEnded: checkSequence(codecs),
    write(writer, message) {
      for (let i = 0; i < names.length; i++) codecs[i]!.write(writer, message[names[i]!]);
    },
    read(reader) {
      const message: Partial<Message> = {};
      for (let i = 0; i < names.length; i++) message[names[i]!] = codecs[i]!.read(reader);
      return message as Message;
    },
  };
}

type FieldsOfKind<Message, Tag extends keyof Message, Kind> = Message extends unknown
  ? Kind extends Message[Tag]
    ? FieldCodecs<Omit<Message, Tag>>
    : never
  : never;

/** Maps each value of the tag to its number on the wire and the codecs of the other fields. */
export type Variants<Message, Tag extends keyof Message> = {
  readonly [Kind in Message[Tag] & string]: readonly [number, FieldsOfKind<Message, Tag, Kind>];
};

/** One byte with the number of the variant, then its fields. `tag` names the field that tells variants apart. */
export function variants<Message extends object, Tag extends keyof Message>(
  tag: Tag,
  kinds: NoInfer<Variants<Message, Tag>>,
): Codec<Message> {
  const byKind = new Map<unknown, readonly [number, Codec<Message>]>();
  const byNumber: Codec<Message>[] = [];
  let minBytes = Number.POSITIVE_INFINITY;
  for (const [kind, [number, fields]] of Object.entries<readonly [number, Partial<FieldCodecs<Message>>]>(
    kinds,
  )) {
    invariant(byNumber[number] === undefined, `number ${number} stands for two variants`);
    const codec = record<Message>({ ...(fields as FieldCodecs<Message>), [tag]: always(kind) });
    byKind.set(kind, [number, codec]);
    byNumber[number] = codec;
    minBytes = Math.min(minBytes, 1 + codec.minBytes);
  }
  return {
    minBytes,
    isOpenEnded: byNumber.some(({ isOpenEnded }) => isOpenEnded === true),
    write(writer, message) {
      const [number, codec] = byKind.get(message[tag])!;
      writer.u8(number);
      codec.write(writer, message);
    },
    read(reader) {
      const number = reader.u8();
      const codec = byNumber[number];
      if (codec === undefined) throw new DecodeError(`there is no message of kind ${number}`);
      return codec.read(reader);
    },
  };
}
