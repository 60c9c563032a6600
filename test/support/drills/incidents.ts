/**
 * Judges the closed connections and the errors that clients meet during a drill.
 *
 * With the shipped timers on a busy machine, any node may stall, be deposed or count as cut off. So an incident is not compared
 * with the planned fault, but with what its node has logged, and with the time for which the client had waited.
 */
import { expect } from 'vitest';
import { LIMITS } from '../../../src/base/limits.js';
import type { QuoinProcess } from '../processes/fleet.js';

/** A request that has waited this long may have met its deadline. */
const DEADLINE_MS = 0.9 * LIMITS.requestTimeoutMs;
/** A request that has waited this long may have outlasted the grace of a node that stops. */
const STOP_GRACE_MS = 900;
/** The messages with which a node begins and ends a state. */
type LoggedState = readonly [begin: string, end: string];
/** Until its accept queue has been empty, a node takes new connections for ones from before its absence (`api/resp/absences.ts`). */
const ABSENT: LoggedState = ['Redis connections', 'the node has emptied its accept queue'];
const CUT_OFF: LoggedState = [
  'the node reaches no majority of a group',
  'the node reaches a majority of all groups again',
];

/** All times are those of `Date.now`, like the times in a node's log. */
export interface Incident {
  readonly description: string;
  readonly process: Pick<QuoinProcess, 'stderr' | 'terminatedAtMs'>;
  readonly connectedAtMs: number;
  /** When the oldest unanswered request was sent. */
  readonly waitedSinceMs: number;
  readonly atMs: number;
}

const readTime = (line: string): number => Date.parse(/"time":"([^"]+)"/.exec(line)?.[1] ?? '');

/** Returns whether the node was in the state at some time between `sinceMs` and the incident. */
function wasInState({ process, atMs }: Incident, [begin, end]: LoggedState, sinceMs: number): boolean {
  const lines = process.stderr.split('\n').filter((line) => line.includes(begin) || line.includes(end));
  return lines.some((line, index) => {
    if (!line.includes(begin) || readTime(line) > atMs) return false;
    const endLine = lines.slice(index).find((later) => later.includes(end));
    return endLine === undefined || readTime(endLine) >= sinceMs;
  });
}

/** Returns whether the node may have closed the connection without knowing the outcomes of its writes. */
export function isBlind(incident: Incident): boolean {
  const { process, waitedSinceMs, atMs } = incident;
  const isStopping = process.terminatedAtMs <= atMs;
  return (
    atMs - waitedSinceMs >= (isStopping ? STOP_GRACE_MS : DEADLINE_MS) ||
    wasInState(incident, CUT_OFF, waitedSinceMs)
  );
}

function hasCause(incident: Incident): boolean {
  const { process, connectedAtMs, atMs } = incident;
  return (
    process.terminatedAtMs <= atMs ||
    [ABSENT, CUT_OFF].some((state) => wasInState(incident, state, connectedAtMs))
  );
}

export class Incidents {
  readonly #all: Incident[] = [];

  noteClose(incident: Incident): void {
    this.#all.push(incident);
  }

  /** Notes an error that a retry may cure. A request that has met its deadline needs no other cause. */
  noteError(incident: Incident): void {
    if (incident.atMs - incident.waitedSinceMs < DEADLINE_MS) this.#all.push(incident);
  }

  /** Expects that the node of each incident had been absent or cut off, or was stopping. */
  check(): void {
    const needless = this.#all.filter((incident) => !hasCause(incident));
    expect(
      needless.map(({ description, atMs }) => `${new Date(atMs).toISOString()} ${description}`),
      'incidents without a cause',
    ).toEqual([]);
  }
}
