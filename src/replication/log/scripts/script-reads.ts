/** Runs read-only scripts on the applied state. One that takes long goes through the log instead, where it is announced (`script-queue.ts`). */

import type { BucketCommand } from '../../../commands/definition.js';
import { getCallHash } from '../../../commands/internal/scripts/script-call.js';
import type { Reply } from '../../../keyspace/reply.js';
import type { ReadMachine } from '../../../store/machine/roles.js';
import { CLOCK_BEHIND } from '../../../store/machine/roles.js';
import { scriptEnded } from '../../../store/scripts/trial/trial-state.js';
import { NO_DESCRIPTORS, type ScriptWatch } from '../../script-watch.js';

/** Returns `CLOCK_BEHIND` when the script has to go through the log. */
export function readWithScript(
  machine: ReadMachine,
  watch: ScriptWatch,
  { definition, bucketId, args }: BucketCommand,
  nowMs: number,
): Reply | typeof CLOCK_BEHIND {
  const hash = getCallHash(args);
  const error = watch.checkScript(hash, bucketId, 'quick');
  if (error !== undefined) return error;
  const deadline = watch.createDeadline('quick');
  let reply: Reply | typeof CLOCK_BEHIND = CLOCK_BEHIND;
  machine.scripts.timeLimit = deadline;
  try {
    const outcome = watch.run(deadline, () => {
      reply = machine.read(definition, bucketId, args, nowMs);
    });
    if (outcome === 'not-run') return NO_DESCRIPTORS;
    if (outcome !== 'done') machine.abandonRead(bucketId);
    if (outcome !== 'hung') return deadline.hasExpired ? CLOCK_BEHIND : reply;
    watch.block(hash, bucketId);
    return scriptEnded('it did not stop at its time limit');
  } finally {
    machine.scripts.timeLimit = undefined;
  }
}
