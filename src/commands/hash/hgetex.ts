/** HGETEX key [EX s | PX ms | EXAT s | PXAT ms | PERSIST] FIELDS count field [field ...] */

import { ErrorReply } from '../../keyspace/reply.js';
import { Hash } from '../../types/hash.js';
import { type CommandDefinition, defineCommand } from '../definition.js';
import { noteEvents } from '../noted-events.js';
import { ONE_KEY } from '../shapes.js';
import { type FieldSyntax, parseFieldOptions, shiftFieldOptions } from './field-options.js';

const SYNTAX: FieldSyntax = { commandName: 'hgetex', untimedOption: 'PERSIST', hasValues: false };

export const hgetex: CommandDefinition = defineCommand({
  ...ONE_KEY,
  name: 'hgetex',
  id: 226,
  level: 2,
  arity: -5,
  flags: ['write', 'fast'],
  category: 'hash',
  since: '8.0.0',
  summary: 'Returns the values of fields, and sets or removes their time to live.',
  syntax:
    'key [EX seconds|PX milliseconds|EXAT unix-time-seconds|PXAT unix-time-milliseconds|PERSIST] FIELDS numfields field...',
  complexity: 'O(N) for N fields',
  keyAccess: ['both'],
  validate(args) {
    const options = parseFieldOptions(args, SYNTAX);
    return options instanceof ErrorReply ? options : undefined;
  },
  timedFromArguments: 6,
  onOtherClock(args, aheadMs) {
    const shifted = shiftFieldOptions(args, SYNTAX, aheadMs);
    return shifted && { definition: hgetex, args: shifted };
  },
  execute(context, args) {
    const options = parseFieldOptions(args, SYNTAX, context);
    if (options instanceof ErrorReply) return options;
    const { fields, expiry, hasUntimedOption: persists } = options;
    const hash = Hash.find(context.keyspace, args[0]!);
    if (hash === undefined) return fields.map(() => null);
    const isPast = expiry !== undefined && expiry.atMs <= context.nowMs;
    const values: (Buffer | null)[] = [];
    let isChanged = false;
    for (const field of fields) {
      const record = hash.get(field);
      values.push(record?.value ?? null);
      if (record === undefined || (expiry === undefined && !(persists && record.expiresAtMs !== 0))) continue;
      if (isPast) hash.remove(field);
      else hash.set(field, record.value, expiry?.atMs);
      isChanged = true;
    }
    if (!isChanged) return values;
    noteEvents(context, isPast ? 'hdel' : persists ? 'hpersist' : 'hexpire');
    hash.save();
    return values;
  },
});
