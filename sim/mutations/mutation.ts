/** A planted bug: see `index.ts`. */
import type { Focus } from '../swarm.js';

export interface Mutation {
  readonly name: string;
  /** Describes the bug in one sentence. */
  readonly sentence: string;
  /** The faults of runs with this bug, chosen so that it has an effect. */
  readonly focus: Focus;
  /** The first seed to try, if small ones do not find the bug. It found the bug when this was last checked. */
  readonly firstSeed?: number;
  /** Number of steps in a run, if short runs do not find the bug. */
  readonly steps?: number;
  /** Plants the bug, and returns a function that removes it. */
  apply(): () => void;
}
