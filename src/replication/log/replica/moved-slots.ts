/** Recognizes replies that must not reach the client, because the slots of the request are elsewhere. */

import type { Reply } from '../../../keyspace/reply.js';
import type { WriteMachine } from '../../../store/machine/roles.js';
import { SLOT_MISSING, SLOT_MOVED } from '../../../store/machine/roles.js';
import type { PendingRequest } from './pending.js';

/** Returns whether the request was answered without the slots that it concerns. */
export function isMoved(
  machine: Pick<WriteMachine, 'slotTable'>,
  { slotsTag }: PendingRequest,
  reply: Reply,
): boolean {
  return (
    reply === SLOT_MOVED ||
    reply === SLOT_MISSING ||
    (slotsTag !== undefined && slotsTag !== machine.slotTable.tag)
  );
}
