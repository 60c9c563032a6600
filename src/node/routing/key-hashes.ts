/** Hashes the keys of a request, to find the requests of a connection that must keep their order. */
import { hash32 } from '../../base/slots.js';
import { keyCount, keyIndex, resolveKeyShape } from '../../commands/command-keys.js';
import { quoinEval } from '../../commands/internal/scripts/quoin-eval.js';
import { quoinEvalRo } from '../../commands/internal/scripts/quoin-eval-ro.js';
import { quoinExec } from '../../commands/internal/scripts/quoin-exec.js';
import type { Request } from '../../replication/request.js';

/** A request with more keys counts as touching all, which bounds the cost of checking it again and again. */
const MAX_HASHED_KEYS = 1024;
/** No key has this hash. */
export const ANY_KEY_HASH = 2 ** 32;

/** Returns only `ANY_KEY_HASH` for a request that may touch any key. */
export function hashKeys({ definition, args }: Request): readonly number[] {
  // Transactions and scripts name only the key that routes them.
  if (definition === quoinExec || definition === quoinEval || definition === quoinEvalRo)
    return [ANY_KEY_HASH];
  if (definition.scope !== 'keys' || definition.readsAnyKey?.(args) !== undefined) return [ANY_KEY_HASH];
  const shape = resolveKeyShape(definition, args);
  const count = keyCount(shape, args.length);
  if (count > MAX_HASHED_KEYS) return [ANY_KEY_HASH];
  const hashes: number[] = [];
  for (let n = 0; n < count; n++) hashes.push(hash32(args[keyIndex(shape, n)]!) | 0);
  return hashes;
}
