/**
 * Estimates how long scripts and transactions take, from their last runs on this node. All replicas carry out an entry without a
 * pause, so the proposer limits the expected run time of each entry: otherwise a leader would be silent for too long.
 */
import { quoinEval } from '../../../commands/internal/scripts/quoin-eval.js';
import { quoinExec } from '../../../commands/internal/scripts/quoin-exec.js';
import { getCallHash } from '../../../commands/internal/scripts/script-call.js';
import type { PendingRequest } from '../replica/pending.js';

/** An entry is full when its scripts are expected to take this long. */
export const FULL_ENTRY_MS = 50;
/** The expected run time of a script that has not run here yet. */
const UNKNOWN_MS = FULL_ENTRY_MS / 2;
/** The same script may take longer with other arguments, so a slow run is forgotten gradually. */
const KEPT_SHARE = 0.5;
const MOST_KNOWN = 1024;

type Call = Pick<PendingRequest, 'definition' | 'args'>;

/** Returns the name under which a call's cost is tracked, or undefined for a quick command. All transactions share one name. */
function toCostKey({ definition, args }: Call): string | undefined {
  if (definition === quoinEval) return getCallHash(args);
  return definition === quoinExec ? definition.name : undefined;
}

export class ScriptCosts {
  /** Run time in milliseconds by name, with the most recently run last. */
  readonly #costs = new Map<string, number>();

  expectedMs(call: Call): number {
    const name = toCostKey(call);
    return name === undefined ? 0 : (this.#costs.get(name) ?? UNKNOWN_MS);
  }

  /** Records that an entry with these commands took `tookMs`. */
  note(calls: Iterable<Call | undefined>, tookMs: number): void {
    const names: string[] = [];
    for (const call of calls) {
      const name = call && toCostKey(call);
      if (name !== undefined) names.push(name);
    }
    for (const name of new Set(names)) {
      const before = this.#costs.get(name) ?? 0;
      this.#costs.delete(name);
      this.#costs.set(name, Math.max(tookMs / names.length, before * KEPT_SHARE));
    }
    for (const name of this.#costs.keys()) {
      if (this.#costs.size <= MOST_KNOWN) break;
      this.#costs.delete(name);
    }
  }
}
