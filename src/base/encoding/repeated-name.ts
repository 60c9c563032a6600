/** Consecutive calls mostly name the same bucket and command, and converting a name takes longer than comparing it. */
export class RepeatedName {
  #text = '';
  #bytes = Buffer.alloc(0);

  /** The caller must not change the result. */
  encode(text: string): Buffer {
    if (text !== this.#text) this.#remember(text);
    return this.#bytes;
  }

  decode(bytes: Buffer): string {
    const last = this.#bytes;
    let same = 0;
    while (same < bytes.length && bytes[same] === last[same]) same++;
    if (same !== bytes.length || same !== last.length) this.#remember(bytes.toString());
    return this.#text;
  }

  #remember(text: string): void {
    this.#text = text;
    this.#bytes = Buffer.from(text);
  }
}
