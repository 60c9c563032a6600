/**
 * The effects of a command: the final state of each record that it has changed. The leader gets them from a trial, and the log
 * carries them in place of a script (`commands/internal/scripts/quoin-effects.ts`).
 *
 *   effects = removal count varint | removal * | bucket *
 *   removal = position varint | version varint                      (`removed-versions.ts`)
 *   bucket  = bucketId varint | count varint | effect * count
 *   effect  = flags u8 | key bytes | [value bytes | expiresAtMs varint] | [commandId varint]
 *
 * Bit 0 of the flags says that a value follows; without it the record is removed. The other bits are 0, or one more than the type
 * of the event that watchers get. Written records get the version of the command. Elements come before the keys that own them, so
 * a large string is complete when its watchers are notified.
 */
import { ByteReader, ByteWriter, DecodeError } from '../../../base/encoding/bytes.js';
import type { EngineRecord } from '../../../engine/record.js';
import { CHANGE_TYPES, type KeyChangeRecord } from '../../../keyspace/change.js';
import type { Removal } from '../../slots/removed-versions.js';

const HAS_VALUE = 1;
/** The flags and integers of one effect take at most this much. */
const MAX_OVERHEAD_BYTES = 24;

export interface Effect {
  readonly key: Buffer;
  /** Undefined when the record is removed. */
  readonly record: Pick<EngineRecord, 'value' | 'expiresAtMs'> | undefined;
  /** The event for watchers. Elements have none. */
  readonly change: Pick<KeyChangeRecord, 'type' | 'commandId'> | undefined;
}

export interface BucketEffects {
  readonly bucketId: number;
  readonly effects: readonly Effect[];
}

export interface EffectSink {
  noteRemoval(removal: Removal): void;
  /**
   * Returns undefined if the bucket has since been dropped, which can happen when the entry is applied late for a slot that was
   * missing.
   */
  openBucket(bucketId: number): { applyEffect(effect: Effect): void } | undefined;
}

export function encodeEffects(removals: readonly Removal[], buckets: readonly BucketEffects[]): Buffer {
  let sizeBytes = MAX_OVERHEAD_BYTES * (1 + removals.length + buckets.length);
  for (const { effects } of buckets)
    for (const { key, record } of effects)
      sizeBytes += MAX_OVERHEAD_BYTES + key.length + (record?.value.length ?? 0);
  const writer = new ByteWriter(sizeBytes);
  writer.varint(removals.length);
  for (const { position, version } of removals) {
    writer.varint(position);
    writer.varint(version);
  }
  for (const { bucketId, effects } of buckets) {
    writer.varint(bucketId);
    writer.varint(effects.length);
    for (const effect of effects) writeEffect(writer, effect);
  }
  return writer.take();
}

function writeEffect(writer: ByteWriter, { key, record, change }: Effect): void {
  const event = change === undefined ? 0 : 1 + CHANGE_TYPES.indexOf(change.type);
  writer.u8((event << 1) | (record === undefined ? 0 : HAS_VALUE));
  writer.bytes(key);
  if (record !== undefined) {
    writer.bytes(record.value);
    writer.varint(record.expiresAtMs);
  }
  if (change !== undefined) writer.varint(change.commandId);
}

function readEffect(reader: ByteReader): Effect {
  const flags = reader.u8();
  const key = reader.bytes();
  const record =
    (flags & HAS_VALUE) === 0 ? undefined : { value: reader.bytes(), expiresAtMs: reader.varint() };
  if (flags >> 1 === 0) return { key, record, change: undefined };
  const type = CHANGE_TYPES[(flags >> 1) - 1];
  if (type === undefined) throw new DecodeError(`an effect has the flags ${flags}`);
  return { key, record, change: { type, commandId: reader.varint() } };
}

/** Throws `DecodeError` for malformed bytes, which stops the replica. */
export function applyEffects(bytes: Buffer, sink: EffectSink): void {
  const reader = new ByteReader(bytes);
  for (let left = reader.varint(); left > 0; left--)
    sink.noteRemoval({ position: reader.varint(), version: reader.varint() });
  while (reader.remainingBytes > 0) {
    const bucket = sink.openBucket(reader.varint());
    for (let left = reader.varint(); left > 0; left--) {
      const effect = readEffect(reader);
      bucket?.applyEffect(effect);
    }
  }
}
