/** Runs read-only scripts on the applied state. One that takes long goes through the log instead, where it gets the full time limit (`script-queue.ts`). */

import { LIMITS } from '../../../base/limits.js';
import { MEMORY_GUARD } from '../../../base/memory/guard.js';
import type { BucketCommand } from '../../../commands/definition.js';
import { getCallHash, isCallImplicitRead } from '../../../commands/internal/scripts/script-call.js';
import { packReply } from '../../../keyspace/packed-replies.js';
import type { Reply } from '../../../keyspace/reply.js';
import { isLongerThan } from '../../../keyspace/reply-parts.js';
import type { ReadMachine } from '../../../store/machine/roles.js';
import { CLOCK_BEHIND } from '../../../store/machine/roles.js';
import { scriptEnded } from '../../../store/scripts/trial/trial-state.js';
import { NO_DESCRIPTORS, type ScriptWatch } from '../../script-watch.js';

/** No further script begins after this time, because heartbeats and other groups wait. */
const BATCH_MS = 5;

function readWithScript(
  machine: ReadMachine,
  { definition, bucketId, args }: BucketCommand,
  nowMs: number,
): Reply | typeof CLOCK_BEHIND {
  if (machine.scripts.mustLogUse(args)) return CLOCK_BEHIND;
  const { rejectionCount } = MEMORY_GUARD;
  const reply = machine.read(definition, bucketId, args, nowMs);
  if (reply === CLOCK_BEHIND || !isCallImplicitRead(args)) return reply;
  // The script may have caught the rejection and taken it for a fact about its data. A trial ends the script instead.
  if (MEMORY_GUARD.rejectionCount !== rejectionCount) return CLOCK_BEHIND;
  return isLongerThan(reply, LIMITS.maxRememberedReplyBytes) ? packReply(reply) : reply;
}

/**
 * Runs at least the first of the scripts, and returns the replies of those that ran. They share a watchdog, which costs more than a
 * short script. The last reply is `CLOCK_BEHIND` if its script has to go through the log.
 */
export function readWithScripts(
  machine: ReadMachine,
  watch: ScriptWatch,
  scripts: readonly BucketCommand[],
  nowMs: number,
): (Reply | typeof CLOCK_BEHIND)[] {
  const replies: (Reply | typeof CLOCK_BEHIND)[] = [];
  const deadline = watch.createDeadline('quick');
  machine.scripts.timeLimit = deadline;
  try {
    const outcome = watch.run(deadline, () => {
      for (const script of scripts) {
        if (replies.length > 0 && (replies.at(-1) === CLOCK_BEHIND || deadline.restart() > BATCH_MS)) return;
        const reply =
          watch.checkScript(getCallHash(script.args), script.bucketId, 'quick') ??
          readWithScript(machine, script, nowMs);
        replies.push(deadline.hasExpired ? CLOCK_BEHIND : reply);
      }
    });
    if (outcome === 'not-run') return [NO_DESCRIPTORS];
    const interrupted = scripts[replies.length];
    if (outcome === 'done' || interrupted === undefined) return replies;
    machine.abandonRead(interrupted.bucketId);
    if (outcome === 'paused') return [...replies, CLOCK_BEHIND];
    watch.block(getCallHash(interrupted.args), interrupted.bucketId);
    return [...replies, scriptEnded('it did not stop at its time limit')];
  } finally {
    machine.scripts.timeLimit = undefined;
  }
}
