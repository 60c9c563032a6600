/** quoin.slot-keys slot count -> at most `count` keys of the slot (CLUSTER GETKEYSINSLOT) */
import { SLOT_COUNT, slotToFirstKeyHash } from '../../base/slots.js';
import { parseCount } from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { defineCommand } from '../definition.js';
import { AT_CURSOR } from '../shapes.js';

const INVALID = ErrorReply.of('WRONG_ARGUMENTS', 'Invalid slot or number of keys');

function parse(args: readonly Buffer[]): { slot: number; count: number } | undefined {
  const slot = parseCount(args[0]);
  const count = parseCount(args[1]);
  return slot !== undefined && slot < SLOT_COUNT && count !== undefined ? { slot, count } : undefined;
}

export const quoinSlotKeys = defineCommand({
  ...AT_CURSOR,
  name: 'quoin.slot-keys',
  id: 111,
  arity: 3,
  flags: ['readonly'],
  category: 'cluster',
  summary: 'Returns keys of a slot.',
  inEventualBuckets: 'scan',
  cursorKeyHash(args) {
    return slotToFirstKeyHash(parse(args)?.slot ?? 0);
  },
  validate(args) {
    return parse(args) === undefined ? INVALID : undefined;
  },
  execute(context, args) {
    const wanted = parse(args);
    if (wanted === undefined) return INVALID;
    const keys: Buffer[] = [];
    if (wanted.count === 0) return keys;
    context.keyspace.scan(
      slotToFirstKeyHash(wanted.slot),
      slotToFirstKeyHash(wanted.slot + 1),
      (_keyHash, key) => keys.push(key) < wanted.count,
    );
    return keys;
  },
});
