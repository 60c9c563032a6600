/** Entries that are expected to be slow, as on a newly started node. Each waits for a brief notice, and then takes no time. */
import { BRIEF_NOTICE_MS } from '../../src/replication/busy-notices.js';
import { ApplySpeed } from '../../src/replication/log/replica/apply-speed.js';
import type { SeededRandom } from '../env/random.js';
import { patchMethod, undoAll } from '../patch.js';

export class SlowEntries {
  count = 0;
  readonly #random: SeededRandom;
  readonly #rate: number;
  /** A replica asks again until it has its notice, so a prediction holds until the entry is applied. */
  readonly #slowReplicas = new WeakSet<ApplySpeed>();

  constructor(random: SeededRandom, rate: number) {
    this.#random = random;
    this.#rate = rate;
  }

  /** Installs the patches, and returns a function that removes them. */
  observe(): () => void {
    if (this.#rate === 0) return () => {};
    const slowReplicas = this.#slowReplicas;
    const drawNext = this.#drawNext.bind(this);
    return undoAll([
      patchMethod(
        ApplySpeed.prototype,
        'predictMs',
        (original) =>
          function (this: ApplySpeed, work) {
            return slowReplicas.has(this) ? BRIEF_NOTICE_MS : original.call(this, work);
          },
      ),
      patchMethod(
        ApplySpeed.prototype,
        'record',
        (original) =>
          function (this: ApplySpeed, work, tookMs) {
            original.call(this, work, tookMs);
            drawNext(this);
          },
      ),
    ]);
  }

  #drawNext(speed: ApplySpeed): void {
    if (this.#slowReplicas.delete(speed)) this.count++;
    if (this.#random.chance(this.#rate)) this.#slowReplicas.add(speed);
  }
}
