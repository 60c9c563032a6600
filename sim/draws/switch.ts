/** A switch is a feature or a fault that a seed turns on or off. */
import type { SeededRandom } from '../env/random.js';
import type { Focus } from '../swarm.js';

export interface Switch {
  /** Probability that a seed draws it, before conflicts are resolved. */
  readonly chance: number;
  /** Draws its settings, for a cluster of this many nodes. */
  readonly on: (random: SeededRandom, nodes: number) => Focus;
  /** The settings without it. Absent if `drawSwarm` never turns it on. */
  readonly off?: Focus;
  /** A run counts in the table only if one of these counters of its result is above zero. */
  readonly counters?: readonly string[];
}

/** Draws a value in [low, high) on a logarithmic scale. */
export function drawLogarithmic(random: SeededRandom, low: number, high: number): number {
  return low * (high / low) ** random.float();
}

/** The settings that are numbers. */
export type NumericSetting = {
  [Name in keyof Focus]-?: Focus[Name] extends number | undefined ? Name : never;
}[keyof Focus];

/** Returns a switch for one setting, which is 0 when it is off. */
export function numericSwitch(
  chance: number,
  setting: NumericSetting,
  draw: (random: SeededRandom) => number,
  counters: readonly string[],
): Switch {
  return {
    chance,
    on: (random) => ({ [setting]: draw(random) }),
    off: { [setting]: 0 },
    ...(counters.length > 0 ? { counters } : {}),
  };
}
