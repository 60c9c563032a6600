import { expect, test } from 'vitest';
import { Power } from '../../../sim/faults/power.js';

test.each([
  ['runs', { retired: false, isLeaving: false }, 'lose'],
  ['has left the cluster', { retired: true, isLeaving: true }, 'lose'],
  ['stays away for good', { retired: true, isLeaving: false }, 'keep'],
])(
  'with deferred syncs and a third node that %s (%j), a crash will %s unsynced writes',
  (_name, third, mode) => {
    const nodes = [{ id: 'n1' }, { id: 'n2' }, { id: 'n3', ...third }];
    const cluster = { nodes, damage: { isSound: () => true }, nowMs: 0 };
    const power = new Power({ sync: 'never', topology: 'managed' } as never, cluster as never);
    expect(power.chooseCrashMode(nodes[0] as never, 'lose')).toBe(mode);
  },
);
