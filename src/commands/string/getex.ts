/** GETEX key [EX s | PX ms | EXAT s | PXAT ms | PERSIST] */
import { isKeyword, SYNTAX_ERROR } from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import { type CommandDefinition, defineCommand } from '../definition.js';
import {
  type ExpiryUnit,
  optionsOnOtherClock,
  parseExpiryTime,
  parseExpiryUnit,
} from '../expiry-arguments.js';
import { ONE_KEY } from '../shapes.js';

type ExpiryChange =
  | { readonly kind: 'keep' | 'persist' }
  | { readonly kind: 'set'; readonly unit: ExpiryUnit; readonly argument: Buffer };

function parseOptions(args: readonly Buffer[]): ExpiryChange | ErrorReply {
  let change: ExpiryChange = { kind: 'keep' };
  for (let i = 1; i < args.length; i++) {
    const unit = parseExpiryUnit(args[i]!);
    if (unit !== undefined) {
      const argument = args[++i];
      // The same unit may be repeated, and the last value counts. Different units are an error.
      const clashes = change.kind === 'persist' || (change.kind === 'set' && change.unit !== unit);
      if (clashes || argument === undefined) return SYNTAX_ERROR;
      change = { kind: 'set', unit, argument };
    } else if (isKeyword(args[i]!, 'PERSIST') && change.kind !== 'set') change = { kind: 'persist' };
    else return SYNTAX_ERROR;
  }
  return change;
}

export const getex: CommandDefinition = defineCommand({
  ...ONE_KEY,
  name: 'getex',
  id: 10,
  arity: -2,
  flags: ['write', 'fast'],
  category: 'string',
  since: '6.2.0',
  summary: 'Returns the value of a key and changes when it expires.',
  syntax: 'key [EX seconds|PX milliseconds|EXAT unix-time-seconds|PXAT unix-time-milliseconds|PERSIST]',
  complexity: 'O(1)',
  keyAccess: ['both'],
  inEventualBuckets: 'read-modify-write',
  validate(args) {
    const change = parseOptions(args);
    // The time is checked only if the key exists, as in Redis.
    return change instanceof ErrorReply ? change : undefined;
  },
  timedFromArguments: 3,
  onOtherClock(args, aheadMs) {
    const translated = optionsOnOtherClock(args, 1, aheadMs);
    return translated && { definition: getex, args: translated };
  },
  execute(context, args) {
    const { keyspace } = context;
    const key = args[0]!;
    const change = parseOptions(args);
    if (change instanceof ErrorReply) return change;
    const record = keyspace.get(key);
    if (record === undefined) return null;
    if (change.kind === 'set') {
      const expiresAtMs = parseExpiryTime(change.argument, change.unit, context, true, 'getex');
      if (expiresAtMs instanceof ErrorReply) return expiresAtMs;
      if (expiresAtMs <= context.nowMs) keyspace.remove(key);
      else keyspace.setExpiry(key, expiresAtMs);
    } else if (change.kind === 'persist' && record.expiresAtMs !== 0) keyspace.setExpiry(key, 0);
    return record.value;
  },
});
