/** Managed clusters that keep links only between neighbours. The campaign runs the greatest size too. */
import { describe, expect, it, onTestFinished } from 'vitest';
import { simulateLargeCluster } from '../../sim/large-cluster.js';
import { patchMethod } from '../../sim/patch.js';
import { LIMITS } from '../../src/base/limits.js';
import { LeaderGossip } from '../../src/node/leader-gossip.js';
import { variants } from '../support/effort.js';

const SMALL_NODES = 16;

describe('a cluster without a full mesh', () => {
  it.each(variants([SMALL_NODES, 64, LIMITS.maxNodes]))(
    'of %i nodes survives joins and failures, and keeps few links without requests',
    async (nodes) => {
      const report = await simulateLargeCluster({ seed: '1', nodes });
      expect(report.operations).toBeGreaterThan(100);
      expect(report.meanLinks).toBeLessThan(12);
      expect(report.framesPerSecond).toBeLessThan(45);
      expect(report.timeSpreadMs).toBeLessThan(250);
    },
  );

  it('does not form when nodes ignore the gossip about leaders', async () => {
    onTestFinished(patchMethod(LeaderGossip.prototype, 'receive', () => () => {}));
    await expect(simulateLargeCluster({ seed: '1', nodes: SMALL_NODES, timeoutMs: 3000 })).rejects.toThrow(
      'timed out waiting until the cluster forms',
    );
  });
});
