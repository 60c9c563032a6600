/** `mencius`: a replicated log to which every member appends in turn (Mao, Junqueira and Marzullo, 2008). */
import type { ReplicationKind } from './kind.js';

export const mencius: ReplicationKind<'mencius'> = {
  name: 'mencius',
  linearizable: true,
  hasManyProposers: true,
  getCopies: () => undefined,
  mergesRecords: false,
  policy: undefined,
};
