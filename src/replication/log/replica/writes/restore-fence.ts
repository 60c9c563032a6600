/**
 * The leader's part of the fence of a restore (`docs/internals/decisions/replication/restore-fence.md`). It looks at the applied
 * state, and logs only commands that every release has.
 */
import {
  describeRestoring,
  isStructureKey,
  NEVER_EXPIRES_AT_MS,
  RESTORE_FENCE_KEY,
  type RestorePhase,
} from '../../../../base/restore-mark.js';
import { findFirstKey } from '../../../../commands/command-keys.js';
import type { CommandDefinition } from '../../../../commands/definition.js';
import { flushdb } from '../../../../commands/keys/flushdb.js';
import { registeredCommand } from '../../../../commands/registry.js';
import { encodeInteger } from '../../../../keyspace/arguments.js';
import { ErrorReply } from '../../../../keyspace/reply.js';
import type { ReadMachine } from '../../../../store/machine/roles.js';
import type { PendingRequest } from '../pending.js';

const PEEK: CommandDefinition = { ...registeredCommand('get'), peeks: true };
const SET = registeredCommand('set');
const FENCE = Buffer.from(RESTORE_FENCE_KEY);
const WITHOUT_EXPIRY = [Buffer.from('PXAT'), encodeInteger(NEVER_EXPIRES_AT_MS)];
const FLUSHING: RestorePhase = 'flushing';

export type FencedMachine = Pick<ReadMachine, 'read' | 'buckets'>;
type LoggedCommand = Pick<PendingRequest, 'bucketId' | 'definition' | 'args'>;

export function readFence(machine: FencedMachine, bucketId: number): Buffer | undefined {
  if (machine.buckets.get(bucketId)?.slot === undefined) return undefined;
  const reply = machine.read(PEEK, bucketId, [FENCE], 0);
  return Buffer.isBuffer(reply) ? reply : undefined;
}

/**
 * Returns an error if the command would take, claim or renew a job during a restore. Nodes of 0.8 cannot decode RESTORING, so the
 * client's node gives the error that code.
 */
export function checkWorkerCommand(
  machine: FencedMachine,
  { bucketId, definition, args }: LoggedCommand,
): ErrorReply | undefined {
  if (definition.category !== 'stream' || !definition.isWrite) return undefined;
  const key = findFirstKey(definition, args);
  if (key === undefined || !isStructureKey(key) || readFence(machine, bucketId) === undefined)
    return undefined;
  return ErrorReply.of('CONDITION_FAILED', describeRestoring(machine.buckets.get(bucketId)!.name));
}

/** For the FLUSHDB of a restore, returns the command that writes the fence again. It must be the next one in the log. */
export function planFenceRenewal(
  machine: FencedMachine,
  { bucketId, definition }: LoggedCommand,
): LoggedCommand | undefined {
  const fence = definition === flushdb ? readFence(machine, bucketId) : undefined;
  if (fence?.toString('latin1', 0, FLUSHING.length) !== FLUSHING) return undefined;
  return { bucketId, definition: SET, args: [FENCE, Buffer.from(fence), ...WITHOUT_EXPIRY] };
}
