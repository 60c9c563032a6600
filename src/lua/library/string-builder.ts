/** Builds strings byte by byte. `replace` with a callback would collect all matches first, without any check of the limits. */
import type { Meter } from '../meter.js';

/** All builders share one buffer: no script code runs while a string is built. */
const CHUNK = Buffer.allocUnsafeSlow(16 * 1024);

export class StringBuilder {
  readonly #meter: Meter;
  #text = '';
  #length = 0;

  constructor(meter: Meter) {
    this.#meter = meter;
  }

  addByte(byte: number): void {
    if (this.#length === CHUNK.length) this.#flush();
    CHUNK[this.#length++] = byte;
  }

  add(text: string): void {
    for (let i = 0; i < text.length; i++) this.addByte(text.charCodeAt(i));
  }

  finish(): string {
    this.#flush();
    return this.#text;
  }

  #flush(): void {
    this.#meter.work(this.#length >> 1);
    this.#text += CHUNK.toString('latin1', 0, this.#length);
    this.#length = 0;
  }
}

/** Replaces single bytes by strings. */
export class ByteReplacer {
  readonly #pattern: RegExp;
  readonly #replacements: readonly (string | undefined)[];

  /** `pattern` matches the bytes that are replaced. */
  constructor(pattern: RegExp, replace: (character: string) => string) {
    this.#pattern = pattern;
    this.#replacements = Array.from({ length: 256 }, (_, byte) => {
      const character = String.fromCharCode(byte);
      return pattern.test(character) ? replace(character) : undefined;
    });
  }

  apply(meter: Meter, text: string): string {
    const first = text.search(this.#pattern);
    if (first === -1) return text;
    const builder = new StringBuilder(meter);
    for (let i = first; i < text.length; i++) {
      const byte = text.charCodeAt(i);
      const replacement = this.#replacements[byte];
      if (replacement === undefined) builder.addByte(byte);
      else builder.add(replacement);
    }
    return text.slice(0, first) + builder.finish();
  }
}
