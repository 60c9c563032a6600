/**
 * Converts the times of a backup from cluster time to the wall clock, by which a restore reads them. Cluster time lags behind the
 * wall clock by every sleep of the machines.
 *
 * The expiry times in a file of an archive fit its moments only while the shift stays the same. So such a file ends when the
 * wall clock is stepped, and the archive begins a new one.
 *
 * Invariant: the shift of an archive's file never shrinks, so its moments stay in order.
 */
import { ByteReader, ByteWriter } from '../../base/encoding/bytes.js';
import { QuoinError } from '../../base/errors.js';
import {
  isRestoreKey,
  mayHaveRestoreKey,
  parseMarkedBackupId,
  RESTORE_MARK_KEY,
} from '../../base/restore-mark.js';
import { ClockDifference } from '../../store/expiry/times-of-day.js';
import { FOLLOWED, type RecordBlock, writeCopiedRecord } from '../../store/machine/record-copies.js';
import type { BackupParts } from './types.js';
import type { UnfinishedRestores } from './unfinished-restores.js';

/** A smaller step of the wall clock is not worth a full copy. */
const MAX_STEP_MS = 1000;

export class WallTimes {
  readonly #parts: Pick<BackupParts, 'env' | 'time'>;
  readonly #difference = new ClockDifference();
  readonly #follows: boolean;
  #shiftMs: number | undefined;

  /** `follows` is true for a file of an archive. */
  constructor(parts: Pick<BackupParts, 'env' | 'time'>, follows = false) {
    this.#parts = parts;
    this.#follows = follows;
  }

  toWallMs(clusterMs: number): number {
    return clusterMs + this.#measureShiftMs();
  }

  /** Returns the block as a backup has it: with converted expiry times, and without the keys of an unfinished restore. */
  convertRecords(block: RecordBlock, restores?: UnfinishedRestores): RecordBlock {
    const shiftMs = this.#measureShiftMs();
    if (shiftMs === 0 && !mayHaveRestoreKey(block.bytes)) return block;
    const reader = new ByteReader(block.bytes);
    const writer = new ByteWriter(block.bytes.length);
    let records = 0;
    for (let count = 0; count < block.records; count++) {
      const tag = this.#follows ? reader.u8() : undefined;
      const bucketId = reader.varint();
      const key = reader.bytes();
      const value = reader.bytes();
      const version = reader.varint();
      const clusterMs = reader.varint();
      if (isRestoreKey(key)) {
        const moment = tag === FOLLOWED.base ? 0 : block.moment;
        const backupId = tag === FOLLOWED.removed ? undefined : parseMarkedBackupId(value);
        if (key.toString() === RESTORE_MARK_KEY) restores?.note({ bucketId, moment, backupId });
        continue;
      }
      if (tag !== undefined) writer.u8(tag);
      const expiresAtMs = clusterMs === 0 ? 0 : Math.min(clusterMs + shiftMs, Number.MAX_SAFE_INTEGER);
      writeCopiedRecord(writer, bucketId, key, { value, version, expiresAtMs });
      records++;
    }
    return { moment: block.moment, records, bytes: writer.take() };
  }

  #measureShiftMs(): number {
    const { env, time } = this.#parts;
    const leadMs = Math.max(0, this.#difference.of(env.clock.wallMs() - time.at(env.clock.monotonicMs())));
    if (!this.#follows) return leadMs;
    const formerMs = this.#shiftMs ?? leadMs;
    if (Math.abs(leadMs - formerMs) > MAX_STEP_MS)
      throw new QuoinError(
        'BACKUP_FAILED',
        `the node's wall clock has jumped by ${Math.round(leadMs - formerMs)} ms`,
      );
    this.#shiftMs = Math.max(formerMs, leadMs);
    return this.#shiftMs;
  }
}
