/** A replica applies an entry without a pause. When that takes long it tells its peers first, so that they do not take it for dead. */
import { isGuarded } from '../../store/trial/entry-guard.js';
import type { BusyNotices } from '../busy-notices.js';
import type { Pumped } from '../pump.js';

/** Effects of this size can be ten thousand records, which take about a tenth of a second. */
const LONG_EFFECTS_BYTES = 256 * 1024;
/** The notice assumes a slow machine: it is withdrawn as soon as the work is done. */
const MIN_NOTICE_MS = 5000;
const SLOWEST_BYTES_PER_MS = 512;

/** Returns whether the entry may be applied now. If not, the replica takes part in a later iteration of the event loop. */
export function announceLongEntry(
  replica: Pumped & { readonly host: { readonly busy: Pick<BusyNotices, 'announce'> } },
  payload: Buffer,
): boolean {
  if (payload.length < LONG_EFFECTS_BYTES || !isGuarded(payload)) return true;
  return replica.host.busy.announce(replica, MIN_NOTICE_MS + payload.length / SLOWEST_BYTES_PER_MS);
}
