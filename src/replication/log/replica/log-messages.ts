/** Sends the messages of a protocol's core to other nodes. */

import { MESSAGE } from '../../../peers/frame.js';
import type { OutgoingMessage } from '../../../protocol/log-core.js';
import type { ReplicaHost } from './replica-host.js';

export function sendLogMessage(
  { peers, memberIds, protocol }: Pick<ReplicaHost, 'peers' | 'memberIds' | 'protocol'>,
  logNumber: number,
  { to: member, message }: OutgoingMessage,
): void {
  const to = memberIds.getNodeId(member);
  if (to === undefined) return;
  const large = protocol.encodeLarge(message);
  if (large !== undefined) {
    peers.sendLarge(to, MESSAGE.raft, logNumber, large);
    return;
  }
  const kind = protocol.isHeartbeat(message) ? MESSAGE.heartbeat : MESSAGE.raft;
  const writer = peers.beginMessage(to, kind, logNumber);
  if (writer === undefined) return;
  protocol.encode(writer, message);
  peers.endMessage(to, protocol.isOrdered(message));
}
