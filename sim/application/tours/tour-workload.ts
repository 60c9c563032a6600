/** Runs tours side by side, among the final reads. */
import type { SeededRandom } from '../../env/random.js';
import type { FinalRead, Workload } from '../../workloads/workload.js';
import { runAudit } from '../application-workload.js';
import { ApplicationInstance } from '../instance.js';
import type { ApplicationWorld } from '../world.js';
import { Tour, type TourScripts } from './tour.js';

type NamedScript = readonly [checker: string, script: TourScripts[string]];

export class TourWorkload implements Workload {
  readonly name = 'tours';
  readonly #world: ApplicationWorld;
  readonly #scripts: readonly NamedScript[];
  readonly #warnings: readonly string[];
  readonly #random: SeededRandom;
  readonly #instances: ApplicationInstance[] = [];

  constructor(
    world: ApplicationWorld,
    scripts: readonly NamedScript[],
    warnings: readonly string[],
    random: SeededRandom,
  ) {
    this.#world = world;
    this.#scripts = scripts;
    this.#warnings = warnings;
    this.#random = random;
  }

  get counters(): Readonly<Record<string, number>> {
    return this.#world.counters;
  }

  operate(): void {
    // The workload has no clients.
  }

  finalReads(): readonly FinalRead[] {
    return this.#scripts.map(([checker, script]) => (_client, done) => {
      const name = 'a tour';
      const random = this.#random.fork(`${checker}/${this.#world.nowMs}`);
      const instance = new ApplicationInstance(this.#world, name, random);
      this.#instances.push(instance);
      const travel = async (): Promise<void> => {
        await new Tour(instance, checker, this.#warnings).run(script);
        this.#world.count('checkedTours');
      };
      runAudit(this.#world, instance, travel, done);
    });
  }

  check(): void {
    // Each tour has checked its results.
  }

  killInstances(): void {
    for (const instance of this.#instances.splice(0)) instance.kill();
  }
}
