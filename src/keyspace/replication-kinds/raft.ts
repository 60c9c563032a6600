/** `raft`: a replicated log with an elected leader (Ongaro and Ousterhout, 2014). */
import type { ReplicationKind } from './kind.js';

export const raft: ReplicationKind<'raft'> = {
  name: 'raft',
  linearizable: true,
  getCopies: () => undefined,
  mergesRecords: false,
  policy: undefined,
};
