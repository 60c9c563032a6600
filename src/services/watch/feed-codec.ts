/** The request and response by which a node follows the changes of a bucket in a group. */
import {
  type Codec,
  decode,
  encode,
  flag,
  fromLevel,
  listOf,
  oneOf,
  optional,
  record,
  varint,
} from '../../base/encoding/codec.js';
import type { KeyChangeRecord } from '../../keyspace/change.js';
import { change, listOmitted, markOmitted, slotImport } from '../../store/feed/change-codec.js';
import type { FeedPosition } from '../../store/feed/change-feed.js';
import type { SnapshotRecords } from '../../store/feed/snapshot-records.js';
import type { SlotImportEntry } from '../../store/feed/types.js';

export interface FeedRequest {
  /**
   * The request id, or 0 for a keep-alive: the member then only retains the history, because it may be needed when another member
   * is down.
   */
  readonly number: number;
  readonly bucketId: number;
  /** The position to read after. Undefined if the reader is starting, and wants the current position. */
  readonly after: FeedPosition | undefined;
  /** If set, requests snapshot records from this key hash on. */
  readonly recordsFrom: number | undefined;
  /** How long the member may delay the response while it waits for a change. */
  readonly waitMs: number;
  /**
   * Whether the response must include everything that was acknowledged before the request. The response to a starting reader
   * always does.
   */
  readonly wantsSync: boolean;
  /** The number of an earlier request that this one cancels, or 0. */
  readonly replaces: number;
}

/** `gone` means that the replica does not have all changes after the position, `refused` that it cannot serve the request now. */
const OUTCOMES = ['read', 'gone', 'refused'] as const;

export interface FeedResponse {
  readonly number: number;
  readonly outcome: (typeof OUTCOMES)[number];
  /** The position that was read up to. With `gone`, it is the end of the reader's term if the reader is beyond that, or else zeros. */
  readonly position: FeedPosition;
  /** Whether the group owns any slots, or has imported some. Up to 0.7 only the former counts. */
  readonly ownsSlots: boolean;
  /**
   * False if there were more changes than fit in the response. With `gone`, true means that the bucket was emptied, so no member
   * can continue.
   */
  readonly isComplete: boolean;
  readonly slotImports: readonly SlotImportEntry[];
  readonly changes: readonly KeyChangeRecord[];
  /** Snapshot records as of `position`. Undefined if more changes must be read first, or the replica does not have the slot. */
  readonly snapshot: SnapshotRecords | undefined;
}

const position: Codec<FeedPosition> = record({ term: varint, version: varint });

export const feedRequest: Codec<FeedRequest> = record({
  number: varint,
  bucketId: varint,
  after: optional(position),
  recordsFrom: optional(varint),
  waitMs: varint,
  wantsSync: flag,
  replaces: varint,
});

const feedResponse = record<FeedResponse & { readonly omitted: readonly number[] | undefined }>({
  number: varint,
  outcome: oneOf(OUTCOMES),
  position,
  ownsSlots: flag,
  isComplete: flag,
  slotImports: listOf(slotImport),
  changes: listOf(change),
  snapshot: optional(record<SnapshotRecords>({ records: listOf(change), nextKeyHash: varint })),
  omitted: fromLevel(2, listOf(varint)),
});

export function encodeFeedResponse(response: FeedResponse, level: number): Buffer {
  return encode(feedResponse, { ...response, omitted: listOmitted(response.changes) }, level);
}

export function decodeFeedResponse(bytes: Buffer): FeedResponse {
  const response = decode(feedResponse, bytes);
  return { ...response, changes: markOmitted(response.changes, response.omitted) };
}
