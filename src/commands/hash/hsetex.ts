/** HSETEX key [FNX | FXX] [EX s | PX ms | EXAT s | PXAT ms | KEEPTTL] FIELDS count field value [field value ...] -> 1, or 0 if nothing was set */

import { ErrorReply } from '../../keyspace/reply.js';
import { checkNameLengths } from '../../types/collections/collection.js';
import { Hash } from '../../types/hash.js';
import { type CommandDefinition, defineCommand } from '../definition.js';
import { noteEvents } from '../noted-events.js';
import { ONE_KEY } from '../shapes.js';
import { type FieldSyntax, parseFieldOptions, shiftFieldOptions } from './field-options.js';

const SYNTAX: FieldSyntax = { commandName: 'hsetex', untimedOption: 'KEEPTTL', hasValues: true };

function dropValues(pairs: readonly Buffer[]): Buffer[] {
  return pairs.filter((_, position) => position % 2 === 0);
}

export const hsetex: CommandDefinition = defineCommand({
  ...ONE_KEY,
  name: 'hsetex',
  id: 227,
  level: 2,
  arity: -6,
  flags: ['write', 'denyoom', 'fast'],
  category: 'hash',
  since: '8.0.0',
  summary: 'Sets fields of a hash together with their time to live.',
  syntax:
    'key [FNX|FXX] [EX seconds|PX milliseconds|EXAT unix-time-seconds|PXAT unix-time-milliseconds|KEEPTTL] FIELDS numfields (field value)...',
  complexity: 'O(N) for N fields',
  validate(args) {
    const options = parseFieldOptions(args, SYNTAX);
    return options instanceof ErrorReply ? options : checkNameLengths(dropValues(options.fields));
  },
  timedFromArguments: 7,
  onOtherClock(args, aheadMs) {
    const shifted = shiftFieldOptions(args, SYNTAX, aheadMs);
    return shifted && { definition: hsetex, args: shifted };
  },
  execute(context, args) {
    const options = parseFieldOptions(args, SYNTAX, context);
    if (options instanceof ErrorReply) return options;
    const { fields: pairs, expiry, hasUntimedOption: keepsTtl, mustExist } = options;
    const fields = dropValues(pairs);
    const hash = Hash.open(context.keyspace, args[0]!);
    if (mustExist !== undefined && fields.some((field) => hash.has(field) !== mustExist)) return 0;
    if (expiry !== undefined && expiry.atMs <= context.nowMs) {
      for (const field of fields) hash.remove(field);
      noteEvents(context, 'hset hdel');
    } else {
      hash.addMany(fields.length, () => {
        for (const [n, field] of fields.entries())
          hash.set(field, pairs[2 * n + 1]!, keepsTtl ? hash.get(field)?.expiresAtMs : expiry?.atMs);
      });
      if (expiry !== undefined) noteEvents(context, 'hset hexpire');
    }
    hash.save();
    return 1;
  },
});
