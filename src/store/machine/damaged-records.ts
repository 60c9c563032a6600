/**
 * Restores single records that cannot be read here from another replica of the group.
 *
 * Each version belongs to one write only, so a record with the damaged one's version is that record, whatever else the other
 * replica has applied. When the version itself is damaged the other replica must have applied at least as much as this one, and
 * its record must not be newer than the last entry applied here: then the key was not written in between.
 *
 * A replica that has not applied the write yet may have it in its log, and can derive the record from there
 * (`written-record.ts`).
 *
 * Invariant: a key that is written or removed meanwhile is no longer damaged, and a late response changes nothing.
 */
import { decode, encode } from '../../base/encoding/codec.js';
import { LIMITS } from '../../base/limits.js';
import { keyHashToSlot, slotToFirstKeyHash } from '../../base/slots.js';
import type { EngineRecord } from '../../engine/record.js';
import { type DamagedPart, LOST_VERSION, RecordDamaged } from '../../engine/repair/damage.js';
import type { OpenBuckets } from '../buckets/open-buckets.js';
import type { SlotTable } from '../slots/slot-table.js';
import {
  type RecordResult,
  type RecordsRequest,
  type RequestedRecord,
  recordsRequest,
  recordsResponse,
} from './damaged-records-codec.js';
import type { CommandLogPosition } from './log-versions.js';
import { LostKeys } from './lost-keys.js';
import { valueWrittenBy } from './written-record.js';

export interface DamagedRecordsHost {
  readonly table: SlotTable;
  readonly buckets: OpenBuckets;
  /** The highest version assigned up to the last applied entry. */
  version(): number;
  /**
   * Returns the entry and command that wrote a record, or undefined if the record was transferred with its slot or the entry is
   * too old.
   */
  findCommand(slot: number, version: number): CommandLogPosition | undefined;
  /** Returns whether the slot is missing, or ahead of the applied entries. */
  readonly isUnsettled: (slot: number) => boolean;
}

/** Maximum number of records in one request. */
const MAX_RECORDS_PER_REQUEST = 64;

/** The state of the source replica, from which records are requested. */
export interface RepairSourceState {
  /** Undefined if the replica has no valid state. */
  readonly appliedIndex: number | undefined;
  /** Whether the replica still has records of an earlier state. Such a record can be used if it has the requested version. */
  readonly hasFormerRecords: boolean;
  /** Returns the payload of a log entry that is the same on all replicas, or undefined if there is none. */
  readPayload(index: number): Buffer | undefined;
}

export interface DamagedRecord {
  readonly bucketId: number;
  readonly part: DamagedPart;
}

/** The state of a damaged record after a response. */
export type RecordOutcome = 'repaired' | 'damaged' | 'unknown';

export class DamagedRecords {
  readonly #host: DamagedRecordsHost;
  readonly lostKeys: LostKeys;

  constructor(host: DamagedRecordsHost) {
    this.#host = host;
    this.lostKeys = new LostKeys(host.buckets);
  }

