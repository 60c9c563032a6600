/** The keys of the bucket that most workloads use live together, while their slot moves, is lost on nodes, and these crash. */
import { expect, it } from 'vitest';
import { runSimulation } from '../../sim/run.js';
import type { Focus } from '../../sim/swarm.js';
import { variants } from '../support/effort.js';
import { runPast, SLOT_IMPORT } from './marks.js';
import { TIMEOUT_MS } from './planted-bugs.js';

const KEYS_TOGETHER: Focus = {
  keysTogether: true,
  registerClients: 4,
  counterClients: 2,
  writeOnceClients: 2,
  transferClients: 3,
  expiryClients: 1,
  eventualClients: 0,
  looseClients: 0,
  evictingClients: 0,
  moveSlotsEveryMs: 150,
  loseSlotsEveryMs: 300,
  crashEveryMs: 1000,
  thinkMeanMs: 10,
};

it.each(variants(['raft', 'mencius', 'primary'] as const))(
  'a %s bucket whose keys live together keeps its promises',
  async (replication) => {
    const focus = { ...KEYS_TOGETHER, replication };
    const result = await runSimulation({
      seed: '2',
      steps: 0,
      nodes: 4,
      focus,
      scenario: runPast(SLOT_IMPORT, 500),
    });
    expect(result.violation).toBeUndefined();
  },
  TIMEOUT_MS,
);
