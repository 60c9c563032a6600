/** Faults that the bucket `default` has had. Plain seeds take minutes to find them, so each is sought in a short aimed run. */

import { DEFAULT_BUCKET_MUTATIONS } from '../../../sim/mutations/default-bucket.js';
import { IDLE } from '../../../sim/mutations/focus.js';
import type { Mutation } from '../../../sim/mutations/mutation.js';
import { describeCatching } from '../planted-bugs.js';

const TOGETHER = { ...IDLE, keysTogether: true, thinkMeanMs: 20 };

const AIMS: Readonly<Record<string, Partial<Mutation>>> = {
  'migration-keeps-removed-elements': {
    focus: {
      ...TOGETHER,
      ticketClients: 3,
      minTicketBytes: 100,
      moveSlotsEveryMs: 5000,
      missedMigrationRate: 1,
    },
  },
  'read-sees-later-write': {
    nodes: 3,
    focus: { ...TOGETHER, pipelineClients: 2, network: { ...IDLE.network, resetRate: 0.01 } },
  },
  'backup-pads-long-members': { nodes: 1, focus: { ...TOGETHER, backupClients: 1 } },
};

describeCatching(DEFAULT_BUCKET_MUTATIONS.map((mutation) => ({ ...mutation, ...AIMS[mutation.name] })));
