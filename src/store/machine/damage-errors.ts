/** An element or a chunk has an internal key, so an error about its damage names the user's key instead. */
import { namesDamagedOwner } from '../../base/legacy/entry-rules.js';
import { getLevel } from '../../base/levels.js';
import { keyCount, keyIndex, resolveKeyShape } from '../../commands/command-keys.js';
import type { CommandDefinition, ExecutionContext } from '../../commands/definition.js';
import { formatWholeKey, RecordDamaged } from '../../engine/repair/damage.js';

/** Returns what a command has thrown, reworded if it is damage in a part of one of the command's keys. */
export function nameDamagedKey(
  error: unknown,
  context: ExecutionContext,
  definition: CommandDefinition,
  args: readonly Buffer[],
): unknown {
  if (!(error instanceof RecordDamaged) || !namesDamagedOwner(getLevel(context))) return error;
  const shape = resolveKeyShape(definition, args);
  for (let n = 0; n < keyCount(shape, args.length); n++) {
    const key = args[keyIndex(shape, n)];
    if (key === undefined || context.keyspace.ownsElement?.(key, error.key) !== true) continue;
    const where = error.isLost ? 'every replica' : "this node's disk";
    // Without a version, the element may only fall into a lost range, and its key may be intact.
    const state =
      error.version === 0
        ? `may be damaged on ${where}; the log names the keys that have lost data`
        : `is damaged on ${where}`;
    return new RecordDamaged(`a part of key ${formatWholeKey(key)} ${state}`, error);
  }
  return error;
}
