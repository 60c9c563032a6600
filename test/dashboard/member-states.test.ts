/** The states of members in the table of groups. */
import { expect, test } from 'vitest';
import { listMembers } from '../../src/api/status/member-states.js';
import type { GroupSummary } from '../../src/api/status/summary.js';
import { exampleOverview } from '../support/fakes/example-overview.js';

function listStates(change: Partial<GroupSummary>, down: readonly string[] = []): (string | undefined)[] {
  const { groups, nodes } = exampleOverview({ nodes: 3, down });
  const nodesById = new Map(nodes.map((node) => [node.id, node]));
  return listMembers({ ...groups[0]!, ...change }, nodesById).map(({ state }) => state);
}

test('a killed node is down, however far it is behind', () => {
  for (const n3 of [0, 50_000])
    expect(listStates({ lag: { n3 } }, ['n3'])).toEqual([undefined, undefined, 'down']);
});

test('writes in flight do not make a follower catch up', () => {
  expect(listStates({ lag: { n2: 3, n3: 50_000 } })).toEqual([undefined, undefined, 'catching up']);
});

test('a leader never catches up', () => {
  expect(listStates({ working: ['n3'] })).toEqual([undefined, 'catching up', undefined]);
});
