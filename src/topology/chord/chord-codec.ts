/**
 * The encoding of the messages by which members of a ring find their neighbours (`src/protocol/chord`). Ring positions identify
 * sender and receiver; the frame identifies the sender's node.
 */
import {
  type Codec,
  listOf,
  optional,
  record,
  text,
  u32,
  variants,
  varint,
} from '../../base/encoding/codec.js';
import type { ChordMessage, RingMember } from '../../protocol/chord/types.js';

/** A message between two positions. */
export interface AddressedMessage {
  readonly from: number;
  readonly to: number;
  readonly message: ChordMessage;
}

const member: Codec<RingMember> = record({ position: u32, node: text });
const members = listOf(member);
const predecessor = optional(member);

const chordMessage: Codec<ChordMessage> = variants('kind', {
  ask: [0, { request: varint, target: u32 }],
  answer: [1, { request: varint, response: record({ predecessor, successors: members, closer: members }) }],
  notify: [2, {}],
  leave: [3, { predecessor }],
});

export const addressedMessage: Codec<AddressedMessage> = record({
  from: u32,
  to: u32,
  message: chordMessage,
});
