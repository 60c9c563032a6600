/**
 * The leader's part of the fence of a restore (`docs/internals/decisions/replication/restore-fence.md`). It looks at the applied
 * state, and logs only commands that every release has.
 */
import {
  describeFencedWorker,
  NEVER_EXPIRES_AT_MS,
  RESTORE_MARK_KEY,
  RESTORE_RUNS_LEVEL,
  type RestorePhase,
} from '../../../../base/restore-mark.js';
import type { CommandDefinition } from '../../../../commands/definition.js';
import { FENCE_KEY, isWorkerCommand } from '../../../../commands/internal/restore/checks.js';
import { flushdb } from '../../../../commands/keys/flushdb.js';
import { registeredCommand } from '../../../../commands/registry.js';
import { encodeInteger } from '../../../../keyspace/arguments.js';
import { ErrorReply } from '../../../../keyspace/reply.js';
import type { ReadMachine, WriteMachine } from '../../../../store/machine/roles.js';
import type { PendingRequest } from '../pending.js';

const PEEK: CommandDefinition = { ...registeredCommand('get'), peeks: true };
const SET = registeredCommand('set');
const MARK_KEY = Buffer.from(RESTORE_MARK_KEY);
const WITHOUT_EXPIRY = [Buffer.from('PXAT'), encodeInteger(NEVER_EXPIRES_AT_MS)];
const FLUSHING: RestorePhase = 'flushing';

export type FencedMachine = Pick<ReadMachine, 'read' | 'buckets'>;
type LoggedCommand = Pick<PendingRequest, 'bucketId' | 'definition' | 'args'>;

function readFence(machine: FencedMachine, bucketId: number): Buffer | undefined {
  if (machine.buckets.get(bucketId)?.slot === undefined) return undefined;
  const reply = machine.read(PEEK, bucketId, [FENCE_KEY], 0);
  return Buffer.isBuffer(reply) ? reply : undefined;
}

/** Returns whether this group has the mark or the fence of the bucket. */
export function hasUnfinishedRestore(machine: FencedMachine, bucketId: number): boolean {
  if (!machine.buckets.has(bucketId)) return false;
  return (
    Buffer.isBuffer(machine.read(PEEK, bucketId, [MARK_KEY], 0)) || readFence(machine, bucketId) !== undefined
  );
}

/**
 * Returns an error if the command would take, claim or renew a job during a restore. The client's node gives the error the code
 * RESTORING. From level 6 on, the state machine checks this instead.
 */
export function checkWorkerCommand(
  machine: FencedMachine & Pick<WriteMachine, 'level'>,
  { bucketId, definition, args }: LoggedCommand,
): ErrorReply | undefined {
  if (!isWorkerCommand(definition, args) || machine.level >= RESTORE_RUNS_LEVEL) return undefined;
  if (readFence(machine, bucketId) === undefined) return undefined;
  return ErrorReply.of('CONDITION_FAILED', describeFencedWorker(machine.buckets.get(bucketId)!.name));
}

/** For the FLUSHDB of a restore, returns the command that writes the fence again. It must be the next one in the log. */
export function planFenceRenewal(
  machine: FencedMachine,
  { bucketId, definition }: LoggedCommand,
): LoggedCommand | undefined {
  const fence = definition === flushdb ? readFence(machine, bucketId) : undefined;
  if (fence?.toString('latin1', 0, FLUSHING.length) !== FLUSHING) return undefined;
  return { bucketId, definition: SET, args: [FENCE_KEY, Buffer.from(fence), ...WITHOUT_EXPIRY] };
}
