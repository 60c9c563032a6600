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
/** Until its accept queue has been empty, a node takes new connections for ones from before its absence (`api/resp/absences.ts`). */
const ACCEPT_QUEUE_MS = 1000;
const ABSENT = 'Redis connections';
const CUT_OFF = 'the node reaches no majority of a group';
const IN_CONTACT = 'the node reaches a majority of all groups again';

/** All times are those of `Date.now`, like the times in a node's log. */
export interface Incident {
  readonly description: string;
  readonly process: Pick<QuoinProcess, 'stderr' | 'terminatedAtMs'>;
  readonly connectedAtMs: number;
  /** When the oldest unanswered request was sent. */
  readonly waitedSinceMs: number;
  readonly atMs: number;
}

function listLogTimes({ process }: Incident, text: string): number[] {
  const lines = process.stderr.split('\n').filter((line) => line.includes(text));
  return lines.map((line) => Date.parse(/"time":"([^"]+)"/.exec(line)?.[1] ?? ''));
}

function wasCutOff(incident: Incident, sinceMs: number): boolean {
  const endsAtMs = listLogTimes(incident, IN_CONTACT);
  return listLogTimes(incident, CUT_OFF).some(
    (startMs) => startMs <= incident.atMs && !endsAtMs.some((endMs) => startMs < endMs && endMs < sinceMs),
  );
}

/** Returns whether the node may have closed the connection without knowing the outcomes of its writes. */
export function isBlind(incident: Incident): boolean {
  const { process, waitedSinceMs, atMs } = incident;
  const isStopping = process.terminatedAtMs <= atMs;
  return (
    atMs - waitedSinceMs >= (isStopping ? STOP_GRACE_MS : DEADLINE_MS) || wasCutOff(incident, waitedSinceMs)
  );
}

function hasCause(incident: Incident): boolean {
  const { process, connectedAtMs, atMs } = incident;
  const wasAbsent = listLogTimes(incident, ABSENT).some(
    (timeMs) => timeMs <= atMs && (connectedAtMs <= timeMs || atMs - timeMs < ACCEPT_QUEUE_MS),
  );
  return process.terminatedAtMs <= atMs || wasAbsent || wasCutOff(incident, connectedAtMs);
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
