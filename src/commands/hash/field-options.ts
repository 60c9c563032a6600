/** The arguments of HGETEX and HSETEX. As in Redis 8.8, options may come before or after the fields. */
import { HIGHEST_LEVEL } from '../../base/levels.js';
import { isKeyword, parseInteger, quoteArg } from '../../keyspace/arguments.js';
import { ErrorReply } from '../../keyspace/reply.js';
import {
  type ExpiryClock,
  type ExpiryUnit,
  expiryOnOtherClock,
  parseExpiryUnit,
} from '../expiry-arguments.js';
import { parseFieldExpiry } from './field-expiry.js';

export interface FieldSyntax {
  readonly commandName: string;
  /** The option that is given instead of a time. */
  readonly untimedOption: 'PERSIST' | 'KEEPTTL';
  /** Each field is followed by its value, and FNX and FXX are allowed. */
  readonly hasValues: boolean;
}

export interface FieldOptions {
  /** The fields, each followed by its value if the command has values. */
  fields: readonly Buffer[];
  /** `index` is the position of the time among the arguments. */
  expiry?: { readonly atMs: number; readonly unit: ExpiryUnit; readonly index: number };
  hasUntimedOption: boolean;
  /** True for FXX and false for FNX. */
  mustExist?: boolean;
}

const ANY_TIME: ExpiryClock = { nowMs: 0, level: HIGHEST_LEVEL };
const PXAT = Buffer.from('PXAT');

function invalid(text: string): ErrorReply {
  return ErrorReply.of('WRONG_ARGUMENTS', text);
}

/** Without a `clock`, only arguments that are invalid at any time are rejected. */
export function parseFieldOptions(
  args: readonly Buffer[],
  { commandName, untimedOption, hasValues }: FieldSyntax,
  clock = ANY_TIME,
): FieldOptions | ErrorReply {
  const options: FieldOptions = { fields: [], hasUntimedOption: false };
  for (let i = 1; i < args.length; i++) {
    const [arg, next] = [args[i]!, args[i + 1]];
    const unit = parseExpiryUnit(arg);
    if (isKeyword(arg, 'FIELDS')) {
      if (options.fields.length > 0) return invalid('FIELDS keyword specified multiple times');
      const count = next && parseInteger(next);
      if (typeof count !== 'number' || count < 1) return invalid('invalid number of fields');
      const end = i + 2 + count * (hasValues ? 2 : 1);
      if (end > args.length) return invalid('wrong number of arguments');
      options.fields = args.slice(i + 2, end);
      i = end - 1;
    } else if (unit !== undefined || isKeyword(arg, untimedOption)) {
      if (options.expiry !== undefined || options.hasUntimedOption)
        return invalid(`Only one of EX, PX, EXAT, PXAT or ${untimedOption} arguments can be specified`);
      options.hasUntimedOption = unit === undefined;
      if (unit === undefined) continue;
      if (next === undefined) return invalid('missing expire time');
      const atMs = parseFieldExpiry(next, unit, clock, commandName);
      if (atMs instanceof ErrorReply) return atMs;
      options.expiry = { atMs, unit, index: ++i };
    } else if (hasValues && (isKeyword(arg, 'FNX') || isKeyword(arg, 'FXX'))) {
      if (options.mustExist !== undefined)
        return invalid('Only one of FXX or FNX arguments can be specified');
      options.mustExist = isKeyword(arg, 'FXX');
    } else return invalid(`unknown argument: ${quoteArg(arg)}`);
  }
  return options.fields.length === 0 ? invalid('missing FIELDS argument') : options;
}

/** Returns the arguments for a clock that is `aheadMs` ahead, or undefined when they have no absolute time. */
export function shiftFieldOptions(
  args: readonly Buffer[],
  syntax: FieldSyntax,
  aheadMs: number,
): readonly Buffer[] | undefined {
  const options = parseFieldOptions(args, syntax);
  if (options instanceof ErrorReply || options.expiry?.unit.absolute !== true) return undefined;
  const { index, unit } = options.expiry;
  const at = expiryOnOtherClock(args[index]!, unit, aheadMs);
  return at && args.toSpliced(index - 1, 2, PXAT, at);
}
