import { expect, test, vi } from 'vitest';
import { QuoinError } from '../../../src/base/errors.js';
import { SILENT_LOGGER } from '../../../src/base/logger.js';
import type { ClusterMap } from '../../../src/cluster/map.js';
import { Admissions } from '../../../src/topology/managed/admissions.js';
import { describeNode } from '../../support/fakes/fake-node.js';
import { helloOf } from '../../support/fakes/hub.js';
import { manualEnv } from '../../support/fakes/manual-env.js';

function createHost(current?: ClusterMap, bootId = '') {
  const peers = {
    silentMs: () => 0,
    keepsLinkTo: () => true,
    getBootId: () => bootId,
    probe: () => {},
    introduce: () => {},
  };
  return { env: manualEnv(), known: { current }, peers, logger: SILENT_LOGGER };
}

test.each([
  ['has been heard', 'boot', "the cluster has a node 'n1' already, which runs"],
  ['has only just become a peer', '', undefined],
])('a newcomer is judged a duplicate only on evidence: the known node %s', (_when, bootId, reason) => {
  const nodes: ClusterMap['nodes'] = [describeNode('n1')];
  const host = createHost({ nodes } as ClusterMap, bootId);
  const admissions = new Admissions(host, { addNode: vi.fn(), removeNode: vi.fn() }, { reach: vi.fn() }, []);
  const hello = helloOf('n1', { map: '', node: { ...describeNode('n1'), incarnation: 'new disk' } });
  admissions.consider(hello);
  host.env.clock.advance(6000);
  admissions.consider(hello);
  expect(admissions.getRejection('n1')?.reason).toBe(reason);
});

test.each([
  ['the cluster decides so', new QuoinError('NODE_EXISTS', 'there is such a node'), 'there is such a node'],
  ['no node can decide', new QuoinError('NO_LEADER', 'no leader'), undefined],
  ['the decision was not heard of', new QuoinError('OUTCOME_UNKNOWN', 'not confirmed in time'), undefined],
])('a node is refused when %s, and otherwise asks again', async (_when, error, reason) => {
  let count = 0;
  const addNode = (): Promise<never> => {
    count++;
    return Promise.reject(error);
  };
  const host = createHost();
  const admissions = new Admissions(
    host,
    { addNode, removeNode: () => Promise.reject(new Error('unused')) },
    { reach: () => Promise.resolve() },
    [],
  );
  for (let time = 1; time <= 2; time++) {
    admissions.consider(helloOf('n4', { map: '', node: describeNode('n4') }));
    await new Promise((resolve) => setImmediate(resolve));
    expect([count, admissions.getRejection('n4')?.reason]).toEqual([time, reason]);
  }
});
