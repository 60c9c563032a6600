/** Disks that fill up: first little space is left, then almost none, and after a while space is freed again. */
import type { SimulatedDisk } from '../env/disk.js';
import type { SeededRandom } from '../env/random.js';

/** The mean is longer than a second, because nodes check their disks once a second. */
const LOW_MEAN_MS = 1500;
const FULL_MEAN_MS = 2500;
const LOW_BYTES = 2 ** 29;
/** With some free space left, small writes still succeed. */
const LEFT_BYTES = [0, 3000, 100_000];

/** `later` calls back after a delay. */
export function fillDisks(
  disks: readonly SimulatedDisk[],
  random: SeededRandom,
  later: (delayMs: number, callback: () => void) => void,
): void {
  for (const disk of disks) disk.freeBytes = LOW_BYTES;
  later(random.exponential(LOW_MEAN_MS), () => {
    for (const disk of disks) if (disk.freeBytes <= LOW_BYTES) disk.freeBytes = random.pick(LEFT_BYTES);
    later(random.exponential(FULL_MEAN_MS), () => {
      for (const disk of disks) disk.empty();
    });
  });
}
