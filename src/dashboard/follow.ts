/**
 * Follows the keys with a prefix. It polls for the names of changed keys instead of opening a watch, because a watch sends every
 * value, also one of 100 MB, as fast as clients write them.
 */
import type { JsonBytes } from '../api/status/key-details.js';
import type { BucketOverview } from '../api/status/overview.js';
import { encodeKeyForUrl } from './bytes.js';
import { fetchFromNode, getErrorMessage, hasStatus, sleepMs } from './http.js';
import { bucketPath } from './keys.js';

const POLL_MS = 1000;
/** Eventual buckets have no change feed, so everything is read again at this interval. */
const RELOAD_MS = 3000;

interface ChangedKeys {
  readonly keys: readonly { readonly key: JsonBytes }[];
  readonly position: string;
  readonly reset: boolean;
}

export interface KeyChangeListener {
  /** `keys` is undefined when any key may have changed. */
  onChange(keys: readonly JsonBytes[] | undefined): Promise<void>;
  /** Called after each poll, with an empty message when it has succeeded. */
  onStatus(failure: string): void;
}

/** Runs until the signal is aborted, or the user turns out to lack the permission. */
export async function followKeys(
  bucket: BucketOverview,
  prefix: JsonBytes,
  listener: KeyChangeListener,
  signal: AbortSignal,
): Promise<void> {
  let after: string | undefined;
  const poll = async (): Promise<void> => {
    const query = `prefix=${encodeKeyForUrl(prefix)}${after === undefined ? '' : `&after=${encodeURIComponent(after)}`}`;
    const response = await fetchFromNode(`${bucketPath('changed', bucket)}?${query}`, { signal });
    const { keys, position, reset } = (await response.json()) as ChangedKeys;
    if (after === undefined) await listener.onChange(undefined);
    else if (keys.length > 0) await listener.onChange(keys.map(({ key }) => key));
    after = reset ? undefined : position;
  };
  for (; !signal.aborted; await sleepMs(bucket.linearizable ? POLL_MS : RELOAD_MS)) {
    if (document.hidden) continue;
    try {
      await (bucket.linearizable ? poll() : listener.onChange(undefined));
      listener.onStatus('');
    } catch (error) {
      if (signal.aborted) return;
      listener.onStatus(getErrorMessage(error));
      if (hasStatus(error, 403)) return;
      after = undefined;
    }
  }
}
