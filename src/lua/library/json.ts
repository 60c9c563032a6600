/** The `cjson` library. */
import { followsRedis7 } from '../../base/legacy/entry-rules.js';
import type { Machine } from '../machine.js';
import { NULL_POINTER } from '../pointer.js';
import { LuaTable } from '../table.js';
import { isTruthy, type LuaFunction } from '../values.js';
import { checkInteger, checkText, registerFunctions } from './arguments.js';
import { JsonDecoder } from './json-decode.js';
import { JsonEncoder, type JsonSettings } from './json-encode.js';

/** Deeper tables would take too much of the stack. */
const MAX_DEPTH = 1000;
const STEPS_OF_LIBRARY = 300;

export const DEFAULT_JSON: Readonly<JsonSettings> = {
  sparseAsObject: false,
  sparseRatio: 2,
  sparseSafe: 10,
  encodeDepth: MAX_DEPTH,
  decodeDepth: MAX_DEPTH,
  precision: 14,
  invalidNumbers: 'refused',
};

export function createJson(machine: Machine, settings: JsonSettings, level: number): LuaTable {
  const oneArgument = (count: number): void => {
    if (count !== 1) throw machine.argumentError(1, 'expected 1 argument');
  };
  /** Creates the function that gets or sets a numeric setting. */
  const option = (name: 'encodeDepth' | 'decodeDepth' | 'precision', most: number): LuaFunction => {
    return (...args) => {
      if (args[0] !== undefined) {
        const value = checkInteger(machine, args, 1);
        if (value < 1 || value > most)
          throw machine.argumentError(1, `expected integer between 1 and ${most}`);
        settings[name] = value;
      }
      return settings[name];
    };
  };
  const library = registerFunctions(new LuaTable(), {
    decode: (...args) => {
      oneArgument(args.length);
      return new JsonDecoder(machine, checkText(machine, args, 1), settings.decodeDepth).decode();
    },
    decode_invalid_numbers: () => true,
    decode_max_depth: option('decodeDepth', MAX_DEPTH),
    encode: (...args) => {
      oneArgument(args.length);
      return new JsonEncoder(machine, settings).encode(args[0]);
    },
    encode_invalid_numbers: (value) => {
      if (value === 'null') settings.invalidNumbers = 'null';
      else if (value !== undefined) settings.invalidNumbers = isTruthy(value) ? 'written' : 'refused';
      return settings.invalidNumbers === 'null' ? 'null' : settings.invalidNumbers === 'written';
    },
    encode_keep_buffer: () => true,
    encode_max_depth: option('encodeDepth', MAX_DEPTH),
    encode_number_precision: option('precision', 14),
    encode_sparse_array: (...args) => {
      if (args[0] !== undefined) settings.sparseAsObject = isTruthy(args[0]);
      settings.sparseRatio = checkInteger(machine, args, 2, settings.sparseRatio);
      settings.sparseSafe = checkInteger(machine, args, 3, settings.sparseSafe);
      return [settings.sparseAsObject, settings.sparseRatio, settings.sparseSafe];
    },
  });
  if (followsRedis7(level))
    library.set('new', () => {
      machine.spend(STEPS_OF_LIBRARY);
      return createJson(machine, { ...DEFAULT_JSON }, level);
    });
  return library.with('null', NULL_POINTER).with('_NAME', 'cjson').with('_VERSION', '2.1.0');
}