  /** Yields the damaged parts in the group's slots, with only a sample of the lost ranges. */
  *damaged(): Generator<DamagedRecord> {
    for (const [bucketId, { keyspace }] of this.#host.buckets.entries()) {
      const { damage } = keyspace.engine;
      if (damage.size === 0) continue;
      for (const part of damage.listForRepair((slot) => this.#host.table.isHeld(slot)))
        if (this.listSlots(part).length > 0) yield { bucketId, part };
    }
  }

  /** The group's slots in the range of a part: other slots in between may belong to other groups. */
  listSlots({ fromKeyHash, toKeyHash }: DamagedPart): number[] {
    const slots: number[] = [];
    for (let slot = keyHashToSlot(fromKeyHash); slot <= keyHashToSlot(toKeyHash - 1); slot++)
      if (this.#host.table.isHeld(slot)) slots.push(slot);
    return slots;
  }

  /** Marks the record as lost: no replica has it. */
  markLost({ bucketId, part }: DamagedRecord): void {
    this.#host.buckets.get(bucketId)?.keyspace.engine.damage.markLost(part);
  }

  /** Marks the slots in doubt as damaged instead, so that they are copied from another replica. */
  replaceDoubts(): void {
    const slots = this.#host.table.heldSlots();
    for (const [, { damage }] of this.#host.buckets.enginesByBucket())
      for (const slot of slots) {
        const [from, to] = [slotToFirstKeyHash(slot), slotToFirstKeyHash(slot + 1)];
        if (!damage.hasDoubt(from, to)) continue;
        damage.clearDoubts(from, to);
        damage.addRange(from, to);
      }
  }

  /** Has the keys of a lost record named in the node's log. */
  reportLost({ bucketId, part }: DamagedRecord): void {
    this.lostKeys.add(bucketId, part, this.listSlots(part));
  }

  encodeRequest(wanted: readonly DamagedRecord[], appliedIndex: number): Buffer {
    const records = wanted.slice(0, MAX_RECORDS_PER_REQUEST).map(({ bucketId, part }) => {
      const { index, position } = this.#findCommand(part) ?? { index: 0, position: 0 };
      return { bucketId, key: part.key ?? Buffer.alloc(0), version: part.version, index, position };
    });
    return encode(recordsRequest, { appliedIndex, version: this.#host.version(), records });
  }

  /** Builds the response to another replica's request. Records that do not fit are requested again. */
  encodeResponse(body: Buffer, source: RepairSourceState): Buffer {
    const wanted = decode(recordsRequest, body);
    const records: RecordResult[] = [];
    let sizeBytes = 0;
    for (const each of wanted.records) {
      if (sizeBytes >= LIMITS.maxFrameBytes / 2) break;
      const given = this.#resolveRecord(each, wanted, source);
      records.push(given);
      sizeBytes += given.key.length + (given.what === 'found' ? given.value.length : 0);
    }
    return encode(recordsResponse, { requestedIndex: wanted.appliedIndex, records });
  }

  #resolveRecord(
    wanted: RequestedRecord,
    requester: RecordsRequest,
    source: RepairSourceState,
  ): RecordResult {
    const { bucketId, key, version } = wanted;
    const { appliedIndex } = source;
    const held = this.#find(bucketId, key, version, source);
    const isHeld = typeof held === 'object' && held.version === version;
    const written = isHeld ? undefined : this.#written(bucketId, key, wanted, source);
    const found = written === undefined ? held : { value: written, version, expiresAtMs: 0 };
    const isSame =
      typeof found === 'object' &&
      (found.version === version ||
        (version === LOST_VERSION &&
          (appliedIndex ?? 0) >= requester.appliedIndex &&
          found.version <= requester.version));
    if (isSame) return { what: 'found', bucketId, key, ...found };
    if (found === 'damaged') return { what: 'damaged', bucketId, key };
    const isAbsent = found === undefined && appliedIndex === requester.appliedIndex;
    return { what: isAbsent ? 'absent' : 'unknown', bucketId, key };
  }

  #findCommand({ fromKeyHash, version }: DamagedPart): CommandLogPosition | undefined {
    return version === LOST_VERSION ? undefined : this.#host.findCommand(keyHashToSlot(fromKeyHash), version);
  }

  /** Derives the record's value from the log entry that wrote it, if possible. */
  #written(
    bucketId: number,
    key: Buffer,
    { index, position }: CommandLogPosition,
    { readPayload }: Pick<RepairSourceState, 'readPayload'>,
  ): Buffer | undefined {
    const expires = this.#host.buckets.descriptions.get(bucketId)?.ttlMs !== 0;
    const payload = index === 0 || expires ? undefined : readPayload(index);
    return payload && valueWrittenBy(payload, position, bucketId, key);
  }

  #find(
    bucketId: number,
    key: Buffer,
    version: number,
    { appliedIndex, hasFormerRecords }: RepairSourceState,
  ): EngineRecord | 'damaged' | 'unknown' | undefined {
    const { buckets, table, isUnsettled } = this.#host;
    const hasState = appliedIndex !== undefined;
    if (!hasState && !hasFormerRecords) return 'unknown';
    const open = buckets.get(bucketId);
    if (open === undefined) return 'unknown';
    const { engine, keyMapping } = open.keyspace;
    const keyHash = keyMapping.computeKeyHash(key);
    const slot = keyHashToSlot(keyHash);
    if (!table.isHeld(slot)) return 'unknown';
    const isSettled = hasState && !isUnsettled(slot);
    try {
      const found = engine.get(keyHash, key);
      return isSettled || (version !== LOST_VERSION && found?.version === version) ? found : 'unknown';
    } catch (error) {
      if (error instanceof RecordDamaged) return isSettled ? 'damaged' : 'unknown';
      throw error;
    }
  }

  /** Restores a record from the log that this replica has applied. Returns false if the log does not have it. */
  restoreFromLog({ bucketId, part }: DamagedRecord, readPayload: RepairSourceState['readPayload']): boolean {
    const { key, version } = part;
    const command = this.#findCommand(part);
    if (key === undefined || command === undefined) return false;
    const value = this.#written(bucketId, key, command, { readPayload });
    if (value === undefined) return false;
    this.#host.buckets.get(bucketId)?.keyspace.install(key, value, version, 0);
    return true;
  }

  /** Installs the records that another replica has sent. */
  restore(
    body: Buffer,
    appliedIndex: number,
    visit: (record: DamagedRecord, outcome: RecordOutcome) => void,
  ): void {
    const { requestedIndex, records } = decode(recordsResponse, body);
    for (const given of records) {
      const { what, bucketId, key } = given;
      const keyspace = this.#host.buckets.get(bucketId)?.keyspace;
      if (keyspace === undefined) continue;
      const keyHash = keyspace.keyMapping.computeKeyHash(key);
      const part = keyspace.engine.damage.find(keyHash, key);
      if (part?.key === undefined) continue;
      let outcome: RecordOutcome = what === 'damaged' ? 'damaged' : 'unknown';
      if (what === 'found') {
        keyspace.install(Buffer.from(key), Buffer.from(given.value), given.version, given.expiresAtMs);
        outcome = 'repaired';
      } else if (what === 'absent' && requestedIndex === appliedIndex) {
        keyspace.engine.discardDamaged(keyHash, key);
        outcome = 'repaired';
      }
      visit({ bucketId, part }, outcome);
    }
  }
}
