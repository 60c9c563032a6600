/**
 * Decides whether a store is *cold*: whether its lookups wait for the disk often enough that preloading pays (`preloader.ts`).
 *
 * It goes by time and not by page faults. The page guard reads without faults, and a fast disk answers sooner than a thread would.
 * A warm store times a sample of its lookups. A cold one now and then reads on the event loop, as a *probe*, until one read is slow.
 *
 * Invariant: only speed depends on this state, so a watchdog may interrupt it at any point.
 */
import type { Clock } from '../../env/env.js';
import type { FileCacheState } from '../types.js';

/** A read has missed the cache if it takes this much longer than a slow copy of its bytes. */
const MISS_MS = 0.2;
const COPIED_BYTES_PER_MS = 500_000;
/** The number is prime, so that the sample does not follow a pattern of the commands. */
const LOOKUPS_PER_SAMPLE = 17;
/** A preempted lookup is slow too, so it takes several misses, each within this many lookups of the one before. */
const MISSES_UNTIL_COLD = 4;
const MAX_LOOKUPS_BETWEEN_MISSES = 32;
const LOADS_BETWEEN_PROBES = 512;
/** Without a slow probe, the store is warm after this many fast ones, or this many requests for records that are loaded already. */
const PROBES_UNTIL_WARM = 64;
const REPEATS_UNTIL_WARM = 65_536;
/** It is also warm after this many commands in a row without a load. Keys that are in memory never lead to a probe. */
const COMMANDS_UNTIL_WARM = 65_536;

export class CacheMisses implements FileCacheState {
  isCold = false;
  readonly #clock: Pick<Clock, 'monotonicMs'>;
  readonly #onWarm: () => void;
  #lookupsUntilSample = LOOKUPS_PER_SAMPLE;
  #loadsUntilProbe = 0;
  #commandsSinceLoad = 0;
  #misses = 0;
  /** These two count from the last miss. */
  #hits = 0;
  #repeats = 0;

  constructor(clock: Pick<Clock, 'monotonicMs'>, onWarm: () => void) {
    this.#clock = clock;
    this.#onWarm = onWarm;
  }

  /** Returns the time for `endLookup`, if this lookup is to be timed. */
  beginLookup(): number | undefined {
    return this.isCold || --this.#lookupsUntilSample > 0 ? undefined : this.#clock.monotonicMs();
  }

  endLookup(beganMs: number, sizeBytes: number): void {
    if (this.hasMissed(beganMs, sizeBytes)) {
      this.#hits = 0;
      if (++this.#misses >= MISSES_UNTIL_COLD) this.#become(true);
    } else if (this.#misses > 0 && ++this.#hits >= MAX_LOOKUPS_BETWEEN_MISSES) this.#misses = 0;
    this.#lookupsUntilSample = this.#misses > 0 ? 1 : LOOKUPS_PER_SAMPLE;
  }

  hasMissed(beganMs: number, sizeBytes: number): boolean {
    return this.#clock.monotonicMs() - beganMs >= MISS_MS + sizeBytes / COPIED_BYTES_PER_MS;
  }

  /** Counts a load, and returns whether it is to be a probe. */
  beginLoad(): boolean {
    this.#commandsSinceLoad = 0;
    return --this.#loadsUntilProbe < 0;
  }

  endProbe(hasMissed: boolean): void {
    if (hasMissed) {
      this.#become(true);
      this.#loadsUntilProbe = LOADS_BETWEEN_PROBES;
    } else if (++this.#hits >= PROBES_UNTIL_WARM) this.#become(false);
  }

  noteRepeat(): void {
    if (++this.#repeats >= REPEATS_UNTIL_WARM) this.#become(false);
  }

  noteCommand(): void {
    if (this.isCold && ++this.#commandsSinceLoad >= COMMANDS_UNTIL_WARM) this.#become(false);
  }

  #become(isCold: boolean): void {
    this.isCold = isCold;
    this.#misses = 0;
    this.#hits = 0;
    this.#repeats = 0;
    this.#commandsSinceLoad = 0;
    this.#loadsUntilProbe = 0;
    if (!isCold) this.#onWarm();
  }
}
