/** SET key value [NX | XX] [GET] [EX s | PX ms | EXAT s | PXAT ms | KEEPTTL] */

import { isKeyword, SYNTAX_ERROR } from '../../keyspace/arguments.js';
import { ErrorReply, OK } from '../../keyspace/reply.js';
import { readString } from '../../types/large-strings/chunked-string.js';
import { type CommandDefinition, defineCommand } from '../definition.js';
import {
  checkExpiry,
  type ExpiryUnit,
  optionsOnOtherClock,
  parseExpiryTime,
  parseExpiryUnit,
  putUnlessExpired,
} from '../expiry-arguments.js';
import { noteEvents } from '../noted-events.js';
import { ONE_KEY } from '../shapes.js';

interface SetOptions {
  onlyAbsent: boolean;
  onlyPresent: boolean;
  returnOld: boolean;
  keepExpiry: boolean;
  unit: ExpiryUnit | undefined;
  expiry: Buffer | undefined;
}

function parseOptions(args: readonly Buffer[]): SetOptions | ErrorReply {
  const options: SetOptions = {
    onlyAbsent: false,
    onlyPresent: false,
    returnOld: false,
    keepExpiry: false,
    unit: undefined,
    expiry: undefined,
  };
  for (let i = 2; i < args.length; i++) {
    const arg = args[i]!;
    const unit = parseExpiryUnit(arg);
    if (unit !== undefined) {
      // The same unit may be repeated, and the last value counts. Different units are an error.
      const clashes = options.keepExpiry || (options.unit !== undefined && options.unit !== unit);
      if (clashes || i + 1 >= args.length) return SYNTAX_ERROR;
      options.unit = unit;
      options.expiry = args[++i];
    } else if (isKeyword(arg, 'NX') && !options.onlyPresent) options.onlyAbsent = true;
    else if (isKeyword(arg, 'XX') && !options.onlyAbsent) options.onlyPresent = true;
    else if (isKeyword(arg, 'GET')) options.returnOld = true;
    else if (isKeyword(arg, 'KEEPTTL') && options.unit === undefined) options.keepExpiry = true;
    else return SYNTAX_ERROR;
  }
  return options;
}

export const set: CommandDefinition = defineCommand({
  ...ONE_KEY,
  name: 'set',
  id: 2,
  arity: -3,
  flags: ['write', 'denyoom'],
  category: 'string',
  since: '1.0.0',
  summary: 'Sets the value of a key, whatever it held before.',
  syntax:
    'key value [NX|XX] [GET] [EX seconds|PX milliseconds|EXAT unix-time-seconds|PXAT unix-time-milliseconds|KEEPTTL]',
  complexity: 'O(1)',
  valueAfterKey: 1,
  keyAccess: (args) => [args.slice(2).some((arg) => isKeyword(arg, 'GET')) ? 'both' : 'write'],
  inEventualBuckets: 'write',
  validate(args, level) {
    if (args.length === 2) return undefined;
    const options = parseOptions(args);
    if (options instanceof ErrorReply) return options;
    if (options.unit === undefined) return undefined;
    return checkExpiry(options.expiry!, options.unit, true, 'set', level);
  },
  timedFromArguments: 4,
  onOtherClock(args, aheadMs) {
    const translated = optionsOnOtherClock(args, 2, aheadMs);
    return translated && { definition: set, args: translated };
  },
  execute(context, args) {
    const { keyspace } = context;
    const key = args[0]!;
    const value = args[1]!;
    if (args.length === 2) {
      keyspace.put(key, value, keyspace.defaultExpiryMs());
      return OK;
    }
    const options = parseOptions(args);
    if (options instanceof ErrorReply) return options;
    let expiresAtMs = 0;
    if (options.unit !== undefined) {
      const at = parseExpiryTime(options.expiry!, options.unit, context, true, 'set');
      if (at instanceof ErrorReply) return at;
      expiresAtMs = at;
    }
    const needsOld = options.returnOld || options.onlyAbsent || options.onlyPresent || options.keepExpiry;
    const old = needsOld ? keyspace.find(key) : undefined;
    const oldValue = old !== undefined && options.returnOld ? readString(keyspace, key, old) : null;
    const refused = old === undefined ? options.onlyPresent : options.onlyAbsent;
    if (!refused) {
      if (options.keepExpiry && old !== undefined) expiresAtMs = old.expiresAtMs;
      else if (options.unit === undefined) expiresAtMs = keyspace.defaultExpiryMs();
      if (options.keepExpiry && old !== undefined && expiresAtMs !== 0) noteEvents(context, 'set');
      putUnlessExpired(context, key, value, expiresAtMs);
    }
    if (options.returnOld) return oldValue;
    return refused ? null : OK;
  },
});
