/** RESTORE key ttl serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]; the last two change nothing. */

import { hasFullDumps } from '../../base/legacy/entry-rules.js';
import { getLevel } from '../../base/levels.js';
import { isKeyword, NOT_AN_INTEGER, parseInteger, SYNTAX_ERROR } from '../../keyspace/arguments.js';
import { ErrorReply, OK } from '../../keyspace/reply.js';
import { checkNameLengths } from '../../types/collections/collection.js';
import { decodeDump, shiftFieldExpiries } from '../../types/dump/dump.js';
import { estimateDump } from '../../types/dump/dump-estimate.js';
import { listNames } from '../../types/dump/value-codec.js';
import { type CommandDefinition, defineCommand } from '../definition.js';
import { expiryOnOtherClock, PX, PXAT, parseExpiryTime } from '../expiry-arguments.js';
import { ONE_KEY } from '../shapes.js';
import { storeValue } from './dump-values.js';

const BUSY_KEY = new ErrorReply('WRONG_ARGUMENTS', 'BUSYKEY Target key name already exists.');
const NEGATIVE_TTL = ErrorReply.of('WRONG_ARGUMENTS', 'Invalid TTL value, must be >= 0');
const NEGATIVE_IDLE_TIME = ErrorReply.of('WRONG_ARGUMENTS', 'Invalid IDLETIME value, must be >= 0');
const WRONG_FREQUENCY = ErrorReply.of('WRONG_ARGUMENTS', 'Invalid FREQ value, must be >= 0 and <= 255');

interface RestoreOptions {
  replaces: boolean;
  isAbsolute: boolean;
}

function parse(args: readonly Buffer[]): RestoreOptions | ErrorReply {
  const options = { replaces: false, isAbsolute: false };
  for (let i = 3; i < args.length; i++) {
    const argument = args[i + 1];
    if (isKeyword(args[i]!, 'REPLACE')) options.replaces = true;
    else if (isKeyword(args[i]!, 'ABSTTL')) options.isAbsolute = true;
    else if (argument !== undefined && isKeyword(args[i]!, 'IDLETIME')) {
      const seconds = parseInteger(argument);
      if (seconds === undefined) return NOT_AN_INTEGER;
      if (seconds < 0) return NEGATIVE_IDLE_TIME;
      i++;
    } else if (argument !== undefined && isKeyword(args[i]!, 'FREQ')) {
      const frequency = parseInteger(argument);
      if (frequency === undefined) return NOT_AN_INTEGER;
      if (frequency < 0 || frequency > 255) return WRONG_FREQUENCY;
      i++;
    } else return SYNTAX_ERROR;
  }
  return options;
}

export const restore: CommandDefinition = defineCommand({
  ...ONE_KEY,
  name: 'restore',
  id: 55,
  arity: -4,
  flags: ['write', 'denyoom'],
  category: 'generic',
  since: '2.6.0',
  rightsCategories: ['dangerous'],
  summary: 'Creates a key from the output of DUMP.',
  syntax: 'key ttl serialized-value [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]',
  complexity: 'O(N) for N bytes or elements',
  inEventualBuckets: 'read-modify-write',
  validate(args) {
    const options = parse(args);
    return options instanceof ErrorReply ? options : undefined;
  },
  onOtherClock(args, aheadMs) {
    if (args.length < 3) return undefined;
    const options = parse(args);
    const at =
      options instanceof ErrorReply || !options.isAbsolute
        ? undefined
        : expiryOnOtherClock(args[1]!, PXAT, aheadMs);
    const dump = shiftFieldExpiries(args[2]!, aheadMs);
    if (at === undefined && dump === args[2]) return undefined;
    return { definition: restore, args: [args[0]!, at ?? args[1]!, dump, ...args.slice(3)] };
  },
  estimateElements: (sizes, args) => sizes.store(args[0], estimateDump(args[2]!)),
  execute(context, args) {
    const { keyspace, nowMs } = context;
    const [key, ttl, dump] = args as readonly [Buffer, Buffer, Buffer];
    const options = parse(args);
    if (options instanceof ErrorReply) return options;
    if (!options.replaces && keyspace.find(key) !== undefined) return BUSY_KEY;
    const time = parseInteger(ttl);
    if (time === undefined) return NOT_AN_INTEGER;
    if (time < 0) return NEGATIVE_TTL;
    const at =
      time === 0 ? 0 : parseExpiryTime(ttl, options.isAbsolute ? PXAT : PX, context, false, 'restore');
    if (at instanceof ErrorReply) return at;
    const value = decodeDump(dump, getLevel(context));
    if (value instanceof ErrorReply) return value;
    const tooLong = hasFullDumps(getLevel(context)) ? checkNameLengths(listNames(value)) : undefined;
    if (tooLong !== undefined) return tooLong;
    keyspace.remove(key);
    // As in Redis, a key that has already expired is not stored.
    if (at === 0 || at > nowMs) storeValue(context, key, value, at);
    return OK;
  },
});
