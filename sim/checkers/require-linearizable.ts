/** Reports a history that is not linearizable as a simulation violation. */
import type { Operation } from '../history.js';
import { checkHistory } from './linearizability.js';
import { SimulationViolation } from './violation.js';

/** Throws when a history is not linearizable, or when the search exceeded its limit. */
export function requireLinearizable(workload: string, history: readonly Operation[]): void {
  const result = checkHistory(history);
  if (!result.ok)
    throw new SimulationViolation('linearizability', `${workload}: ${result.kind}: ${result.explanation}`);
}
