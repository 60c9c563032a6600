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
} from '../../base/codec.js';
import type { Change } from '../../store/change.js';
import { adoption, change, listOmitted, markOmitted } from '../../store/feed/change-codec.js';
import type { LogPosition } from '../../store/feed/change-feed.js';
import type { PresentRecords } from '../../store/feed/present-records.js';
import type { Adoption } from '../../store/feed/types.js';

export interface FeedQuestion {
  /**
   * The request id, or 0 for a keep-alive: the member then only retains the history, because it may be needed when another member
   * is down.
   */
  readonly number: number;
  readonly bucketId: number;
  /** The position to read after. Undefined if the reader is starting, and wants the current position. */
  readonly after: LogPosition | undefined;
  /** If set, requests snapshot records from this key hash on. */
  readonly recordsFrom: number | undefined;
  /** How long the member may delay the response while it waits for a change. */
  readonly waitMs: number;
  /**
   * Whether the response must include everything that was acknowledged before the request. The response to a starting reader
   * always does.
   */
  readonly seeksPresent: boolean;
  /** The number of an earlier request that this one cancels, or 0. */
  readonly replaces: number;
}

/** `gone` means that the replica does not have all changes after the position, `refused` that it cannot serve the request now. */
const OUTCOMES = ['read', 'gone', 'refused'] as const;

export interface FeedAnswer {
  readonly number: number;
  readonly outcome: (typeof OUTCOMES)[number];
  /** The position that was read up to. With `gone`, it is the end of the reader's term if the reader is beyond that, or else zeros. */
  readonly position: LogPosition;
  /** Whether the group owns any slots. */
  readonly ownsSlots: boolean;
  /**
   * False if there were more changes than fit in the response. With `gone`, true means that the bucket was emptied, so no member
   * can continue.
   */
  readonly isComplete: boolean;
  readonly adoptions: readonly Adoption[];
  readonly changes: readonly Change[];
  /** Snapshot records as of `position`. Undefined if more changes must be read first, or the replica does not have the slot. */
  readonly present: PresentRecords | undefined;
}

const position: Codec<LogPosition> = record({ term: varint, version: varint });

export const feedQuestion: Codec<FeedQuestion> = record({
  number: varint,
  bucketId: varint,
  after: optional(position),
  recordsFrom: optional(varint),
  waitMs: varint,
  seeksPresent: flag,
  replaces: varint,
});

const feedAnswer = record<FeedAnswer & { readonly omitted: readonly number[] | undefined }>({
  number: varint,
  outcome: oneOf(OUTCOMES),
  position,
  ownsSlots: flag,
  isComplete: flag,
  adoptions: listOf(adoption),
  changes: listOf(change),
  present: optional(record<PresentRecords>({ records: listOf(change), nextToken: varint })),
  omitted: fromLevel(2, listOf(varint)),
});

export function encodeAnswer(answer: FeedAnswer, level: number): Buffer {
  return encode(feedAnswer, { ...answer, omitted: listOmitted(answer.changes) }, level);
}

export function decodeAnswer(bytes: Buffer): FeedAnswer {
  const answer = decode(feedAnswer, bytes);
  return { ...answer, changes: markOmitted(answer.changes, answer.omitted) };
}
