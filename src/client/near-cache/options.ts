/** The options of a near cache. */
import { QuoinError } from '../../base/errors.js';
import { KnownOptions } from '../known-options.js';

export interface NearCacheOptions {
  /**
   * How long a write of another client may stay unseen, in milliseconds; at least 100. If the cluster has not confirmed the cache
   * for this long, reads go to the cluster. Default: 1000.
   */
  readonly maxStalenessMs?: number;
  /** Memory for keys and values. Keys that have not been read recently are evicted first. Default: 64 MiB. */
  readonly maxBytes?: number;
}

/** The options of one bucket handle. */
export interface HandleOptions {
  /** Answers reads from this process's memory while nothing has changed. Linearizable buckets only. Default: each read asks the cluster. */
  readonly nearCache?: NearCacheOptions | undefined;
}

export type NearCacheSettings = Required<NearCacheOptions>;

const HANDLE_OPTIONS = new KnownOptions<HandleOptions>('a handle on a bucket', { nearCache: true });
const CACHE_OPTIONS = new KnownOptions<NearCacheOptions>('nearCache', {
  maxStalenessMs: true,
  maxBytes: true,
});
const MIN_STALENESS_MS = 100;

function checked(name: keyof NearCacheOptions, value: number, least: number): number {
  if (Number.isSafeInteger(value) && value >= least) return value;
  throw new QuoinError('WRONG_ARGUMENTS', `nearCache: ${name} must be a whole number from ${least} on`);
}

/** Returns undefined if the handle has no near cache. Throws WRONG_ARGUMENTS. */
export function parseNearCacheOptions(options: HandleOptions | undefined): NearCacheSettings | undefined {
  HANDLE_OPTIONS.check(options);
  const chosen = options?.nearCache;
  if (chosen === undefined) return undefined;
  if (typeof chosen !== 'object' || chosen === null)
    throw new QuoinError('WRONG_ARGUMENTS', 'nearCache must be an object, such as { maxStalenessMs: 1000 }');
  CACHE_OPTIONS.check(chosen);
  const { maxStalenessMs = 1000, maxBytes = 64 * 1024 * 1024 } = chosen;
  return {
    maxStalenessMs: checked('maxStalenessMs', maxStalenessMs, MIN_STALENESS_MS),
    maxBytes: checked('maxBytes', maxBytes, 1),
  };
}
