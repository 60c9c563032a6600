/**
 * Collects garbage once the process has become quiet. V8 itself does so only when it needs space: after a busy period an idle node
 * would keep its grown young generation and all unreferenced buffers for as long as it is not used.
 *
 * It needs the flag `--expose-gc`, which `quoin up` gives its nodes.
 */

const INTERVAL_MS = 10_000;
/** Share of one processor within an interval above which the process counts as busy. */
const BUSY_SHARE = 0.1;

/** After the first collection V8 still expects a high load, and keeps its young generation at full size. */
const COLLECTIONS = 2;

/** A collection is worth its cost when memory use has fallen by this much. */
const FREED_BYTES = 16 * 1024 * 1024;

/** `usedBytes`: memory that records take outside of the heap. Returns a function that stops the collections. */
export function collectWhenQuiet(usedBytes: () => number): () => void {
  const collect = globalThis.gc;
  if (collect === undefined) return () => {};
  let usedBefore = process.cpuUsage();
  let bytesBefore = usedBytes();
  let collections = 0;
  const timer = setInterval(() => {
    const { user, system } = process.cpuUsage(usedBefore);
    usedBefore = process.cpuUsage();
    const isBusy = (user + system) / 1000 > INTERVAL_MS * BUSY_SHARE;
    const bytes = usedBytes();
    if (isBusy || bytes < bytesBefore - FREED_BYTES) collections = 0;
    bytesBefore = bytes;
    if (isBusy || collections === COLLECTIONS) return;
    collections++;
    void collect();
  }, INTERVAL_MS);
  timer.unref();
  return () => clearInterval(timer);
}
