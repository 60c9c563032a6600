/**
 * One segment of the ordered index: the entries of an aligned range of slots in one array, and their layout.
 *
 * An entry is two 32-bit words: the top 32 bits of the key hash within the segment's range (the tag), and the record's reference;
 * reference 0 means empty.
 *
 * Invariants:
 * - entries are in the order of (key hash, key); each at its home position or right of it, with no gap in between;
 * - the last position is always empty, so that every walk ends.
 */
import { invariant } from '../../base/errors.js';
import { KEY_HASHES_PER_SLOT, SLOT_COUNT } from '../../base/slots.js';

/** Slots of one root segment: 2^7, because records keep nine low key hash bits (seven and the two below the hash). */
export const ROOT_DEPTH = 7;
export const ROOT_SLOTS = 1 << ROOT_DEPTH;
export const ROOT_COUNT = SLOT_COUNT / ROOT_SLOTS;
/** Number of different tags. */
export const TAG_SPAN = 2 ** 32;
/** A key hash multiplied by this and rounded down is its slot. */
export const SLOT_SCALE = 1 / KEY_HASHES_PER_SLOT;

export const MIN_CAPACITY = 10;
/** Number of home positions in a grown segment: enough to keep the load below MAX_LOAD until it splits. */
const FULL_CAPACITY = 2560;
/** Greatest load of a new layout, so that a segment does not grow again at once. */
const LAYOUT_LOAD = 0.64;
/** With uniform hashes nearly all searches end within this many positions, which fill one cache line. */
const LINEAR_PROBES = 8;
const QUANTILE_COUNT = 1024;
/** Memory counted for each segment beside its entries: the JavaScript objects. */
const SEGMENT_OBJECT_BYTES = 400;

/**
 * Entries of an aligned range of slots. All numbers are small integers: a floating-point field would be a separate heap object,
 * which would slow down look-ups.
 */
export interface Segment {
  readonly firstSlot: number;
  /** The range is 2^depth slots. */
  readonly depth: number;
  /** Tag, reference, tag, reference, ... */
  entries: Uint32Array;
  /** Number of home positions; the array has some more positions than these. */
  capacity: number;
  count: number;
  /** If the tags are uneven: ascending tags from 0 to `TAG_SPAN`, between any two of which lies an equal share of the home positions. */
  quantiles: Float64Array | undefined;
  /** The entries that long shifts have moved since the last layout. */
  shifted: number;
}

/** By depth: the factor that turns an offset within the range into a tag. */
const TAG_SCALES = Float64Array.from({ length: ROOT_DEPTH + 1 }, (_, depth) => 2 ** -(depth + 2));
const HOME_SCALE = 1 / TAG_SPAN;

export function getFirstKeyHash(segment: Segment): number {
  return segment.firstSlot * KEY_HASHES_PER_SLOT;
}

/** The tag of a key hash in the segment's range. */
export function computeTag(segment: Segment, keyHash: number): number {
  return ((keyHash - getFirstKeyHash(segment)) * TAG_SCALES[segment.depth]!) >>> 0;
}

/** The home position of a tag in a segment with this capacity. It never falls as the tag grows. */
export function computeHome(tag: number, capacity: number, quantiles: Float64Array | undefined): number {
  return ((quantiles === undefined ? tag * HOME_SCALE : estimateShareBelow(tag, quantiles)) * capacity) >>> 0;
}

function estimateShareBelow(tag: number, quantiles: Float64Array): number {
  let at = 0;
  for (let step = QUANTILE_COUNT >>> 1; step > 0; step >>>= 1) if (quantiles[at + step]! <= tag) at += step;
  const low = quantiles[at]!;
  return (at + (tag - low) / (quantiles[at + 1]! - low)) / QUANTILE_COUNT;
}

/** Returns the quantiles of sorted tags, or undefined if they are too few to form a long run. */
export function computeQuantiles(tags: Uint32Array): Float64Array | undefined {
  if (tags.length < QUANTILE_COUNT) return undefined;
  return Float64Array.from({ length: QUANTILE_COUNT + 1 }, (_, at) =>
    at === 0 ? 0 : (tags[Math.floor((at * tags.length) / QUANTILE_COUNT)] ?? TAG_SPAN),
  );
}

