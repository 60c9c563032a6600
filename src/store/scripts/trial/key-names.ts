/**
 * Converts keys to the latin-1 strings by which an overlay finds them. Scripts use the same few keys again and again, and comparing
 * a key with a cached string is cheaper than decoding a new one, which each map then has to hash and compare.
 */

const CACHE_SIZE = 512;
const MAX_CACHED_BYTES = 96;

/** The last name for each remainder of a key hash. */
const names = new Array<string>(CACHE_SIZE).fill('');

function isNameOfKey(name: string, key: Buffer): boolean {
  if (name.length !== key.length) return false;
  for (let i = name.length - 1; i >= 0; i--) if (name.charCodeAt(i) !== key[i]) return false;
  return true;
}

export function decodeKeyName(keyHash: number, key: Buffer): string {
  if (key.length > MAX_CACHED_BYTES) return key.toString('latin1');
  // The lowest two bits of a key hash are zero.
  const index = (keyHash >>> 2) % CACHE_SIZE;
  if (!isNameOfKey(names[index]!, key)) names[index] = key.toString('latin1');
  return names[index]!;
}
