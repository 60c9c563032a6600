/**
 * Slots and key hashes: where a key lives.
 *
 * A slot is `crc16(hashtag(key)) mod 16384`, exactly as Redis Cluster computes it (CRC-16/XMODEM). A key hash is the key's 48-bit
 * position on the ring: the slot in the top 14 bits, the key's 32-bit hash in the next 32, and two zero bits. So ordering by key
 * hash orders by slot first, and every slot is one range of key hashes.
 */

export const SLOT_COUNT = 16384;
/** Key hashes per slot: 2^34. */
export const KEY_HASHES_PER_SLOT = 2 ** 34;
/** One past the highest key hash. */
export const KEY_HASH_END = SLOT_COUNT * KEY_HASHES_PER_SLOT;

/** `CRC16_TABLES[k][byte]`: what a byte adds to the checksum when k more bytes follow it. */
const CRC16_TABLES = [0, 1, 2, 3].map(() => new Uint16Array(256)) as [
  Uint16Array,
  Uint16Array,
  Uint16Array,
  Uint16Array,
];
for (let byte = 0; byte < 256; byte++) {
  let crc = byte << 8;
  for (let bit = 0; bit < 8; bit++) crc = crc & 0x8000 ? (crc << 1) ^ 0x1021 : crc << 1;
  CRC16_TABLES[0][byte] = crc;
}
for (let table = 1; table < 4; table++) {
  for (let byte = 0; byte < 256; byte++) {
    const previous = CRC16_TABLES[table - 1]![byte]!;
    CRC16_TABLES[table]![byte] = (previous << 8) ^ CRC16_TABLES[0][previous >>> 8]!;
  }
}
const [CRC16_0, CRC16_1, CRC16_2, CRC16_3] = CRC16_TABLES;

/** CRC-16/XMODEM of bytes [start, end), continuing from `crc`. `crc16("123456789")` is 0x31c3. */
export function crc16(bytes: Uint8Array, start = 0, end = bytes.length, crc = 0): number {
  for (let i = start; i < end; i++) crc = ((crc << 8) & 0xffff) ^ CRC16_0[(crc >>> 8) ^ bytes[i]!]!;
  return crc;
}

const OPEN_BRACE = 0x7b;
const CLOSE_BRACE = 0x7d;

/**
 * The slot of the key in bytes [start, end), 0 to 16383. Only the part in the first non-empty `{...}` counts, when there is
 * one.
 */
export function computeSlot(bytes: Uint8Array, start = 0, end = bytes.length): number {
  let crc = 0;
  let i = start;
  // Four bytes a step (slicing by four), as long as there is no brace among them.
  for (; i + 4 <= end; i += 4) {
    const first = bytes[i]!;
    const second = bytes[i + 1]!;
    const third = bytes[i + 2]!;
    const fourth = bytes[i + 3]!;
    if (first === OPEN_BRACE || second === OPEN_BRACE || third === OPEN_BRACE || fourth === OPEN_BRACE) break;
    crc =
      CRC16_3[(crc >>> 8) ^ first]! ^ CRC16_2[(crc & 0xff) ^ second]! ^ CRC16_1[third]! ^ CRC16_0[fourth]!;
  }
  for (let open = i; open < end; open++) {
    if (bytes[open] !== OPEN_BRACE) continue;
    for (let close = open + 1; close < end; close++) {
      if (bytes[close] !== CLOSE_BRACE) continue;
      if (close > open + 1) return crc16(bytes, open + 1, close) & 0x3fff;
      break;
    }
    break;
  }
  return crc16(bytes, i, end, crc) & 0x3fff;
}

/** MurmurHash3 (x86, 32 bits, seed 0) of bytes [start, end). */
export function hash32(bytes: Uint8Array, start = 0, end = bytes.length): number {
  const length = end - start;
  const blocksEnd = start + (length & ~3);
  let hash = 0;
  let i = start;
  for (; i < blocksEnd; i += 4) {
    let k = bytes[i]! | (bytes[i + 1]! << 8) | (bytes[i + 2]! << 16) | (bytes[i + 3]! << 24);
    k = Math.imul(k, 0xcc9e2d51);
    k = (k << 15) | (k >>> 17);
    hash ^= Math.imul(k, 0x1b873593);
    hash = (hash << 13) | (hash >>> 19);
    hash = (Math.imul(hash, 5) + 0xe6546b64) | 0;
  }
  const rest = length & 3;
  if (rest > 0) {
    let k = bytes[i]!;
    if (rest > 1) k |= bytes[i + 1]! << 8;
    if (rest > 2) k |= bytes[i + 2]! << 16;
    k = Math.imul(k, 0xcc9e2d51);
    k = (k << 15) | (k >>> 17);
    hash ^= Math.imul(k, 0x1b873593);
  }
  return mix32(hash ^ length);
}

/** MurmurHash3's finalizer: spreads every input bit over the 32 output bits. */
export function mix32(value: number): number {
  let hash = value;
  hash ^= hash >>> 16;
  hash = Math.imul(hash, 0x85ebca6b);
  hash ^= hash >>> 13;
  hash = Math.imul(hash, 0xc2b2ae35);
  hash ^= hash >>> 16;
  return hash >>> 0;
}

/** Returns the key hash of the key in bytes [start, end). */
export function computeKeyHash(bytes: Uint8Array, start = 0, end = bytes.length): number {
  return computeSlot(bytes, start, end) * KEY_HASHES_PER_SLOT + hash32(bytes, start, end) * 4;
}

export function keyHashToSlot(keyHash: number): number {
  return Math.floor(keyHash / KEY_HASHES_PER_SLOT);
}

export function slotToFirstKeyHash(slot: number): number {
  return slot * KEY_HASHES_PER_SLOT;
}
