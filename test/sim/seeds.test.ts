/** Whole clusters of real nodes under seeds: every guarantee holds, and a seed always reproduces the same run. */
import { describe, expect, it } from 'vitest';
import { drawSnapshotRun } from '../../sim/draws/snapshots.js';
import { runSimulation } from '../../sim/run.js';
import type { Focus } from '../../sim/swarm.js';
import { effort, variants } from '../support/effort.js';

const STEPS = effort(2500, 1500);

describe('a simulated cluster', () => {
  // A campaign runs hundreds of them.
  it.each(variants(['100', '101']))('keeps its promises under seed %s', async (seed) => {
    const result = await runSimulation({ seed, steps: STEPS, nodes: 5 });
    expect(result.violation).toBeUndefined();
    expect(result.operations).toBeGreaterThan(0);
  });

  it.each(variants([1, 2, 3, 7], 2))('keeps its promises with %i nodes', async (nodes) => {
    const result = await runSimulation({ seed: 'sizes', steps: STEPS, nodes });
    expect(result.violation).toBeUndefined();
  });

  // Outside a campaign, the controls of planted bugs and `test/replication/log/transfer` have faults during snapshots.
  it.each(variants(['1115'], 0))(
    'keeps its promises under faults during snapshots, with seed %s',
    async (seed) => {
      const result = await runSimulation({ seed, steps: 6000, ...drawSnapshotRun(seed) });
      expect(result.violation).toBeUndefined();
    },
  );

  it('keeps its promises while entries take long to apply', async () => {
    const result = await runSimulation({ seed: '1', steps: STEPS, nodes: 3, focus: { slowEntryRate: 0.2 } });
    expect(result.violation).toBeUndefined();
    expect(result.faults.slowEntries).toBeGreaterThan(0);
  });

  it('that does not form is a violation, like any broken promise', async () => {
    const focus: Focus = { disk: { syncMeanMs: 3_600_000 } };
    const { ok, violation } = await runSimulation({ seed: '1', steps: 3000, nodes: 3, focus });
    expect(ok).toBe(false);
    expect(violation?.message).toMatch(/^liveness: no cluster has formed: n1 /);
  });

  it('leaves the same trace whenever a seed is run, and another under each seed', async () => {
    const run = (seed: string) => runSimulation({ seed, steps: 1000, nodes: 3 });
    const first = await run('1');
    const other = await run('2');
    expect(await run('1')).toEqual(first);
    expect(other.trace).not.toBe(first.trace);
  });
});
