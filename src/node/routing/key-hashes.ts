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
export const ALL_KEYS = 2 ** 32;

/** Returns only `ALL_KEYS` for a request that may touch any key. */
export function hashKeys({ definition, args }: Request): readonly number[] {
  // Transactions and scripts name only the key that routes them.
  if (definition === quoinExec || definition === quoinEval || definition === quoinEvalRo) return [ALL_KEYS];
  if (definition.scope !== 'keys' || definition.readsAnyKey?.(args) !== undefined) return [ALL_KEYS];
  const shape = resolveKeyShape(definition, args);
  const count = keyCount(shape, args.length);
  if (count > MAX_HASHED_KEYS) return [ALL_KEYS];
  const hashes: number[] = [];
  for (let n = 0; n < count; n++) hashes.push(hash32(args[keyIndex(shape, n)]!) | 0);
  return hashes;
}
