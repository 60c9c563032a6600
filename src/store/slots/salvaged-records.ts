/**
 * The salvaged records  of a slot: what a replica can still read of it when no replica has the whole slot. The leader
 * fills the gaps in its own salvaged records with those of all others (`replication/log/transfer/slot-salvager.ts`).
 *
 * Salvaged records are sent in parts, because a slot can be of any size. Each part covers a range of key hashes in one bucket:
 *
 *   part = flags u8 | age: from varint, to varint | bucketId varint | fromKeyHash varint | records (`slot-records.ts`) | toKeyHash
 *   varint
 *
 * Damaged records and ranges are sent as lost ones (`DamageTracker.describe`).
 */
import type { ByteReader } from '../../base/encoding/bytes.js';
import type { PartsWriter } from '../../base/encoding/parts-writer.js';
import { slotToFirstKeyHash } from '../../base/slots.js';
import { type DamagedPart, DamageTracker, LOST_VERSION } from '../../engine/repair/damage.js';
import { scanPart } from '../../engine/scan-part.js';
import type { Engine } from '../../engine/types.js';
import type { MovedRecord } from '../../keyspace/types.js';
import type { BucketKeySpace } from '../buckets/bucket-key-space.js';
import type { OpenBuckets } from '../buckets/open-buckets.js';
import { readSlotRecords, type SlotRecordVisitor, writeSlotRecords } from './slot-records.js';
import type { RecordsAge } from './slot-states.js';
import { SlotSurvey } from './slot-survey.js';

const FLAG = { first: 1, last: 2, hasAge: 4 } as const;

/** The number of bytes that the search for damage reads before it yields. */
export const SURVEYED_BYTES = 1024 * 1024;

export interface SalvagePart {
  readonly isFirst: boolean;
  readonly isLast: boolean;
  /** Undefined if the replica has no usable records. */
  readonly age: RecordsAge | undefined;
  readonly bucketId: number;
  readonly fromKeyHash: number;
  readonly toKeyHash: number;
  readonly records: readonly MovedRecord[];
}

/** The replica whose salvaged records are read. */
export interface SalvageSource {
  readonly buckets: OpenBuckets;
  getAge(slot: number): RecordsAge | undefined;
}

/** Reads the salvaged records of a slot for another replica. */
export class SalvageReader {
  readonly #slot: number;
  readonly #source: SalvageSource;
  /** The buckets that have not been read to the end. */
  readonly #left: number[];
  readonly #survey: SlotSurvey;
  #nextKeyHash: number;
  #isFirst = true;

  constructor(slot: number, source: SalvageSource) {
    this.#slot = slot;
    this.#source = source;
    this.#left = source.getAge(slot) === undefined ? [] : [...source.buckets.ids()];
    this.#survey = new SlotSurvey(slot, source.buckets, this.#left);
    this.#nextKeyHash = slotToFirstKeyHash(slot);
  }

  /** The caller should let other work run before the next part. */
  get needsPause(): boolean {
    return !this.#survey.isComplete;
  }

  get isDone(): boolean {
    return !this.#isFirst && this.#left.length === 0;
  }

