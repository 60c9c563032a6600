/** The few forms of ASN.1 (DER, ITU-T X.690) that certificates use. */

const TAG = {
  boolean: 0x01,
  integer: 0x02,
  bitString: 0x03,
  octetString: 0x04,
  objectIdentifier: 0x06,
  utf8String: 0x0c,
  utcTime: 0x17,
  generalizedTime: 0x18,
  sequence: 0x30,
  set: 0x31,
} as const;

const CONTEXT = 0x80;
const CONSTRUCTED = 0x20;

function encodeLength(size: number): Buffer {
  if (size < 0x80) return Buffer.from([size]);
  const hex = size.toString(16);
  const bytes = Buffer.from(hex.length % 2 === 0 ? hex : `0${hex}`, 'hex');
  return Buffer.from([0x80 + bytes.length, ...bytes]);
}

function element(tag: number, ...contents: readonly Uint8Array[]): Buffer {
  const content = Buffer.concat(contents);
  return Buffer.concat([Buffer.from([tag]), encodeLength(content.length), content]);
}

export const derSequence = (...items: readonly Uint8Array[]): Buffer => element(TAG.sequence, ...items);
export const derSet = (...items: readonly Uint8Array[]): Buffer => element(TAG.set, ...items);
export const octetString = (bytes: Uint8Array): Buffer => element(TAG.octetString, bytes);
export const utf8String = (text: string): Buffer => element(TAG.utf8String, Buffer.from(text));
export const derBoolean = (value: boolean): Buffer => element(TAG.boolean, Buffer.from([value ? 0xff : 0]));

/** A non-negative number, given by its bytes. */
export function derInteger(bytes: Uint8Array): Buffer {
  const isNegative = (bytes[0] ?? 0) >= 0x80;
  return element(TAG.integer, isNegative ? Buffer.concat([Buffer.from([0]), bytes]) : bytes);
}

export function bitString(bytes: Uint8Array, unusedBits = 0): Buffer {
  return element(TAG.bitString, Buffer.from([unusedBits]), bytes);
}

/** Encodes a context-specific tag `[number]`, whose meaning depends on where it occurs. */
export function context(number: number, content: Uint8Array, isConstructed: boolean): Buffer {
  return element(CONTEXT + (isConstructed ? CONSTRUCTED : 0) + number, content);
}

/** Encodes an object identifier such as `1.2.840.10045.4.3.2`. */
export function objectIdentifier(dotted: string): Buffer {
  const [first = 0, second = 0, ...rest] = dotted.split('.').map(Number);
  const bytes = [first * 40 + second];
  for (const number of rest) {
    const digits = [number % 128];
    for (let left = Math.floor(number / 128); left > 0; left = Math.floor(left / 128))
      digits.unshift((left % 128) + 128);
    bytes.push(...digits);
  }
  return element(TAG.objectIdentifier, Buffer.from(bytes));
}

/** A time as in certificates (RFC 5280, 4.1.2.5): with a two-digit year before 2050. */
export function derTime(atMs: number): Buffer {
  const digits = `${new Date(atMs).toISOString().replace(/\.\d+Z$|\D/g, '')}Z`;
  return atMs < Date.UTC(2050, 0)
    ? element(TAG.utcTime, Buffer.from(digits.slice(2)))
    : element(TAG.generalizedTime, Buffer.from(digits));
}