/**
 * Returns the first position from the tag's home on that is empty, or has this tag or a higher one. Keys that arrive in hash order,
 * as in a restore or a snapshot, form one run as long as their number, so the search takes doubling steps and then bisects.
 */
export function findPosition({ entries, capacity, quantiles }: Segment, tag: number): number {
  let low = computeHome(tag, capacity, quantiles);
  for (const end = low + LINEAR_PROBES; low < end; low++) if (!hasLowerTag(entries, low, tag)) return low;
  const last = (entries.length >>> 1) - 1;
  let high = low;
  for (let step = LINEAR_PROBES; hasLowerTag(entries, high, tag); step *= 2) {
    low = high + 1;
    high = Math.min(high + step, last);
  }
  // An entry behind a gap has its home behind that gap, and so a higher tag. The lower tags are therefore contiguous.
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (hasLowerTag(entries, middle, tag)) low = middle + 1;
    else high = middle;
  }
  return low;
}

function hasLowerTag(entries: Uint32Array, position: number, tag: number): boolean {
  return entries[position * 2]! < tag && entries[position * 2 + 1] !== 0;
}

/** The segments of one root range: a directory of 2^(ROOT_DEPTH - shift) entries. */
export interface Root {
  shift: number;
  segments: Segment[];
}

export const EMPTY_TAGS = new Uint32Array(0);

/** Positions right of the last home position, for entries that overflow. */
function computeTailLength(capacity: number): number {
  return 8 + (capacity >>> 6);
}

/** Length of a grown segment's array, unless entries have overflowed far. */
export const FULL_ARRAY_LENGTH = (FULL_CAPACITY + computeTailLength(FULL_CAPACITY) + 1) * 2;

/** Capacities double up to that of a grown segment, which splits; the capacity of a single slot's segment then grows in smaller steps. */
function capacityFor(count: number): number {
  if (count > FULL_CAPACITY * LAYOUT_LOAD) return Math.max(FULL_CAPACITY, Math.ceil(count / LAYOUT_LOAD));
  let capacity = MIN_CAPACITY;
  while (count > capacity * LAYOUT_LOAD) capacity *= 2;
  return capacity;
}

/** Memory that a segment takes. */
export function getSegmentBytes(segment: Segment): number {
  return segment.entries.byteLength + (segment.quantiles?.byteLength ?? 0) + SEGMENT_OBJECT_BYTES;
}

/** The entries of a segment, in order. */
export function collectEntries(segment: Segment): { tags: Uint32Array; references: Uint32Array } {
  const tags = new Uint32Array(segment.count);
  const references = new Uint32Array(segment.count);
  const entries = segment.entries;
  let count = 0;
  for (let at = 0; at < entries.length; at += 2) {
    if (entries[at + 1] === 0) continue;
    tags[count] = entries[at]!;
    references[count] = entries[at + 1]!;
    count++;
  }
  invariant(count === segment.count, 'a segment counts more or fewer entries than it holds');
  return { tags, references };
}

/**
 * Creates a segment from the entries [from, to) of sorted arrays. Capacity 0: computed from their number. `newArray` returns an
 * array of zeros.
 */
export function layOut(
  newArray: (length: number) => Uint32Array,
  firstSlot: number,
  depth: number,
  wantedCapacity: number,
  tags: Uint32Array,
  references: Uint32Array,
  from: number,
  to: number,
  quantiles?: Float64Array,
): Segment {
  const count = to - from;
  const capacity = wantedCapacity > 0 ? wantedCapacity : capacityFor(count);
  let end = 0;
  for (let i = from; i < to; i++) end = Math.max(end, computeHome(tags[i]!, capacity, quantiles)) + 1;
  // Quantiles leave hardly any home positions for tags above the present ones.
  const overflow = quantiles === undefined ? Math.max(0, end - capacity) : count;
  const tail = computeTailLength(capacity) + (overflow >>> 2);
  const entries = newArray((Math.max(capacity, end) + tail + 1) * 2);
  let next = 0;
  for (let i = from; i < to; i++) {
    const position = Math.max(next, computeHome(tags[i]!, capacity, quantiles));
    entries[position * 2] = tags[i]!;
    entries[position * 2 + 1] = references[i]!;
    next = position + 1;
  }
  return {
    firstSlot,
    depth,
    entries,
    capacity,
    count,
    quantiles,
    shifted: 0,
  };
}
