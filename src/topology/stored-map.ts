/** A node uses a new map only once it is stored, so the reply to a change waits for that. */
import { LIMITS } from '../base/limits.js';
import type { TopologyHost } from './topology.js';

/** Resolves with whether the latest map has come into use within the request timeout. */
export function waitForStoredMap({
  known,
  conditions,
}: Pick<TopologyHost, 'known' | 'conditions'>): Promise<boolean> {
  const { latestEpoch } = known;
  return conditions.until(() => known.epoch >= latestEpoch, LIMITS.requestTimeoutMs);
}
