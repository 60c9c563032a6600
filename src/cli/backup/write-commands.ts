/**
 * The commands with which a restore writes. With a run, the nodes check each of them (`commands/internal/restore`). Without one, as
 * below level 6 or in an eventual bucket, they are unconditional.
 */
import { NEVER_EXPIRES_AT_MS } from '../../base/restore-mark.js';
import { hash32 } from '../../base/slots.js';
import type { CommandArgv } from '../../client/transport/resp-client.js';
import { type CollectionId, toPlacedRemovalMarker } from '../../keyspace/element-keys.js';
import type { SpooledRecord } from './sorted-spool.js';

const NOTHING = Buffer.alloc(0);

/** One run of `quoin restore` in one bucket. */
export interface BucketRun {
  readonly id: number;
  /** Whether keys that differ from the backup are replaced. */
  readonly overwrites: boolean;
}

export interface WrittenBucket {
  readonly ttlMs: number;
  readonly isLinearizable: boolean;
  /** Absent if the nodes cannot check the writes. */
  readonly run?: BucketRun | undefined;
}

type Word = Buffer | string;
type Run = BucketRun | undefined;
type KeyValue = Pick<SpooledRecord, 'key' | 'value' | 'expiresAtMs'>;

function toMode({ overwrites }: BucketRun): string {
  return overwrites ? 'OVERWRITE' : 'KEEP';
}

function toRunWrite(run: BucketRun, key: Word, expiresAtMs: number, ...operation: Word[]): CommandArgv {
  return ['QUOIN.RESTOREWRITE', key, String(run.id), toMode(run), String(expiresAtMs), ...operation];
}

export function toSetCommands(
  { ttlMs, isLinearizable, run }: WrittenBucket,
  record: KeyValue,
): CommandArgv[] {
  const { key, value, expiresAtMs } = record;
  if (run !== undefined)
    return [['QUOIN.RESTORESET', key, value, String(run.id), toMode(run), String(expiresAtMs)]];
  if (expiresAtMs !== 0) return [['SET', key, value, 'PXAT', String(expiresAtMs)]];
  if (ttlMs === 0) return [['SET', key, value]];
  // Eventual buckets with a time to live have no command for a key that never expires.
  if (!isLinearizable) return [['SET', key, value, 'PXAT', String(NEVER_EXPIRES_AT_MS)]];
  return [
    ['SET', key, value],
    ['PERSIST', key],
  ];
}

/** Writes the mark or the fence. `outlastsTtl` is for a bucket that may have a time to live. */
export function toMarkCommand(run: Run, key: string, value: string, outlastsTtl: boolean): CommandArgv {
  if (run !== undefined) return ['QUOIN.RESTORESET', key, value, String(run.id), 'OVERWRITE', '0'];
  return ['SET', key, value, ...(outlastsTtl ? ['PXAT', String(NEVER_EXPIRES_AT_MS)] : [])];
}

/** Removes the mark, the fence or both in one step. A run always removes the fence too. */
export function toUnmarkCommand(run: Run, keys: readonly [string, ...string[]]): CommandArgv {
  return run === undefined ? ['DEL', ...keys] : toRunWrite(run, keys[0], 0, 'END');
}

export function toFlushCommand(run: Run): CommandArgv {
  return run === undefined ? ['FLUSHDB'] : ['FLUSHDB', 'RUN', String(run.id)];
}

/** The record's value is the dump. */
export function toDumpCommand(run: Run, { key, value, expiresAtMs }: KeyValue): CommandArgv {
  if (run !== undefined) return toRunWrite(run, key, expiresAtMs, 'DUMP', value);
  return ['RESTORE', key, String(expiresAtMs), value, 'REPLACE', 'ABSTTL'];
}

export function toElementCommand(run: Run, key: Buffer, name: Buffer, value: Buffer): CommandArgv {
  if (run !== undefined) return toRunWrite(run, key, 0, 'ELEMENT', name, value);
  return ['QUOIN.PLACE', key, name, value, '0'];
}

/** The record's value is the metadata. `sentCount` is the number of its commands from `toElementCommand`. */
export function toCollectionCommand(
  run: Run,
  { key, value, expiresAtMs }: KeyValue,
  sentCount: number,
): CommandArgv {
  if (run !== undefined) return toRunWrite(run, key, expiresAtMs, 'COLLECTION', value, String(sentCount));
  return ['QUOIN.PLACE', key, NOTHING, value, String(expiresAtMs)];
}

const HASH_BYTES = 4;

/** Returns what `toFieldTtlCommand` must know of a field: its name, and a hash that shows whether it has been written since. */
export function encodeField(name: Buffer, value: Buffer): Buffer {
  const encoded = Buffer.concat([Buffer.alloc(HASH_BYTES), name]);
  encoded.writeUInt32BE(hash32(value) >>> 0);
  return encoded;
}

/** The record's value comes from `encodeField`. */
export function toFieldTtlCommand(run: Run, { key, value, expiresAtMs }: KeyValue): CommandArgv {
  const name = value.subarray(HASH_BYTES);
  if (run !== undefined)
    return toRunWrite(run, key, expiresAtMs, 'FIELD', name, String(value.readUInt32BE()));
  return ['HPEXPIREAT', key, String(expiresAtMs), 'FIELDS', '1', name];
}

/** Makes the cluster remove the elements of an unfinished collection, by a removal marker that has already expired. */
export function toDiscardCommand(run: Run, key: Buffer, id: CollectionId): CommandArgv {
  if (run !== undefined) return toRunWrite(run, key, 0, 'DISCARD', id);
  return ['QUOIN.PLACE', key, toPlacedRemovalMarker(id), '', '1'];
}

/** Returns whether the command comes from `toSetCommands` or `toDumpCommand`, so that no other one depends on it. */
export function writesWholeKey([name, , , , , operation]: CommandArgv): boolean {
  return ['SET', 'RESTORE', 'QUOIN.RESTORESET'].includes(String(name)) || operation === 'DUMP';
}
