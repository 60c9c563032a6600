/** The messages by which a shard with manual failover gets another primary (`takeovers.ts`). */
import {
  type Codec,
  flag,
  listOf,
  oneOf,
  optional,
  record,
  text,
  variants,
  varint,
} from '../../../../base/encoding/codec.js';
import type { ShardEpoch } from '../../../../peers/hello.js';
import type { AppointmentStatus, LastEntry, NodeId } from '../../../../protocol/log-core.js';

/** The state of a member at one moment. An order returns it to that member, which obeys only while it still holds. */
export interface ShardMemberReport extends AppointmentStatus {
  /** The member's process, and the time on its monotonic clock. */
  readonly boot: string;
  readonly atMs: number;
  readonly term: number;
  /** The primary that it follows. */
  readonly leader: NodeId | undefined;
  /** The end of its log. Undefined if it cannot lead, because it has no state or no working disk. */
  readonly end: LastEntry | undefined;
  /** Whether it has lost power, and may lack entries that it has acknowledged. */
  readonly isInDoubt: boolean;
  readonly diskHangs: boolean;
  /** Whether its term and its log are on disk. */
  readonly isSynced: boolean;
}

export interface ShardReport {
  /** The highest epoch of the shard that the node knows, and the highest that it has stored. */
  readonly epoch: number;
  readonly storedEpoch: number;
  /** Undefined if the node has no replica of the shard. */
  readonly member: ShardMemberReport | undefined;
}

export type ShardReports = ReadonlyMap<NodeId, ShardReport>;

/** The response to each request is a report. */
export type TakeoverRequest =
  | { readonly kind: 'survey' }
  | { readonly kind: 'fence'; readonly epoch: number; readonly seen: ShardMemberReport }
  | { readonly kind: 'store'; readonly epoch: ShardEpoch }
  | { readonly kind: 'lead'; readonly seen: ShardMemberReport }
  | { readonly kind: 'hand-over'; readonly to: NodeId; readonly seen: ShardMemberReport };

export interface TakeoverMessage {
  /** The poll that a report belongs to. A request with `NO_RESPONSE` gets none. */
  readonly id: number;
  readonly content: TakeoverRequest | ({ readonly kind: 'report' } & ShardReport);
}

export const NO_RESPONSE = 0;

/** @level 5 */
const logEnd: Codec<LastEntry> = record({ term: varint, index: varint });

/** @level 5 */
const memberReport: Codec<ShardMemberReport> = record({
  boot: text,
  atMs: varint,
  term: varint,
  role: oneOf(['replica', 'primary', 'resuming', 'resigned', 'replaced']),
  seat: optional(varint),
  successorSeat: optional(varint),
  leader: optional(text),
  end: optional(logEnd),
  isInDoubt: flag,
  diskHangs: flag,
  isSynced: flag,
});

/** @level 5 */
const shardEpoch: Codec<ShardEpoch> = record({
  group: varint,
  addedAt: varint,
  epoch: varint,
  base: optional(logEnd),
  isLossy: flag,
  restarts: listOf(record({ epoch: varint, base: logEnd })),
});

/** @level 5 */
export const takeoverMessage: Codec<TakeoverMessage> = record({
  id: varint,
  content: variants('kind', {
    survey: [1, {}],
    fence: [2, { epoch: varint, seen: memberReport }],
    store: [3, { epoch: shardEpoch }],
    lead: [4, { seen: memberReport }],
    'hand-over': [5, { to: text, seen: memberReport }],
    report: [6, { epoch: varint, storedEpoch: varint, member: optional(memberReport) }],
  }),
});