  /**
   * Writes the next part: at least one record, and more until the writer holds `limitBytes`. A part has no records while the
   * search for damage is still running.
   */
  write(writer: PartsWriter, limitBytes: number): void {
    const flagsAt = writer.lengthBytes;
    writer.u8(0);
    const age = this.#source.getAge(this.#slot);
    writer.varint(age?.from ?? 0);
    writer.varint(age?.to ?? 0);
    this.#survey.advance(SURVEYED_BYTES);
    writer.varint(this.#left[0] ?? 0);
    writer.varint(this.#nextKeyHash);
    writeSlotRecords(writer, (visit) => {
      if (!this.needsPause) this.#readNext(visit, () => writer.totalBytes >= limitBytes);
    });
    writer.varint(this.#nextKeyHash);
    const flags = (this.#isFirst ? FLAG.first : 0) + (age === undefined ? 0 : FLAG.hasAge);
    this.#isFirst = false;
    if (this.#nextKeyHash === slotToFirstKeyHash(this.#slot + 1)) {
      this.#left.shift();
      this.#nextKeyHash = slotToFirstKeyHash(this.#slot);
    }
    writer.patchU8(flagsAt, flags + (this.isDone ? FLAG.last : 0));
  }

  #readNext(visit: SlotRecordVisitor, isFull: () => boolean): void {
    const bucketId = this.#left[0] ?? 0;
    const keyspace = this.#source.buckets.get(bucketId)?.keyspace;
    const [fromKeyHash, end] = [this.#nextKeyHash, slotToFirstKeyHash(this.#slot + 1)];
    this.#nextKeyHash = end;
    // The bucket has been dropped since.
    if (keyspace === undefined) return;
    const { engine } = keyspace;
    this.#nextKeyHash = scanPart(engine, fromKeyHash, end, isFull, (key, { value, version, expiresAtMs }) => {
      if (!engine.damage.distrusts(keyspace.keyMapping.computeKeyHash(key), key))
        visit(bucketId, key, value, version, expiresAtMs);
    });
    for (const { key, value } of engine.damage.describe(fromKeyHash, this.#nextKeyHash))
      visit(bucketId, key, value, LOST_VERSION, 0);
  }
}

export function readSalvagePart(reader: ByteReader): SalvagePart {
  const flags = reader.u8();
  const age = { from: reader.varint(), to: reader.varint() };
  const [bucketId, fromKeyHash] = [reader.varint(), reader.varint()];
  const records = readSlotRecords(reader);
  return {
    isFirst: (flags & FLAG.first) !== 0,
    isLast: (flags & FLAG.last) !== 0,
    age: (flags & FLAG.hasAge) === 0 ? undefined : age,
    ...{ bucketId, fromKeyHash, toKeyHash: reader.varint(), records },
  };
}

/** Treats the whole content of the slot as unknown. */
export function forgetContent(keyspace: BucketKeySpace, slot: number): void {
  keyspace.clearSlot(slot);
  keyspace.engine.damage.addRange(slotToFirstKeyHash(slot), slotToFirstKeyHash(slot + 1));
}

/** Replaces records that are damaged here with those that another replica has salvaged. */
export function fillGaps(keyspace: BucketKeySpace, { fromKeyHash, toKeyHash, records }: SalvagePart): void {
  const { damage } = keyspace.engine;
  const damagedThere = new DamageTracker();
  const found: MovedRecord[] = [];
  for (const record of records) {
    const { key, value, version } = record;
    const keyHash = keyspace.getKeyHash(key);
    if (version === LOST_VERSION) damagedThere.addDescribed(keyHash, key, value);
    else if (damage.find(keyHash, key) !== undefined) found.push(record);
  }
  // The other replica also knows which keys are absent, so its readable ranges replace the distrusted records.
  const replaced: Buffer[] = [];
  if (damage.hasDoubt(fromKeyHash, toKeyHash))
    keyspace.engine.scanVersions(fromKeyHash, toKeyHash, (keyHash, key) => {
      if (damage.distrusts(keyHash, key) && damagedThere.find(keyHash, key) === undefined)
        replaced.push(Buffer.from(key));
      return true;
    });
  // Shrink the damaged ranges first, because writing a record into a range splits it.
  damage.restrictTo(damagedThere, fromKeyHash, toKeyHash);
  for (const key of replaced) keyspace.uninstall(key);
  for (const { key, value, version, expiresAtMs } of found)
    keyspace.install(key, value, version, expiresAtMs);
  for (const named of damagedThere.listParts(fromKeyHash, toKeyHash)) {
    const part = named.key === undefined ? undefined : damage.find(named.fromKeyHash, named.key);
    if (named.key === undefined || part === undefined || part.key !== undefined) continue;
    // The other replica knows the key of the damaged record, while only a range is known here.
    damage.clearRange(named.fromKeyHash, named.toKeyHash);
    damage.add(named.fromKeyHash, named.key, LOST_VERSION);
  }
}

/** Treats the remaining damage in the slot as lost, because no replica has the records. Returns what was lost. */
export function markDamageLost({ damage }: Engine, slot: number): DamagedPart[] {
  const [start, end] = [slotToFirstKeyHash(slot), slotToFirstKeyHash(slot + 1)];
  const lost: DamagedPart[] = [];
  for (const part of [...damage.listParts(start, end)]) {
    if (part.isLost) continue;
    if (part.key !== undefined) {
      damage.markLost(part);
      lost.push(part);
      continue;
    }
    const [fromKeyHash, toKeyHash] = [Math.max(start, part.fromKeyHash), Math.min(end, part.toKeyHash)];
    if (part.isDoubt) damage.addDoubt({ fromKeyHash, toKeyHash }, true);
    else damage.addRange(fromKeyHash, toKeyHash, true);
    lost.push({ ...part, fromKeyHash, toKeyHash });
  }
  return lost;
}
