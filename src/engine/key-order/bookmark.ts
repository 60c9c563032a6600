/**
 * The position in a page where a search ended, from which a search for a later key can resume. Pushes to a list, new entries of a
 * stream and sorted batches each search for a key after the previous one, and would otherwise read their pages from the start
 * each time.
 *
 * Invariant: the entry before the bookmark has the first `sharedBefore` bytes of `#prefix`, and sorts before `#prefix`.
 */
import { copyBytes } from '../../base/encoding/short-bytes.js';

const MAX_PREFIX_BYTES = 64;

export class Bookmark {
  /** The position of an entry, or the page's size. It is 0 while the bookmark is not set. */
  at = 0;
  /** The number of entries before `at`, and the position of the last one. */
  index = 0;
  before = 0;
  #sharedBefore = 0;
  /** The first bytes of the key that was sought: those that it shares with the entry before, and one more. */
  readonly #prefix = new Uint8Array(MAX_PREFIX_BYTES);

  /** Moves the bookmark. `key` sorts after the entry at `before`, and shares `sharedBefore` bytes with it. */
  set(key: Buffer, sharedBefore: number, before: number, at: number, index: number): void {
    if (sharedBefore >= MAX_PREFIX_BYTES) return;
    // A watchdog may interrupt a search, so the bookmark is valid only once it is complete.
    this.at = 0;
    copyBytes(key, 0, sharedBefore + 1, this.#prefix, 0);
    this.#sharedBefore = sharedBefore;
    this.before = before;
    this.index = index;
    this.at = at;
  }

  /** Copies the first bytes of the entry before the bookmark. Returns false when it does not know that many. */
  copyPrefix(target: Buffer, length: number): boolean {
    if (length > this.#sharedBefore) return false;
    copyBytes(this.#prefix, 0, length, target, 0);
    return true;
  }

  /** Returns how many bytes `key` shares with the entry before the bookmark, or -1 unless the key certainly sorts after that entry. */
  match(key: Buffer): number {
    if (this.at === 0) return -1;
    const prefix = this.#prefix;
    const most = Math.min(this.#sharedBefore, key.length);
    let shared = 0;
    while (shared < most && key[shared] === prefix[shared]) shared++;
    return shared < key.length && key[shared]! >= prefix[shared]! ? shared : -1;
  }
}
