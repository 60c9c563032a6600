/**
 * Runs of equal values in a table with one value for each slot. Most tables are one run, and a loop over all slots costs a starting
 * node milliseconds, because V8 first interprets and then compiles it.
 */

type SlotValues = Uint8Array | Uint16Array | Float64Array;

/** Returns whether all slots have the same value, which is so if the table equals itself shifted by one slot. */
export function isOneRun(values: SlotValues): boolean {
  const bytes = Buffer.from(values.buffer, values.byteOffset, values.byteLength);
  return bytes.subarray(values.BYTES_PER_ELEMENT).equals(bytes.subarray(0, -values.BYTES_PER_ELEMENT));
}
