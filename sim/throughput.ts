/** Measures how much a campaign searches in a minute of processor time, which depends less on other programs than elapsed time. */
import { FAULTS } from './draws/faults.js';
import type { Switch } from './draws/switch.js';
import type { RunResult } from './run.js';

/** Faults of single frames would outnumber all others, so they are counted separately. */
const FRAME_COUNTERS = ['drops', 'duplicates', 'reorders'];
/** These describe a fault that another counter has counted, such as the kind of a crash. */
const DETAIL_COUNTERS = ['massCrashes', 'powerLosses', 'moves', 'suspensions', 'transferFaults'];
const FAULT_COUNTERS = [
  'slips',
  ...new Set(Object.values<Switch>(FAULTS).flatMap(({ counters = [] }) => counters)),
].filter((name) => !FRAME_COUNTERS.includes(name) && !DETAIL_COUNTERS.includes(name));
const MINUTE_MICROSECONDS = 60e6;

export class Throughput {
  readonly #start = process.cpuUsage();
  readonly #totals = { seeds: 0, faults: 0, 'frame faults': 0, operations: 0 };

  add({ faults, operations }: Pick<RunResult, 'faults' | 'operations'>): void {
    this.#totals.seeds++;
    this.#totals.operations += operations;
    for (const name of FAULT_COUNTERS) this.#totals.faults += faults[name] ?? 0;
    for (const name of FRAME_COUNTERS) this.#totals['frame faults'] += faults[name] ?? 0;
  }

  format({ user, system } = process.cpuUsage(this.#start)): string {
    const minutes = (user + system) / MINUTE_MICROSECONDS;
    const rates = Object.entries(this.#totals).map(
      ([name, total]) => `${(total / minutes).toFixed(name === 'seeds' ? 1 : 0)} ${name}`,
    );
    return `per processor minute: ${rates.join(', ')} (${minutes.toFixed(2)} minutes in all)`;
  }
}
