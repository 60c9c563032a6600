/** The pub/sub messages between nodes. `docs/internals/formats/peer.md` describes the enclosing frame. */
import {
  buffer,
  type Codec,
  checked,
  flag,
  listOf,
  mapped,
  record,
  rest,
  text,
  u8,
  variants,
  varint,
} from '../../base/encoding/codec.js';
import type { EventSetting } from './keyspace-events.js';
import { type ChannelMessage, SUBSCRIPTION_KINDS, type SubscriptionKind } from './subscriptions.js';

export type ChannelRequest =
  /** A message for the subscribers on the receiving node, which responds with their number. */
  | ({ readonly ask: 'deliver' } & ChannelMessage)
  /** Requests the subscriber counts of these channels. */
  | { readonly ask: 'counts'; readonly of: SubscriptionKind; readonly names: readonly Buffer[] }
  /** Requests the channels or patterns that have subscribers. */
  | { readonly ask: 'names'; readonly of: SubscriptionKind }
  /** Sets which keyspace events are published. The receiver responds once its subscribers get them. */
  | ({ readonly ask: 'events' } & EventSetting);

export interface ChannelResponse {
  readonly id: number;
  readonly counts: readonly number[];
  readonly names: readonly Buffer[];
}

const kind: Codec<SubscriptionKind> = mapped(
  checked(u8, (number) => number < SUBSCRIPTION_KINDS.length, 'there is no such kind of subscriptions'),
  (value: SubscriptionKind) => SUBSCRIPTION_KINDS.indexOf(value),
  (number) => SUBSCRIPTION_KINDS[number]!,
);

const request: Codec<ChannelRequest> = variants('ask', {
  deliver: [1, { isSharded: flag, channel: buffer, payload: rest }],
  counts: [2, { of: kind, names: listOf(buffer) }],
  names: [3, { of: kind }],
  events: [4, { kinds: text, chosenAtMs: varint }],
});

/** `id` is echoed in the response. It is 0 if no response is awaited. */
export const numberedRequest: Codec<{ readonly id: number; readonly request: ChannelRequest }> = record({
  id: varint,
  request,
});

export const channelResponse: Codec<ChannelResponse> = record({
  id: varint,
  counts: listOf(varint),
  names: listOf(buffer),
});
