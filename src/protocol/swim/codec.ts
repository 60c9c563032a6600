/**
 * Membership messages as bytes. `docs/internals/formats/peer.md` has the frame around them; a message ends where its fields end.
 */
import {
  always,
  type Codec,
  checked,
  listOf,
  mapped,
  record,
  text,
  variants,
  varint,
} from '../../base/encoding/codec.js';
import { HUNDREDTHS, MAX_FIGURE } from './load-digest.js';
import { MAX_INCARNATION } from './members.js';
import type { MemberLoad, MemberUpdate, SwimMessage } from './types.js';

const member = checked(text, (id) => id !== '', 'a member has no name');
const figure = checked(varint, (value) => value <= MAX_FIGURE, 'a figure of a digest is too great');
/** The incarnation of a member, or the version of a digest. It is bounded so that the member can still exceed it. */
const incarnation = checked(varint, (value) => value <= MAX_INCARNATION, 'an incarnation is too great');
const hundredths = mapped(
  figure,
  (value: number) => Math.round(value * HUNDREDTHS),
  (sent) => sent / HUNDREDTHS,
);

const update: Codec<MemberUpdate> = variants('state', {
  alive: [0, { member, incarnation, accuser: always('') }],
  suspect: [1, { member, incarnation, accuser: member }],
  dead: [2, { member, incarnation, accuser: always('') }],
});

const load: Codec<MemberLoad> = record({
  member,
  version: incarnation,
  digest: record({
    loopLagMs: figure,
    requestsPerSecond: figure,
    memoryBytes: figure,
    readP99Ms: hundredths,
    epoch: figure,
  }),
});

const header = { sequence: varint, incarnation };
const gossip = { updates: listOf(update), loads: listOf(load) };

export const swimMessage: Codec<SwimMessage> = variants('kind', {
  ping: [1, { ...header, ...gossip }],
  'ping-request': [2, { ...header, target: member, ...gossip }],
  ack: [3, { ...header, ...gossip }],
  nack: [4, { ...header, ...gossip }],
});
