/**
 * A small file that holds the newest of a series of states, and is replaced off the event loop.
 *
 * Invariants:
 * - one write is in flight at most, and the states that arrive meanwhile share the next one;
 * - callbacks run in order and never within `store`. Without an error, their state or a later one is durable.
 */
import type { Disk } from './env.js';

type OnStored = (error: Error | undefined) => void;

export class StateFile {
  readonly #disk: Disk;
  readonly #path: string;
  #next: { bytes: Uint8Array; readonly callbacks: OnStored[] } | undefined;
  #isWriting = false;
  readonly #onSettled: (() => void)[] = [];

  constructor(disk: Disk, path: string) {
    this.#disk = disk;
    this.#path = path;
  }

  store(bytes: Uint8Array, onStored: OnStored): void {
    this.#next ??= { bytes, callbacks: [] };
    this.#next.bytes = bytes;
    this.#next.callbacks.push(onStored);
    if (!this.#isWriting) this.#writeNext();
  }

  /** Resolves when no write is in flight. A node waits for this before it unlocks its directory. */
  async settled(): Promise<void> {
    if (this.#isWriting) await new Promise<void>((resolve) => this.#onSettled.push(resolve));
  }

  #writeNext(): void {
    const next = this.#next;
    this.#next = undefined;
    this.#isWriting = next !== undefined;
    if (next === undefined) {
      for (const resolve of this.#onSettled.splice(0)) resolve();
      return;
    }
    this.#disk.replaceInBackground(this.#path, next.bytes, (error) => {
      for (const callback of next.callbacks) callback(error);
      this.#writeNext();
    });
  }
}
