/** Listings and watches show a collection as a summary, such as `{"type":"hash","size":2}`, which is also valid JSON. */

const SUMMARY = /^\{"type":"(hash|list|set|zset|stream)","size":\d+\}$/;
const MAX_SUMMARY_BYTES = 64;

export function looksLikeSummary(value: Buffer): boolean {
  return value.length <= MAX_SUMMARY_BYTES && SUMMARY.test(value.toString('latin1'));
}

/** Adds a space to JSON that looks like a summary, so that a watcher recognizes it even after its key has changed again. */
export function distinguishFromSummary(text: string): string {
  return SUMMARY.test(text) ? `${text} ` : text;
}
