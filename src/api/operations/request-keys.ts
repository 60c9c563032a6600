/**
 * A set of requests that can tell whether another request touches one of their keys.
 *
 * Keys are hashed only when that is asked, so a connection that only reads or only writes hashes none. Two keys with the same
 * hash count as one, and so do equal keys of different buckets: the answer errs only towards an overlap.
 */
import { hash32 } from '../../base/slots.js';
import { keyCount, keyIndex, resolveKeyShape } from '../../commands/command-keys.js';
import { quoinEval } from '../../commands/internal/scripts/quoin-eval.js';
import { quoinEvalRo } from '../../commands/internal/scripts/quoin-eval-ro.js';
import { quoinExec } from '../../commands/internal/scripts/quoin-exec.js';
import type { Request } from '../../replication/request.js';

/** A request with more keys counts as touching all, which bounds the cost of checking it again and again. */
const MAX_HASHED_KEYS = 1024;
/** No key has this hash. */
const ALL_KEYS = 2 ** 32;

function hashKeys({ definition, args }: Request): readonly number[] {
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

export class RequestKeys {
  readonly #unhashed = new Set<Request>();
  readonly #hashesByRequest = new Map<Request, readonly number[]>();
  readonly #countByHash = new Map<number, number>();

  get isEmpty(): boolean {
    return this.#unhashed.size === 0 && this.#hashesByRequest.size === 0;
  }

  add(request: Request): void {
    this.#unhashed.add(request);
  }

  delete(request: Request): void {
    if (this.#unhashed.delete(request)) return;
    this.#count(this.#hashesByRequest.get(request) ?? [], -1);
    this.#hashesByRequest.delete(request);
  }

  overlaps(request: Request): boolean {
    if (this.isEmpty) return false;
    for (const member of this.#unhashed) {
      const hashes = hashKeys(member);
      this.#unhashed.delete(member);
      this.#hashesByRequest.set(member, hashes);
      this.#count(hashes, 1);
    }
    const counts = this.#countByHash;
    return counts.has(ALL_KEYS) || hashKeys(request).some((hash) => hash === ALL_KEYS || counts.has(hash));
  }

  #count(hashes: readonly number[], change: 1 | -1): void {
    for (const hash of hashes) {
      const count = (this.#countByHash.get(hash) ?? 0) + change;
      if (count === 0) this.#countByHash.delete(hash);
      else this.#countByHash.set(hash, count);
    }
  }
}
