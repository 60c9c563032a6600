/**
 * Measures how long writes stop after the death of a leader. Writes are sent to the surviving nodes at a fixed rate, regardless
 * of earlier answers (open loop). The leader gets SIGKILL or SIGSTOP. The outage lasts from that moment until the acknowledgement
 * of the first write that was sent after it. A system with several leaders has recovered when everything that the dead node led
 * accepts writes again.
 */
import { randomInt } from 'node:crypto';
import { setTimeout as delay } from 'node:timers/promises';
import type { Table } from '../compare/table.js';
import { percentile, summarize } from '../support/statistics.js';
import { waitFor } from '../support/wait.js';

/** Interval between writes to one key. */
export const PROBE_INTERVAL_MS = 5;
/** The default of `cluster.leaderSilence`, which other systems get as their timer in a comparison. */
export const LEADER_SILENCE_MS = 400;
/** How long writes must succeed before a kill. */
const STEADY_MS = 500;
const OUTAGE_LIMIT_MS = 60_000;

/** An acknowledged write. Both times come from the same clock. */
export interface Acknowledgement {
  /** The number of the written key. There is one key for each part of the data that the victim leads. */
  readonly part: number;
  readonly sentMs: number;
  readonly acknowledgedMs: number;
}

export interface FailoverTarget {
  /** Waits until all nodes are running, picks the node to kill, and starts writing to the data that it leads. */
  prepare(onAcknowledged: (acknowledgement: Acknowledgement) => void): Promise<{
    /** Number of parts that must accept writes again. */
    readonly parts: number;
    /** The current time on the clock of the acknowledgements. */
    nowMs(): number;
    kill(): void;
    /** Ends the writes and restarts the victim. */
    restore(): Promise<void>;
  }>;
  stop(): Promise<void>;
}

/** Kills the leader once. Returns the outage in milliseconds. */
async function measureOnce(target: FailoverTarget): Promise<number> {
  let killedMs = Number.POSITIVE_INFINITY;
  const steady = new Set<number>();
  const back = new Map<number, number>();
  const round = await target.prepare(({ part, sentMs, acknowledgedMs }) => {
    if (killedMs === Number.POSITIVE_INFINITY) steady.add(part);
    else if (sentMs > killedMs && !back.has(part)) back.set(part, acknowledgedMs - killedMs);
  });
  try {
    await waitFor('writes flow before the kill', OUTAGE_LIMIT_MS, () =>
      steady.size === round.parts ? true : undefined,
    );
    // The random delay lets kills fall at any moment between two heartbeats or probes.
    await delay(STEADY_MS + randomInt(250));
    killedMs = round.nowMs();
    round.kill();
    await waitFor('writes flow after the kill', OUTAGE_LIMIT_MS, () =>
      back.size === round.parts ? true : undefined,
    );
  } finally {
    await round.restore();
  }
  return Math.max(...back.values());
}

/** Returns the outages of several kills in milliseconds. */
export async function measureFailover(
  target: FailoverTarget,
  kills: number,
  onOutage: (outageMs: number) => void,
): Promise<number[]> {
  const outages: number[] = [];
  try {
    for (let kill = 0; kill < kills; kill++) {
      const outageMs = await measureOnce(target);
      outages.push(outageMs);
      onOutage(outageMs);
    }
  } finally {
    await target.stop();
  }
  return outages;
}

/** In milliseconds, by system: one value for each kill. */
export type Outages = Record<string, number[]>;

export function failoverTable(outages: Outages): Table[] {
  return [
    {
      title: 'Leader killed by SIGKILL, or hung by SIGSTOP: ms until all that it led takes writes again',
      rows: [
        ['', 'faults', 'p50', 'least', 'greatest'],
        ...Object.entries(outages).map(([system, all]) => {
          const { min, max, count } = summarize(all);
          const figures = [percentile(all, 0.5), min, max];
          return [system, String(count), ...figures.map((ms) => String(Math.round(ms)))];
        }),
      ],
    },
  ];
}
