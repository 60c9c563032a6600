/** The Raft protocol for replicas. */
import { ByteWriter } from '../../base/encoding/bytes.js';
import { LIMITS } from '../../base/limits.js';
import { decodeRaftMessage, encodeAppendHeader, encodeRaftMessage } from '../../protocol/raft/codec.js';
import { RaftCore } from '../../protocol/raft/core.js';
import type { RaftMessage } from '../../protocol/raft/types.js';
import { SeenRaftPromises } from './leadership/seen-promises.js';
import type { LogProtocol } from './log-protocol.js';
import { RaftReplicaPolicy } from './policy/raft-policy.js';

export const RAFT: LogProtocol = {
  replication: 'raft',
  number: 0,
  createCore: (options) => new RaftCore(options),
  createPolicy: (core, options) => new RaftReplicaPolicy(core, options),
  createSeenPromises: () => new SeenRaftPromises(),
  encode(writer, message: RaftMessage) {
    encodeRaftMessage(writer, message);
  },
  decode: decodeRaftMessage,
  encodeLarge(message: RaftMessage) {
    if (message.kind !== 'append-request' || message.entries.length !== 1) return undefined;
    const entry = message.entries[0]!;
    if (entry.payload.length <= LIMITS.maxFrameBytes) return undefined;
    const header = new ByteWriter(64);
    encodeAppendHeader(header, message, entry);
    return [header.take(), entry.payload];
  },
  isHeartbeat: ({ kind }) => kind === 'heartbeat' || kind === 'heartbeat-response',
  // Messages that a former leader still has to send must not delay its votes, or its responses to the next leader.
  isOrdered: ({ kind }) => kind === 'append-request',
  isFromLeader: ({ kind }) => kind === 'append-request' || kind === 'heartbeat',
  handsOver: ({ kind }) => kind === 'timeout-now',
  commitsAlone: false,
};
