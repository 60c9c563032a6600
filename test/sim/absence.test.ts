import { expect, it } from 'vitest';
import { canSpareNode } from '../../sim/absence.js';

it.each([
  ['mencius', '', false, 0, true],
  ['mencius', '', false, 1, false],
  ['raft', 'mencius', false, 1, false],
  ['raft', '', false, 1, true],
  ['raft', '', true, 0, false],
] as const)(
  "with %s and '%s', a wiped disk (%s) and %i faults of logs, a node may stay dead: %s",
  (replication, secondReplication, isAnyWiped, logFaults, expected) => {
    expect(canSpareNode({ replication, secondReplication }, { isAnyWiped, logFaults })).toBe(expected);
  },
);
