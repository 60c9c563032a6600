/** The `redis` library: commands, and what scripts return to clients. */

import { createHash } from 'node:crypto';
import { encodeLatin1 } from '../../base/encoding/short-bytes.js';
import { followsRedis7 } from '../../base/legacy/entry-rules.js';
import type { Machine } from '../machine.js';
import { formatNumber } from '../number-text.js';
import { LuaTable } from '../table.js';
import { LuaError, type LuaFunction, type LuaValue, NOTHING } from '../values.js';
import { checkNumber, checkText, registerFunctions } from './arguments.js';

export interface HostCommand {
  /** The name is in lower case. */
  readonly name: string;
  readonly args: readonly Buffer[];
}

/** The commands that a script can call. */
export interface ScriptHost {
  /** Executes a command. An error is returned as a table with the field `err`. */
  call(command: HostCommand, protocol: 2 | 3): LuaValue;
  /** Returns whether the script's user may run the command, or undefined if there is no such command. */
  allows(command: HostCommand): boolean | undefined;
}

/** The state of the running script. */
export interface RunState {
  host: ScriptHost | undefined;
  /** The RESP version, which decides how replies look to the script. */
  protocol: 2 | 3;
}

/** Enough digits for a number to round-trip, and for integers to have no exponent. */
const DIGITS_OF_ARGUMENTS = 17;
const LEVELS = ['LOG_DEBUG', 'LOG_VERBOSE', 'LOG_NOTICE', 'LOG_WARNING'];
const REPLICATION = { REPL_NONE: 0, REPL_AOF: 1, REPL_SLAVE: 2, REPL_REPLICA: 2, REPL_ALL: 3 };
/** The steps charged for a command, in addition to those for its bytes. */
const STEPS_OF_CALL = 80;

const MAX_CACHED_NAMES = 256;
/** In V8 a longer string can be a slice, which would keep its whole source alive. */
const MAX_CACHED_NAME_LENGTH = 12;

/** The host looks a name up in several tables, which is faster with the same string each time than with a new one. */
const lowerCaseNames = new Map<string, string>();

function toCommandName(text: string): string {
  if (text.length > MAX_CACHED_NAME_LENGTH) return text.toLowerCase();
  let name = lowerCaseNames.get(text);
  if (name === undefined) {
    if (lowerCaseNames.size >= MAX_CACHED_NAMES) lowerCaseNames.clear();
    name = text.toLowerCase();
    lowerCaseNames.set(text, name);
  }
  return name;
}

function errorTable(message: string): LuaTable {
  return new LuaTable([], 1).with('err', message);
}

export function addRedis(machine: Machine, runState: RunState): void {
  /** Converts the values to a command. Returns an error message if they are not a valid one. */
  const toCommand = (values: readonly LuaValue[]): HostCommand | string => {
    let name: string | undefined;
    const args: Buffer[] = [];
    for (const value of values) {
      const text = typeof value === 'number' ? formatNumber(value, DIGITS_OF_ARGUMENTS) : value;
      if (typeof text !== 'string') return 'ERR Lua redis lib command arguments must be strings or integers';
      machine.spendBytes(text.length + 64);
      if (name === undefined) name = toCommandName(text);
      else args.push(encodeLatin1(text));
    }
    return name === undefined
      ? 'ERR Please specify at least one argument for this redis lib call'
      : { name, args };
  };
  const run = (args: readonly LuaValue[]): LuaValue => {
    machine.spend(STEPS_OF_CALL);
    const command = toCommand(args);
    if (typeof command === 'string') return errorTable(command);
    const reply = runState.host?.call(command, runState.protocol);
    machine.checkTime();
    return reply;
  };
  const field = (name: string): LuaFunction => {
    return (...args) => {
      const [text] = args;
      if (args.length !== 1 || typeof text !== 'string')
        return errorTable('ERR wrong number or type of arguments');
      if (name === 'ok') return new LuaTable([], 1).with(name, text);
      machine.scan(text.length);
      return errorTable(errorText(machine.toCString(text)));
    };
  };
  const redis = registerFunctions(new LuaTable(), {
    acl_check_cmd: (...args) => {
      const command = toCommand(args);
      if (typeof command === 'string') throw machine.error(command.slice(4));
      const allowed = runState.host?.allows(command);
      if (allowed === undefined) throw machine.error('ERR Invalid command passed to redis.acl_check_cmd()');
      return allowed;
    },
    breakpoint: () => false,
    call: (...args) => {
      const reply = run(args);
      if (reply instanceof LuaTable && reply.get('err') !== undefined) throw new LuaError(reply);
      return reply;
    },
    debug: () => NOTHING,
    error_reply: field('err'),
    log: (...args) => {
      if (args.length < 2) throw machine.error('redis.log() requires two arguments or more.');
      const level = checkNumber(machine, args, 1);
      if (LEVELS[level] === undefined) throw machine.error('Invalid debug level.');
      return NOTHING;
    },
    pcall: (...args) => run(args),
    replicate_commands: () => true,
    set_repl: () => NOTHING,
    setresp: (...args) => {
      if (args.length !== 1) throw machine.error('redis.setresp() requires one argument.');
      const version = checkNumber(machine, args, 1);
      if (version !== 2 && version !== 3) throw machine.error('RESP version must be 2 or 3.');
      runState.protocol = version;
      return NOTHING;
    },
    sha1hex: (...args) => {
      const isLevel1 = !followsRedis7(machine.clusterLevel);
      if (args.length !== 1)
        throw isLevel1
          ? machine.error('wrong number of arguments')
          : new LuaError(errorTable('ERR wrong number of arguments'));
      // Redis hashes any other value as an empty string.
      const text = isLevel1 ? checkText(machine, args, 1) : (machine.toText(args[0]) ?? '');
      machine.spendBytes(4 * text.length);
      machine.spend(STEPS_OF_CALL);
      return createHash('sha1').update(text, 'latin1').digest('hex');
    },
    status_reply: field('ok'),
  });
  for (const [level, name] of LEVELS.entries()) redis.set(name, level);
  for (const [name, value] of Object.entries(REPLICATION)) redis.set(name, value);
  redis.with('REDIS_VERSION', '7.0.15').with('REDIS_VERSION_NUM', 0x070000f);
  machine.globals.set('redis', redis.lock());
}

/** An error must begin with its code, so a single-word message gets the generic `ERR`. */
function errorText(text: string): string {
  const message = text.startsWith('-') ? text.slice(1) : text;
  return message.includes(' ') ? message : `ERR ${message}`;
}
