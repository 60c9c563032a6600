/**
 * The cluster map in a hello. The map can be half a megabyte, and the other side nearly always has the same one, so a hello
 * carries only its digest. A node with a different map, or none, requests the whole map with a hello of its own (`wantsMap`).
 */
import { hash32 } from '../base/slots.js';
import type { Hello } from './hello.js';

export class HelloMap {
  /** Returns this node's encoded map for its hellos, or '' if it has none. */
  readonly #own: () => string;
  #text = '';
  #digest = '';

  constructor(own: () => string) {
    this.#own = own;
  }

  /** Returns the digest of this node's map. The comparison is cheap, because the text is the same object until the map changes. */
  #ownDigest(): string {
    const text = this.#own();
    if (text !== this.#text) {
      this.#text = text;
      this.#digest = `${text.length} ${hash32(Buffer.from(text, 'utf8'))}`;
    }
    return this.#digest;
  }

  /** The hello with a digest in place of the map. */
  shortened(hello: Hello): Hello {
    return hello.map === '' ? hello : { ...hello, map: '', mapDigest: this.#ownDigest() };
  }

  /** Returns a received hello with its map filled in, or undefined if the digest does not match this node's map. */
  completed(hello: Hello): Hello | undefined {
    const { mapDigest, ...received } = hello;
    if (mapDigest === undefined) return hello;
    return mapDigest === this.#ownDigest() ? { ...received, map: this.#own() } : undefined;
  }
}
