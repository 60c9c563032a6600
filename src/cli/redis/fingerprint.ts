/** Compares keys by digests that do not depend on the encoding of a value, on its chunks, or on the order of unordered elements. */
import { createHash } from 'node:crypto';
import type { DumpedStream } from '../../types/dump/stream-dump.js';
import type { DumpedValue } from '../../types/dump/value-codec.js';
import { listChunks, type RdbKey } from '../rdb/values.js';
import { MAX_EXPIRY_MS } from './key-writer.js';

/** Expiry times shift a little when they are converted between clocks, or computed from PTTL. */
const EXPIRY_TOLERANCE_MS = 2000;
const HYPERLOGLOG = Buffer.from('HYLL');

export type Difference = 'missing' | 'extra' | 'type' | 'value' | 'ttl';

export interface Fingerprint {
  readonly type: string;
  readonly digest: bigint;
  readonly expiresAtMs: number;
  /** The mean expiry of the fields that have one, or 0. */
  readonly fieldExpiryMs: number;
  /** The counters of a stream, which Redis has from 7.0 on. */
  readonly counters: string | undefined;
}

type Element = readonly (Buffer | string | number | bigint)[];

/** Delivery times, delivery counts and `entries-read` are left out, because Redis does not replicate all of their changes. */
function* listStreamMetadata({ lastId, groups }: DumpedStream): Generator<Element> {
  yield ['ids', lastId];
  for (const group of groups) {
    yield ['group', group.name, group.lastId];
    for (const { name, pending } of group.consumers)
      for (const { id } of pending) yield ['pending', group.name, name, id];
  }
}

/** `index` is the number of elements in the chunks before this one. */
function* listElements(chunk: DumpedValue, index: number, nowMs: number): Generator<Element> {
  if (chunk.type === 'string') {
    const { value } = chunk;
    // PFCOUNT caches its result in bytes 8 to 15.
    yield value.subarray(0, 4).equals(HYPERLOGLOG) ? [value.subarray(0, 8), value.subarray(16)] : [value];
  } else if (chunk.type === 'list')
    for (const [at, element] of chunk.elements.entries()) yield [index + at, element];
  else if (chunk.type === 'set') for (const member of chunk.members) yield [member];
  else if (chunk.type === 'zset') for (const { member, score } of chunk.scored) yield [member, score];
  else if (chunk.type === 'hash') {
    for (const { field, value, expiresAtMs } of chunk.fields)
      if (expiresAtMs === 0 || expiresAtMs > nowMs)
        yield [field, value, expiresAtMs === 0 ? 'persistent' : 'expiring'];
  } else {
    if (index === 0) yield* listStreamMetadata(chunk.stream);
    for (const { id, fields } of chunk.stream.entries) yield [id, ...fields];
  }
}

/** Returns undefined for a key that does not exist at `nowMs`. */
export function takeFingerprint(key: RdbKey | undefined, nowMs: number): Fingerprint | undefined {
  if (key === undefined || (key.expiresAtMs !== 0 && key.expiresAtMs <= nowMs)) return undefined;
  let type: string = key.value.type;
  let digest = 0n;
  let count = 0;
  let counters: string | undefined;
  let expiringFields = 0;
  let fieldExpiryMs = 0;
  for (const chunk of listChunks(key.value)) {
    type = chunk.type;
    if (chunk.type === 'stream' && chunk.stream.lacksCounters !== true)
      counters = `${chunk.stream.maxDeletedId} ${chunk.stream.entriesAdded}`;
    for (const { expiresAtMs } of chunk.type === 'hash' ? chunk.fields : [])
      if (expiresAtMs > nowMs) fieldExpiryMs += (expiresAtMs - fieldExpiryMs) / ++expiringFields;
    for (const element of listElements(chunk, count, nowMs)) {
      const hash = createHash('sha1');
      for (const part of element)
        if (Buffer.isBuffer(part)) hash.update(`${part.length}:`).update(part);
        else hash.update(`${part};`);
      digest += hash.digest().readBigUInt64LE();
      count++;
    }
  }
  return type === 'hash' && count === 0
    ? undefined
    : { type, digest, counters, expiresAtMs: Math.min(key.expiresAtMs, MAX_EXPIRY_MS), fieldExpiryMs };
}

export function findDifference(
  source: Fingerprint | undefined,
  copy: Fingerprint | undefined,
): Difference | undefined {
  if (source === undefined) return copy && 'extra';
  if (copy === undefined) return 'missing';
  if (source.type !== copy.type) return 'type';
  if (source.digest !== copy.digest || (source.counters ?? copy.counters) !== copy.counters) return 'value';
  const distanceMs = Math.max(
    Math.abs(source.expiresAtMs - copy.expiresAtMs),
    Math.abs(source.fieldExpiryMs - copy.fieldExpiryMs),
  );
  return distanceMs > EXPIRY_TOLERANCE_MS ? 'ttl' : undefined;
}
