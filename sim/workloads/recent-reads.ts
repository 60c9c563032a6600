/**
 * Counters that only grow, read from replicas with bounded staleness. A read must include every increment that was acknowledged
 * at least that long before it began.
 */
import { SimulationViolation } from '../checkers/violation.js';
import { expectInteger, expectText, type SimulatedClient } from '../client.js';
import type { FinalRead, Workload } from './workload.js';

const KEYS = ['recent-1', 'recent-2', 'recent-3'];
const BOUNDS_MS = [20, 100, 500];
/** Nodes measure the age with clocks that run slightly slow or fast. */
const CLOCK_TOLERANCE = 1.2;

interface Acknowledged {
  readonly count: number;
  readonly atMs: number;
}

export class RecentReadsWorkload implements Workload {
  readonly name = 'recent-reads';
  /** Acknowledged counts by key, in the order of time and therefore also of their values. */
  readonly #acknowledged = new Map<string, Acknowledged[]>(KEYS.map((key) => [key, []]));

  operate(client: SimulatedClient, done: () => void): void {
    const key = client.random.pick(KEYS);
    const known = this.#acknowledged.get(key)!;
    if (client.random.chance(0.3)) {
      client.write('incr', [key], (result) => {
        if (result.kind === 'reply') {
          const count = expectInteger(result.reply);
          if (count > (known.at(-1)?.count ?? 0)) known.push({ count, atMs: client.nowMs });
        }
        done();
      });
      return;
    }
    const maxStalenessMs = client.random.pick(BOUNDS_MS);
    const sinceMs = client.nowMs - maxStalenessMs * CLOCK_TOLERANCE;
    const min = known.findLast(({ atMs }) => atMs < sinceMs)?.count ?? 0;
    client.read(
      'get',
      [key],
      (result) => {
        if (result.kind === 'reply')
          this.#verifyRead(key, Number(expectText(result.reply) ?? 0), min, maxStalenessMs);
        done();
      },
      undefined,
      { maxStalenessMs },
    );
  }

  #verifyRead(key: string, count: number, min: number, maxStalenessMs: number): void {
    if (count < min)
      throw new SimulationViolation(
        'recent reads',
        `${key} is ${count} in a read that may be ${maxStalenessMs} ms old, and was ${min} before`,
      );
  }

  finalReads(): readonly FinalRead[] {
    return [];
  }

  check(): void {
    // Each read is checked when it is answered.
  }
}
