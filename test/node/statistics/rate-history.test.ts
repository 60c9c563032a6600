/** The requests of the last hour, in steps that are the same on all nodes. */
import { expect, test } from 'vitest';
import { quantileMs, RateSum } from '../../../src/api/http/rates.js';
import { joinRates } from '../../../src/api/status/rate-series.js';
import { ClientTraffic } from '../../../src/node/statistics/client-traffic.js';
import { DURATION_BOUNDS_MS } from '../../../src/node/statistics/durations.js';
import { KEPT_STEPS, RateHistory, STEP_MS } from '../../../src/node/statistics/rate-history.js';

class MeteredNode {
  readonly traffic = new ClientTraffic();
  readonly history = new RateHistory(this);
  nowMs = 1000 * STEP_MS;

  clusterTimeMs(): number {
    return this.nowMs;
  }

  map() {
    return { buckets: [] };
  }

  /** Time passes, as the node's ticks see it. */
  pass(steps: number): void {
    for (let step = 0; step < steps; step++) {
      this.nowMs += STEP_MS;
      this.history.tick();
    }
  }
}

function nodeWithRequests(): MeteredNode {
  const node = new MeteredNode();
  node.history.tick();
  node.traffic.resp.reads.add(0.2);
  node.traffic.http.writes.add(3);
  node.traffic.grpc.fail('NO_LEADER');
  node.traffic.grpc.fail('WRONG_ARGUMENTS');
  node.pass(1);
  return node;
}

test('a step has the requests of all servers, and the errors that the cluster caused', () => {
  const steps = nodeWithRequests().history.from(0);
  expect(steps.map(({ step, errors }) => [step, errors])).toEqual([[1000, 1]]);
  const countsOf = (counts: readonly number[] = []): number => counts.reduce((sum, count) => sum + count, 0);
  expect([countsOf(steps[0]?.reads), countsOf(steps[0]?.writes)]).toEqual([1, 1]);
});

test('steps are forgotten after an hour, and those without requests are left out', () => {
  const node = nodeWithRequests();
  node.pass(KEPT_STEPS - 2);
  expect(node.history.from(0)).toHaveLength(1);
  node.pass(1);
  expect(node.history.from(0)).toEqual([]);
});

test('a sum over nodes has a rate for each step, also for those in which nothing happened', () => {
  const sum = new RateSum(999, 1002);
  for (const node of [nodeWithRequests(), nodeWithRequests()])
    for (const step of node.history.from(0)) sum.add(step);
  const { reads, writes, errors, readMs, fromMs, toMs } = sum.series;
  const twice = (2 * 1000) / STEP_MS;
  expect({ reads, writes, errors }).toEqual({
    reads: [0, twice, 0],
    writes: [0, twice, 0],
    errors: [0, twice, 0],
  });
  expect(readMs.p99).toEqual([null, expect.closeTo(0.25, 1), null]);
  expect([fromMs, toMs]).toEqual([999 * STEP_MS, 1002 * STEP_MS]);
});

test('a quantile lies within the bounds of its class', () => {
  const counts = [...DURATION_BOUNDS_MS, 0].map((_, index) => (index === 3 || index === 6 ? 10 : 0));
  const [median = 0, highest = 0] = [0.5, 0.99].map((fraction) => quantileMs(counts, fraction) ?? 0);
  expect(median).toBeGreaterThan(DURATION_BOUNDS_MS[2]!);
  expect(median).toBeLessThanOrEqual(DURATION_BOUNDS_MS[3]!);
  expect(highest).toBeGreaterThan(DURATION_BOUNDS_MS[5]!);
  expect(quantileMs([0, 0], 0.5)).toBeNull();
});

test('later steps go behind the known ones, and begin again when some are missing', () => {
  const at = (first: number, end: number) => ({ ...new RateSum(first, end).series, nodes: [], buckets: [] });
  const joined = joinRates(at(100, 200), at(200, 203));
  expect([joined.fromMs, joined.toMs, joined.reads.length]).toEqual([100 * STEP_MS, 203 * STEP_MS, 103]);
  expect(joinRates(at(100, 200), at(201, 203)).reads).toHaveLength(2);
  expect(joinRates(at(0, KEPT_STEPS - 1), at(KEPT_STEPS - 1, KEPT_STEPS + 5)).reads).toHaveLength(KEPT_STEPS);
});
