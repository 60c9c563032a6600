/** What OBJECT ENCODING and MEMORY USAGE report for a collection. Both read only a few elements. */
import { SPREAD } from '../../base/key-mapping.js';
import { toKeyRange } from '../../base/key-range.js';
import { parseInteger } from '../../keyspace/arguments.js';
import { NAME_AT, sectionPrefix } from '../../keyspace/element-keys.js';
import type { KeySpace } from '../../keyspace/key-space.js';
import { decodeMember } from '../members.js';
import { ELEMENTS } from './element-count.js';
import type { EncodingLimits } from './encoding-limits.js';
import { InlineRecords } from './inline-records.js';
import type { AnyMetadata } from './stored-value.js';

/** The number of elements that are sampled to estimate the size. */
const SAMPLES = 5;

interface Element {
  readonly name: Buffer;
  readonly value: Buffer;
}

/** The first records of section 1, which has the elements of every type. */
function firstElements(keyspace: KeySpace, key: Buffer, metadata: AnyMetadata, limit: number): Element[] {
  if (metadata.id === undefined)
    return new InlineRecords(metadata.type, metadata.records)
      .list()
      .filter(({ section }) => section === ELEMENTS)
      .slice(0, limit);
  const elements = keyspace.openElements?.();
  const slot = (keyspace.keyMapping ?? SPREAD).computeSlot(key);
  const { from, to } = toKeyRange({ prefix: sectionPrefix(slot, metadata.id, ELEMENTS) });
  const keys: Buffer[] = [];
  elements?.walkKeys(slot, from, to, false, (name) => keys.push(name) < limit);
  return keys.flatMap((name) => {
    const value = elements?.read(name)?.value;
    return value === undefined ? [] : { name: name.subarray(NAME_AT), value };
  });
}

/** The encoding that Redis 7.0 would choose. */
export function getCollectionEncoding(
  keyspace: KeySpace,
  key: Buffer,
  metadata: AnyMetadata,
  limits: EncodingLimits,
): string {
  const { type, count } = metadata;
  if (type === 'list') return 'quicklist';
  if (type === 'stream') return 'stream';
  const elements = (): Element[] => firstElements(keyspace, key, metadata, count);
  if (type === 'set') {
    const areIntegers =
      count <= limits.setIntegers &&
      elements().every(({ name }) => parseInteger(decodeMember(name)) !== undefined);
    return areIntegers ? 'intset' : 'hashtable';
  }
  if (type === 'zset') {
    const isCompact =
      count <= limits.sortedSetMembers &&
      elements().every(({ name }) => decodeMember(name).length <= limits.sortedSetBytes);
    return isCompact ? 'listpack' : 'skiplist';
  }
  const isCompact =
    count <= limits.hashFields &&
    elements().every(
      ({ name, value }) => Math.max(decodeMember(name).length, value.length) <= limits.hashBytes,
    );
  return isCompact ? 'listpack' : 'hashtable';
}

/** Estimates the total size of the elements, in bytes. */
export function estimateCollectionBytes(keyspace: KeySpace, key: Buffer, metadata: AnyMetadata): number {
  if (metadata.id === undefined) return metadata.records.length;
  const samples = firstElements(keyspace, key, metadata, SAMPLES);
  const sampleBytes = samples.reduce((sum, { name, value }) => sum + NAME_AT + name.length + value.length, 0);
  return samples.length === 0 ? 0 : Math.ceil((sampleBytes / samples.length) * metadata.count);
}
