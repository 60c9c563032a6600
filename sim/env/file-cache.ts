/** The file cache of a simulated store. It decides only which preloads wait, and for how long: lookups never take time. */
import type { FileCacheState } from '../../src/engine/types.js';
import type { Clock } from '../../src/env/env.js';

export class SimulatedFileCache implements FileCacheState {
  readonly #clock: Pick<Clock, 'setTimer'>;
  /** Draws the time that it takes to load a key, or 0 if the key is cached. The store is warm without it. */
  drawLoadMs: ((key: Buffer) => number) | undefined;
  isClosed = false;

  constructor(clock: Pick<Clock, 'setTimer'>) {
    this.#clock = clock;
  }

  get isCold(): boolean {
    return this.drawLoadMs !== undefined;
  }

  /** Returns false if the key is cached. */
  load(key: Buffer, onLoaded: () => void): boolean {
    const loadMs = this.drawLoadMs?.(key) ?? 0;
    if (loadMs === 0) return false;
    this.#clock.setTimer(loadMs, () => {
      if (!this.isClosed) onLoaded();
    });
    return true;
  }
}
