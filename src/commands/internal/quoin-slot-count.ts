/** quoin.slot-count slot -> the number of keys in the slot (CLUSTER COUNTKEYSINSLOT) */
import { SLOT_COUNT, slotToFirstKeyHash } from '../../base/slots.js';
import { parseCount } from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { defineCommand } from '../definition.js';
import { AT_CURSOR } from '../shapes.js';

const INVALID_SLOT = ErrorReply.of('WRONG_ARGUMENTS', 'Invalid slot');

function parseSlot(args: readonly Buffer[]): number | undefined {
  const slot = parseCount(args[0]);
  return slot !== undefined && slot < SLOT_COUNT ? slot : undefined;
}

export const quoinSlotCount = defineCommand({
  ...AT_CURSOR,
  name: 'quoin.slot-count',
  id: 110,
  arity: 2,
  flags: ['readonly'],
  category: 'cluster',
  summary: 'Counts the keys of a slot.',
  inEventualBuckets: 'scan',
  cursorKeyHash(args) {
    return slotToFirstKeyHash(parseSlot(args) ?? 0);
  },
  validate(args) {
    return parseSlot(args) === undefined ? INVALID_SLOT : undefined;
  },
  execute(context, args) {
    const slot = parseSlot(args);
    return slot === undefined ? INVALID_SLOT : context.keyspace.keyCountInSlot(slot);
  },
});
