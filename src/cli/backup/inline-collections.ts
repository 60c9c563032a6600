/**
 * An inline collection is restored from a dump. The cluster then chooses the form, so a cluster at level 1 accepts it too, and one at
 * level 2 keeps the order of the fields.
 */
import { ELEMENTS } from '../../types/collections/element-count.js';
import { InlineRecords } from '../../types/collections/inline-records.js';
import type { InlineMetadata } from '../../types/collections/stored-value.js';
import { encodeDump } from '../../types/dump/dump.js';
import type { DumpedValue } from '../../types/dump/value-codec.js';
import { decodeMember } from '../../types/members.js';

function toDumpedValue({ type, records }: InlineMetadata): DumpedValue {
  const elements = new InlineRecords(type, records).list().filter(({ section }) => section === ELEMENTS);
  switch (type) {
    case 'hash':
      return {
        type,
        fields: elements.map(({ name, value }) => ({ field: decodeMember(name), value, expiresAtMs: 0 })),
      };
    case 'list':
      return { type, elements: elements.map(({ value }) => value) };
    case 'set':
      return { type, members: elements.map(({ name }) => decodeMember(name)) };
    case 'zset':
      return {
        type,
        scored: elements.map(({ name, value }) => ({
          member: decodeMember(name),
          score: value.readDoubleBE(),
        })),
      };
  }
}

export function dumpInline(metadata: InlineMetadata): Buffer {
  return encodeDump(toDumpedValue(metadata));
}
