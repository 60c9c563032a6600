/** Numbers as bytes in strings, for the binary formats. */

/** Encodes the lowest `size` bytes of an integer. */
export function integerBytes(value: bigint | number, size: number, isLittle = false): string {
  if (size <= 4 && typeof value === 'number' && Number.isSafeInteger(value)) {
    let text = '';
    for (let i = 0; i < size; i++)
      text += String.fromCharCode((value >> (8 * (isLittle ? i : size - 1 - i))) & 255);
    return text;
  }
  const hex = BigInt.asUintN(8 * size, BigInt(value))
    .toString(16)
    .padStart(2 * size, '0');
  const bytes = Buffer.from(hex, 'hex');
  return (isLittle ? bytes.reverse() : bytes).toString('latin1');
}

export function readInteger(
  text: string,
  at: number,
  size: number,
  isSigned: boolean,
  isLittle = false,
): number {
  if (size <= 6 && at >= 0 && Number.isInteger(at)) {
    let sum = 0;
    for (let i = 0; i < size; i++) sum = 256 * sum + text.charCodeAt(at + (isLittle ? size - 1 - i : i));
    const range = 256 ** size;
    return isSigned && size > 0 && sum >= range / 2 ? sum - range : sum;
  }
  const bytes = Buffer.from(text.slice(at, at + size), 'latin1');
  const value = BigInt(`0x${(isLittle ? bytes.reverse() : bytes).toString('hex')}`);
  return Number(isSigned ? BigInt.asIntN(8 * size, value) : value);
}

export function floatBytes(value: number, size: number, isLittle = false): string {
  const bytes = Buffer.alloc(size);
  if (size === 4) bytes.writeFloatBE(value);
  else bytes.writeDoubleBE(value);
  return (isLittle ? bytes.reverse() : bytes).toString('latin1');
}

export function readFloat(text: string, at: number, size: number, isLittle = false): number {
  const bytes = Buffer.from(text.slice(at, at + size), 'latin1');
  if (isLittle) bytes.reverse();
  return size === 4 ? bytes.readFloatBE() : bytes.readDoubleBE();
}
