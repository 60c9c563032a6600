/**
 * Converts the times of a backup from cluster time to the wall clock, by which a restore reads them. Cluster time lags behind the
 * wall clock by every sleep of the machines.
 *
 * Invariant: the shift never shrinks, so the moments of an archive stay in order when the wall clock is set back.
 */
import { ByteReader, ByteWriter } from '../../base/encoding/bytes.js';
import { ClockDifference } from '../../store/expiry/times-of-day.js';
import { type RecordBlock, writeCopiedRecord } from '../../store/machine/record-copies.js';
import type { BackupParts } from './types.js';

export class WallTimes {
  readonly #parts: Pick<BackupParts, 'env' | 'time'>;
  readonly #difference = new ClockDifference();
  #shiftMs = 0;

  constructor(parts: Pick<BackupParts, 'env' | 'time'>) {
    this.#parts = parts;
  }

  toWallMs(clusterMs: number): number {
    return clusterMs + this.#measureShiftMs();
  }

  /** Returns the bytes of the block with converted expiry times. `hasTags`: the records are those of a followed copy. */
  convertRecords({ records, bytes }: RecordBlock, hasTags: boolean): Buffer {
    const shiftMs = this.#measureShiftMs();
    if (shiftMs === 0) return bytes;
    const reader = new ByteReader(bytes);
    const writer = new ByteWriter(bytes.length);
    for (let count = 0; count < records; count++) {
      if (hasTags) writer.u8(reader.u8());
      const bucketId = reader.varint();
      const key = reader.bytes();
      const value = reader.bytes();
      const version = reader.varint();
      const clusterMs = reader.varint();
      const expiresAtMs = clusterMs === 0 ? 0 : Math.min(clusterMs + shiftMs, Number.MAX_SAFE_INTEGER);
      writeCopiedRecord(writer, bucketId, key, { value, version, expiresAtMs });
    }
    return writer.take();
  }

  #measureShiftMs(): number {
    const { env, time } = this.#parts;
    const leadMs = this.#difference.of(env.clock.wallMs() - time.at(env.clock.monotonicMs()));
    this.#shiftMs = Math.max(this.#shiftMs, leadMs);
    return this.#shiftMs;
  }
}
