/** Messages by which a replica gets records that are damaged on its disk (`damaged-records.ts`). */
import { buffer, type Codec, listOf, record, restOf, variants, varint } from '../../base/encoding/codec.js';
import type { EngineRecord } from '../../engine/record.js';

export interface RequestedRecord {
  readonly bucketId: number;
  readonly key: Buffer;
  /** The version of the damaged record, or `LOST_VERSION` if the version is unreadable too. */
  readonly version: number;
  /** The log index of the command that wrote the record (0 if unknown), and its position in that entry. */
  readonly index: number;
  readonly position: number;
}

export interface RecordsRequest {
  /** The requester's last applied index, and the highest version assigned up to that entry. */
  readonly appliedIndex: number;
  readonly version: number;
  readonly records: readonly RequestedRecord[];
}

export const recordsRequest: Codec<RecordsRequest> = record({
  appliedIndex: varint,
  version: varint,
  records: listOf(
    record({ bucketId: varint, key: buffer, version: varint, index: varint, position: varint }),
  ),
});

interface FoundRecord extends EngineRecord {
  readonly what: 'found';
  readonly bucketId: number;
  readonly key: Buffer;
}

/**
 * Why the other replica cannot send a record:
 * - `absent`: it does not have the record, and has applied the same entries as this one;
 * - `damaged`: the record is damaged there too;
 * - `unknown`: the replicas cannot be compared right now, because they have not applied the same entries.
 */
interface RecordNotFound {
  readonly what: 'absent' | 'damaged' | 'unknown';
  readonly bucketId: number;
  readonly key: Buffer;
}

export type RecordResult = FoundRecord | RecordNotFound;

interface RecordsResponse {
  /** The requester's `appliedIndex`. */
  readonly requestedIndex: number;
  readonly records: readonly RecordResult[];
}

const name = { bucketId: varint, key: buffer };
export const recordsResponse: Codec<RecordsResponse> = record({
  requestedIndex: varint,
  records: restOf(
    variants('what', {
      found: [0, { ...name, value: buffer, version: varint, expiresAtMs: varint }],
      absent: [1, name],
      damaged: [2, name],
      unknown: [3, name],
    }),
  ),
});
