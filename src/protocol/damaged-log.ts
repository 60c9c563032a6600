/** What is left of a damaged log in which a single value is ever proposed for each index (`LogProtocol.ownedIndexes`). */
import type { HardState } from './log-core.js';

/** An `unreadable` entry certainly had the proposed value. An `unknown` one may have been empty, or may be out of date. */
export type EntryCondition = 'intact' | 'unreadable' | 'unknown';

export interface DamagedLog {
  /** The last hard state that has survived together with the entries that were written with it. */
  readonly hardState: HardState;
  /** Whether it is certain that there was no later hard state, and no entry after `lastIndex`. */
  readonly isEndKnown: boolean;
  readonly appliedIndex: number;
  readonly lastIndex: number;
  /** An intact entry is at least as new as `hardState`. After `lastIndex`, intact means that there was no entry then. */
  readonly getCondition: (index: number) => EntryCondition;
}
