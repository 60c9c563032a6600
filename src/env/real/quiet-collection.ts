/**
 * Collects garbage once the process has become quiet. V8 itself does so only when it needs space: after a busy period an idle node
 * would keep its grown young generation and all unreferenced buffers for as long as it is not used.
 *
 * A collection also discards compiled code, after which requests are several times slower for a moment. So a pause between two
 * bursts of requests is no reason for one.
 *
 * It needs the flag `--expose-gc`, which `quoin up` gives its nodes.
 */

const INTERVAL_MS = 10_000;
/** Share of one processor within an interval above which the process counts as busy. Scrubbing alone takes half as much. */
const BUSY_SHARE = 0.04;
/** The time without work before the first collection. */
const QUIET_MS = 180_000;

/** After the first collection V8 still expects a high load, and keeps its young generation at full size. */
const REGULAR_COLLECTIONS = 2;

/** V8 keeps the pages that regular collections have freed, and returns them only in this one, which therefore comes last. */
const LAST_COLLECTION = { type: 'major', flavor: 'last-resort' } as const;

/** A collection is worth its cost when memory use has fallen by this much. */
const FREED_BYTES = 16 * 1024 * 1024;

/** `usedBytes`: memory that records take outside of the heap. Returns a function that stops the collections. */
export function collectWhenQuiet(usedBytes: () => number): () => void {
  const collect = globalThis.gc;
  if (collect === undefined) return () => {};
  let usedBefore = process.cpuUsage();
  let bytesBefore = usedBytes();
  let collections = 0;
  let quietMs = 0;
  const timer = setInterval(() => {
    const { user, system } = process.cpuUsage(usedBefore);
    usedBefore = process.cpuUsage();
    const isBusy = (user + system) / 1000 > INTERVAL_MS * BUSY_SHARE;
    const bytes = usedBytes();
    if (isBusy || bytes < bytesBefore - FREED_BYTES) collections = 0;
    bytesBefore = bytes;
    quietMs = isBusy ? 0 : quietMs + INTERVAL_MS;
    if (quietMs < QUIET_MS || collections > REGULAR_COLLECTIONS) return;
    if (collections++ < REGULAR_COLLECTIONS) collect();
    else collect(LAST_COLLECTION);
    // The collection itself does not count as work.
    usedBefore = process.cpuUsage();
  }, INTERVAL_MS);
  timer.unref();
  return () => clearInterval(timer);
}
