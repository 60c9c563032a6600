/** A planted bug: see `index.ts`. */
import type { Scenario } from '../scenario.js';
import type { SlipChoice } from '../slips/choice.js';
import type { Focus } from '../swarm.js';

export interface Mutation {
  readonly name: string;
  /** Describes the bug in one sentence. */
  readonly sentence: string;
  /** The checker that must catch the bug (`SimulationViolation.checker`). A run that fails otherwise has not found it. */
  readonly checker: string;
  /** The faults of runs with this bug, chosen so that it has an effect. */
  readonly focus: Focus;
  readonly scenario?: Scenario;
  /** The slip that shows the bug, in place of a focus and a scenario. */
  readonly slips?: SlipChoice;
  /** The size of the cluster, unless it is five. */
  readonly nodes?: number;
  /** The first seed to try, if small ones do not find the bug. It found the bug when this was last checked. */
  readonly firstSeed?: number;
  /** Number of steps in a run, if short runs do not find the bug. */
  readonly steps?: number;
  /** Plants the bug, and returns a function that removes it. */
  apply(): () => void;
}
