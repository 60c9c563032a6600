/**
 * Finds which arguments of a command are its keys, and which slot they share. This is the only place that computes either.
 *
 * An index counts the arguments after the command's name, as `args` does. Keys are visited by number, without an array for each
 * request:
 *
 *   const shape = resolveKeyShape(definition, args);
 *   for (let n = 0; n < keyCount(shape, args.length); n++) use(args[keyIndex(shape, n)]!);
 */
import type { KeyMapping } from '../base/key-mapping.js';

/** Positions of the keys among the arguments, where the command name is position 0, as in Redis's `COMMAND`. */
export interface KeyShape {
  /** 0: the command has no keys. */
  readonly firstKey: number;
  /** Counted from the end when negative (-1 is the last argument). */
  readonly lastKey: number;
  readonly keyStep: number;
  /** Position of one extra key that precedes the others, such as the destination of ZUNIONSTORE. */
  readonly ownKey?: number;
}

/** A command whose key positions may depend on its arguments, as in `SINTERCARD numkeys key...`. */
export interface KeyedCommand extends KeyShape {
  readonly getKeyShape?: (args: readonly Buffer[]) => KeyShape;
}

/** Returns the key positions of a command. `args` excludes the command name. */
export function resolveKeyShape(command: KeyedCommand, args: readonly Buffer[]): KeyShape {
  return command.getKeyShape === undefined ? command : command.getKeyShape(args);
}

/** Returned in place of a slot: the command has no keys. */
export const NO_KEYS = -1;
/** Returned in place of a slot: the command's keys are in several slots. */
export const SEVERAL_SLOTS = -2;

/** Returns the number of keys in a command. `argumentCount` excludes the command name. */
export function keyCount({ firstKey, lastKey, keyStep, ownKey }: KeyShape, argumentCount: number): number {
  if (firstKey === 0) return 0;
  const last = lastKey < 0 ? argumentCount + 1 + lastKey : Math.min(lastKey, argumentCount);
  const own = ownKey === undefined ? 0 : 1;
  return last < firstKey ? own : own + Math.floor((last - firstKey) / keyStep) + 1;
}

/** Index of the nth key, from 0. */
export function keyIndex({ firstKey, keyStep, ownKey }: KeyShape, n: number): number {
  if (ownKey === undefined) return firstKey - 1 + n * keyStep;
  return n === 0 ? ownKey - 1 : firstKey - 1 + (n - 1) * keyStep;
}

/** The first key of a command; undefined: it has none. */
export function findFirstKey(command: KeyedCommand, args: readonly Buffer[]): Buffer | undefined {
  const shape = resolveKeyShape(command, args);
  return keyCount(shape, args.length) === 0 ? undefined : args[keyIndex(shape, 0)];
}

/**
 * Returns the slot that all keys of a command share, `NO_KEYS`, or `SEVERAL_SLOTS`. `keyMapping` maps the keys of the command's
 * bucket to slots.
 */
export function computeCommandSlot(
  keyMapping: KeyMapping,
  command: KeyedCommand,
  args: readonly Buffer[],
): number {
  const shape = resolveKeyShape(command, args);
  const count = keyCount(shape, args.length);
  if (count === 0) return NO_KEYS;
  const slot = keyMapping.computeSlot(args[keyIndex(shape, 0)]!);
  for (let n = 1; n < count; n++)
    if (keyMapping.computeSlot(args[keyIndex(shape, n)]!) !== slot) return SEVERAL_SLOTS;
  return slot;
}
