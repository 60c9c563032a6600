/** The messages by which a node follows the changes of a bucket in a group: a question, and its answer. */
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
import { adoption, change, listOmitted, markOmitted } from '../../store/feed/change-codec.js';
import type { Adoption, LogPosition } from '../../store/feed/change-feed.js';
import type { Change } from '../../store/feed/change-history.js';
import type { PresentRecords } from '../../store/feed/present-records.js';

export interface FeedQuestion {
  /** 0: nothing is asked. The member only keeps the history, because it may be asked when another one is away. */
  readonly number: number;
  readonly bucketId: number;
  /** Undefined: the reader begins, and wants to know the present position. */
  readonly after: LogPosition | undefined;
  /** Wants the present records from this token on. */
  readonly recordsFrom: number | undefined;
  /** How long the answer may wait for a change. */
  readonly waitMs: number;
  /** The answer must have everything that was acknowledged before the question. One that begins always has it. */
  readonly seeksPresent: boolean;
  /** The number of an earlier question that needs no answer any more; 0: none. */
  readonly replaces: number;
}

/** `gone`: the replica does not have all changes after the position. `refused`: it cannot answer at present. */
const OUTCOMES = ['read', 'gone', 'refused'] as const;

export interface FeedAnswer {
  readonly number: number;
  readonly outcome: (typeof OUTCOMES)[number];
  /** With `gone`: the end of the reader's term if the reader is beyond it, or else zeros. */
  readonly position: LogPosition;
  /** The group owns slots. */
  readonly ownsSlots: boolean;
  /** False: there were more changes than fit. With `gone`, true: the bucket was emptied, so no member can continue. */
  readonly isComplete: boolean;
  readonly adoptions: readonly Adoption[];
  readonly changes: readonly Change[];
  /** As of the position. Undefined: there are further changes before it, or the replica does not have the slot. */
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
