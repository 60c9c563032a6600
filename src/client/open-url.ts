/** Opens the store of a `Quoin` at the address of a running cluster. */

import { QuoinError } from '../base/errors.js';
import { AS_LISTED, type BucketOptions } from './bucket/create-bucket.js';
import { hasErrorCode } from './bucket/key-errors.js';
import { type ConnectOptions, connect } from './client.js';
import { NEVER } from './collections/waiting.js';
import { abortableDelay } from './signals.js';
import type { Store } from './store.js';

export interface OpenUrlOptions extends Omit<ConnectOptions, 'nodes'> {
  /** Buckets to create or change. Each entry applies once, and the store does not open if one cannot. */
  readonly buckets?: readonly BucketOptions[] | undefined;
}

const MAX_CREATE_ATTEMPTS = 5;
const RETRY_MS = 200;
/** Matches a scheme, or `host:port` without one. A Windows drive letter matches neither. */
const ADDRESS = /^\s*([a-z][a-z\d+.-]+:\/\/|([\w.-]{2,}|\[[\da-f:]+\]):\d+\s*(,|$))/i;

export function isClusterAddress(location: string): boolean {
  return ADDRESS.test(location) && !/^file:/i.test(location);
}

/** Throws WRONG_ARGUMENTS, as for an environment variable that is not set. */
export function parseStoreLocation(location: string | URL): string {
  const text = typeof location === 'object' ? location?.href : location;
  if (typeof text === 'string' && text.trim() !== '') return text;
  throw new QuoinError('WRONG_ARGUMENTS', `a store needs a URL or a directory, not ${JSON.stringify(text)}`);
}

async function applyListedBucket(store: Store, policy: BucketOptions, attempt = 1): Promise<void> {
  try {
    await store.createBucket(policy, AS_LISTED);
  } catch (error) {
    if (hasErrorCode(error, 'BUCKET_EXISTS'))
      throw new QuoinError('CONFIG_INVALID', error.message, { cause: error, remedy: error.remedy });
    // An election during a deploy must not fail the start of an instance.
    if (
      attempt === MAX_CREATE_ATTEMPTS ||
      !hasErrorCode(error, 'NO_LEADER', 'OUTCOME_UNKNOWN', 'STARTING', 'SHUTTING_DOWN')
    )
      throw error;
    await abortableDelay(RETRY_MS, NEVER);
    await applyListedBucket(store, policy, attempt + 1);
  }
}

/** Applies the listed buckets and returns the store, or closes it and rejects. */
export async function prepareStore<Opened extends Store>(
  store: Opened,
  buckets: readonly BucketOptions[] = [],
): Promise<Opened> {
  try {
    for (const policy of buckets) await applyListedBucket(store, policy);
    return store;
  } catch (error) {
    await store.close();
    throw error;
  }
}

/** Opens the cluster at a URL, or at several that are separated by commas. Unless `buckets` is given, the first call connects. */
export async function openUrl(
  url: string | URL,
  { buckets, ...options }: OpenUrlOptions = {},
): Promise<Store> {
  const location = parseStoreLocation(url);
  if (!isClusterAddress(location))
    throw new QuoinError(
      'WRONG_ARGUMENTS',
      "quoin/client opens a URL such as redis://host:7001; for a directory, import from 'quoin'",
    );
  return await prepareStore(connect({ ...options, nodes: [location] }), buckets);
}
