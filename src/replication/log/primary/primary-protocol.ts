/** The protocol for a log that one primary keeps and followers copy. It uses Raft's messages, and one more. */
import { PrimaryCore } from '../../../protocol/primary/core.js';
import type { LogProtocol } from '../log-protocol.js';
import { RAFT } from '../raft-protocol.js';
import { PrimaryReplicaPolicy } from './primary-policy.js';

export const PRIMARY: LogProtocol = {
  ...RAFT,
  replication: 'primary',
  number: 1,
  createCore: (options) => new PrimaryCore(options),
  createPolicy: (core, options) => new PrimaryReplicaPolicy(core, options),
  commitsAlone: true,
};
