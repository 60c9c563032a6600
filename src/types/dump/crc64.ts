/** The CRC-64 of Redis's dumps (polynomial of D. T. Jones, reflected), as two halves of 32 bits. */

/** 0xad93d23594c935a9, with its bits in reverse order. */
const [HIGH, LOW] = [0x95ac9329, 0xac4bc9b5];
const highTable = new Uint32Array(256);
const lowTable = new Uint32Array(256);
for (let byte = 0; byte < 256; byte++) {
  let high = 0;
  let low = byte;
  for (let bit = 0; bit < 8; bit++) {
    const isOdd = (low & 1) === 1;
    low = (low >>> 1) | (high << 31);
    high >>>= 1;
    if (!isOdd) continue;
    low ^= LOW;
    high ^= HIGH;
  }
  highTable[byte] = high;
  lowTable[byte] = low;
}

/** Returns the checksum as it is stored after the data: little-endian. `previous` is the checksum of the preceding bytes. */
export function crc64(bytes: Buffer, previous?: Buffer): Buffer {
  let high = previous?.readInt32LE(4) ?? 0;
  let low = previous?.readInt32LE() ?? 0;
  for (let at = 0; at < bytes.length; at++) {
    const index = (low ^ bytes[at]!) & 0xff;
    low = ((low >>> 8) | (high << 24)) ^ lowTable[index]!;
    high = (high >>> 8) ^ highTable[index]!;
  }
  const checksum = Buffer.alloc(8);
  checksum.writeUInt32LE(low >>> 0);
  checksum.writeUInt32LE(high >>> 0, 4);
  return checksum;
}
