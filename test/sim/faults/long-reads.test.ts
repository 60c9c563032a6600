import { expect, test } from 'vitest';
import { SeededRandom } from '../../../sim/env/random.js';
import { LongReads } from '../../../sim/faults/long-reads.js';

test('no burst of long reads begins while the last one waits for a paused node, until that node restarts', () => {
  const node = { id: 'n1', server: {} };
  const timers: (() => void)[] = [];
  const cluster = {
    nodes: [node],
    nowMs: 0,
    later: (_delayMs: number, work: () => void) => timers.push(work),
    // A paused process runs no event.
    within: () => {},
  };
  const swarm = { longReadsEveryMs: 1000, electionTimeoutMs: 1000 };
  const reads = new LongReads(cluster as never, new SeededRandom('bursts'), swarm);
  const fireTimers = (): void => {
    for (let count = 0; count < 10; count++) timers.shift()!();
  };

  reads.start();
  fireTimers();
  expect(reads.bursts).toBe(1);

  node.server = {};
  fireTimers();
  expect(reads.bursts).toBe(2);
});
