/** Short seeds: what they draw, and that each design keeps its guarantees under them. */

import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { DESIGNS, type DesignName, drawShortRun } from '../../sim/draws/designs.js';
import { drawPlainSwarm } from '../../sim/draws/plain.js';
import { SeededRandom } from '../../sim/env/random.js';
import { buildConfiguration, type NodeStart } from '../../sim/node.js';
import { runSimulation } from '../../sim/run.js';
import { buildFromValue } from '../../src/config/parse.js';
import { defaultConfiguration } from '../../src/config/types.js';
import { NodeLifecycle } from '../../src/node/lifecycle.js';
import { campaignTest } from '../support/campaign-test.js';
import { variants } from '../support/effort.js';

const OTHER_DESIGNS = (Object.keys(DESIGNS) as DesignName[]).filter((name) => name !== 'product');

function drawSeeds(design: DesignName, updates = false) {
  return Array.from({ length: 200 }, (_, seed) => {
    const run = drawShortRun(design, String(seed));
    return { ...run, ...drawPlainSwarm(new SeededRandom(String(seed)), { ...run, updates }) };
  });
}

describe.each([false, true])('the seeds of the product, with updates: %s', (updates) => {
  const seeds = drawSeeds('product', updates);
  const { buckets, cluster, storage } = defaultConfiguration();

  it('have the shipped `default`, and no bucket of another replication', () => {
    const { replication, engine, historyBytes = 0 } = buckets[0]!;
    const shipped = { replication, engine, historyBytes, sync: storage.sync, leaseReads: cluster.leaseReads };
    for (const { swarm } of seeds) {
      expect(swarm).toMatchObject({ ...shipped, keysTogether: true, hasEventualBuckets: false, logNodes: 0 });
      expect(['/', 'raft/memory']).toContain(`${swarm.secondReplication}/${swarm.secondEngine}`);
    }
    expect(seeds.some(({ swarm }) => swarm.secondEngine === 'memory')).toBe(true);
  });

  it('have one, three or five nodes, and are seldom long', () => {
    expect(new Set(seeds.map(({ nodes }) => nodes))).toEqual(new Set([1, 3, 5]));
    const long = seeds.filter(({ steps }) => steps > 20_000);
    expect(long.length).toBeGreaterThan(0);
    expect(long.length).toBeLessThan(seeds.length / 10);
  });

  it('have the shipped timers in about half of the runs', () => {
    const shipped = seeds.filter(
      ({ swarm }) =>
        swarm.electionTimeoutMs === cluster.electionTimeoutMs &&
        swarm.heartbeatIntervalMs === cluster.heartbeatIntervalMs &&
        swarm.checkpointIntervalMs === storage.checkpointIntervalMs &&
        swarm.syncStrategy === storage.syncStrategy,
    );
    expect(shipped.length / seeds.length).toBeCloseTo(0.5, 0.6);
  });
});

it('every seed has timers that a configuration file may have', () => {
  for (const { swarm } of drawSeeds('product')) {
    const start = { id: 'n1', index: 0, addresses: ['127.0.0.1:9001'], firstAddresses: [], swarm };
    const { cluster } = buildConfiguration(start as Partial<NodeStart> as NodeStart);
    const timers = {
      electionTimeout: `${cluster.electionTimeoutMs}ms`,
      heartbeatInterval: `${cluster.heartbeatIntervalMs}ms`,
      leaderSilence: `${cluster.leaderSilenceMs}ms`,
    };
    expect(() => buildFromValue({ cluster: timers }, 'the seed', undefined)).not.toThrow();
  }
});

it.each(['mencius', 'primary'] as const)('every seed of the design %s has that replication', (design) => {
  expect(new Set(drawSeeds(design).map(({ swarm }) => swarm.replication))).toEqual(new Set([design]));
});

describe('a short seed keeps every guarantee', () => {
  const setups = [
    { nodes: 1, updates: false },
    { nodes: 3, updates: false },
    { nodes: 3, updates: true },
    { nodes: 5, updates: false },
  ];

  it.each(variants(setups, 3))('of the product on $nodes nodes, with updates: $updates', async (setup) => {
    const result = await runSimulation({ seed: '2', design: 'product', steps: 10_000, ...setup });
    expect(result.violation).toBeUndefined();
    expect(result.switches).not.toContain('rare calls');
    expect(result.operations).toBeGreaterThan(0);
  });

  it('with rare calls, between which its node rests', async () => {
    const plans = vi.spyOn(NodeLifecycle.prototype, 'nextDueMs');
    onTestFinished(() => plans.mockRestore());
    const result = await runSimulation({ seed: '16', ...drawShortRun('product', '16') });
    expect(result.violation).toBeUndefined();
    expect(result.switches).toContain('rare calls');
    const { calls } = plans.mock;
    expect(calls.filter(([isAtRest]) => isAtRest).length / calls.length).toBeGreaterThan(0.2);
  });

  it('when a slot whose store was rebuilt is chosen to be lost', async () => {
    const result = await runSimulation({ seed: '31300374', ...drawShortRun('eventual', '31300374') });
    expect(result.violation).toBeUndefined();
    expect(result.switches).toEqual(expect.arrayContaining(['damaged stores', 'lost slots']));
  });

  campaignTest.each([
    ['a primary leads its last term again after its log was truncated unnoticed', 'shards', '32000064'],
    ['a primary leads its last term again after a repair of its log', 'shards', '33000090'],
    ['a node is stopped during long reads', 'eventual', '33300010'],
  ] as const)('when %s', async (_, design, seed) => {
    expect((await runSimulation({ seed, ...drawShortRun(design, seed) })).violation).toBeUndefined();
  });

  it.each(OTHER_DESIGNS)('of the design %s', async (design) => {
    const result = await runSimulation({ seed: '2', ...drawShortRun(design, '2'), nodes: 3, steps: 3000 });
    expect(result.violation).toBeUndefined();
    expect(result.switches).not.toContain('rare calls');
  });
});
