/**
 * How a test store takes the place of a `Quoin`'s own location. The two may come from different bundles of the package, so they
 * share only this interface and that of a transport.
 */
import type { BucketOptions } from '../bucket/create-bucket.js';
import type { Store } from '../store.js';

/** The key of the method that returns a `Substitution`. From that call on, the `Quoin` never opens its own location. */
export const SUBSTITUTE = Symbol.for('quoin.substitute');

const LOCATIONS = Symbol.for('quoin.substituted-locations');

/** The table is kept on `globalThis`, because a test runner may load the package again. It has one entry for each test store. */
function getLocationTable(): Map<object, string> {
  const holder: object & { [LOCATIONS]?: Map<object, string> } = globalThis;
  holder[LOCATIONS] ??= new Map();
  return holder[LOCATIONS];
}

/** Notes that a test store stands in for a location, and returns the function that ends this. */
export function noteSubstituted(location: string): () => void {
  const entry = {};
  getLocationTable().set(entry, location);
  return () => void getLocationTable().delete(entry);
}

export function isSubstituted(location: string | undefined): boolean {
  return [...getLocationTable().values()].some((substituted) => substituted === location);
}

export interface Substitution {
  /** The buckets that the `Quoin` expects. */
  readonly buckets: readonly BucketOptions[];
  /** Resolves once calls go to the store. Earlier calls wait for it. */
  use(starting: Promise<Store>): Promise<void>;
  /** Ends the workers, watches, locks and schedules. The handles stay valid. */
  reset(): void;
  clearNearCaches(): void;
  /** Later calls reject with CLOSED. */
  stop(): void;
}
