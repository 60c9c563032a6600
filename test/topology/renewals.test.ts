import { describe, expect, test } from 'vitest';
import { SILENT_LOGGER } from '../../src/base/logger.js';
import { firstMap } from '../../src/cluster/formation.js';
import type { NodeDescription } from '../../src/cluster/map.js';
import { Renewals } from '../../src/topology/renewal/renewals.js';
import { describeNode } from '../support/fakes/fake-node.js';
import { helloOf } from '../support/fakes/hub.js';

const KNOWN: NodeDescription = { ...describeNode('n2'), incarnation: 'old' };
const MAP = firstMap({
  clusterName: 'test',
  nodes: [KNOWN],
  replicas: 1,
  placement: 'balanced',
  buckets: [],
});

function fixture(options: { silentMs?: number; fails?: boolean } = {}) {
  const renewed: string[] = [];
  let settle: () => void = () => {};
  const renewNode = (node: NodeDescription, replaces: string): Promise<NodeDescription> => {
    renewed.push(`${node.id}/${node.incarnation} for ${replaces}`);
    return new Promise((resolve, reject) => {
      settle = () => (options.fails ? reject(new Error('no leader decides')) : resolve(node));
    });
  };
  const peers = {
    keepsLinkTo: () => true,
    silentMs: () => options.silentMs ?? 2000,
  };
  const renewals = new Renewals(
    {
      env: { clock: { monotonicMs: () => 0 } },
      known: { latest: MAP },
      peers,
      conditions: { until: () => Promise.resolve(true) },
      logger: SILENT_LOGGER,
      replicas: { listLogs: () => [], survey: () => Promise.resolve(new Map()) },
      notServing: () => undefined,
    },
    renewNode,
  );
  const passing = () => new Promise((resolve) => setImmediate(resolve));
  const meet = async (incarnation: string, changes: { id?: string; map?: string } = {}) => {
    const id = changes.id ?? 'n2';
    renewals.consider(helloOf(id, { map: changes.map ?? '', node: { ...describeNode(id), incarnation } }));
    await passing();
  };
  const settled = async () => {
    settle();
    await passing();
  };
  return { renewed, meet, settled };
}

describe('a node that introduces itself', () => {
  test('under a known id and a new incarnation is let in again, once at a time', async () => {
    const { renewed, meet, settled } = fixture();
    await meet('new');
    await meet('new');
    expect(renewed).toEqual(['n2/new for old']);
    await settled();
    await meet('newer');
    expect(renewed).toEqual(['n2/new for old', 'n2/newer for old']);
  });

  test('is let in when the first attempt failed and it asks again', async () => {
    const { renewed, meet, settled } = fixture({ fails: true });
    await meet('new');
    await settled();
    await meet('new');
    expect(renewed).toEqual(['n2/new for old', 'n2/new for old']);
  });

  test('is not let in while the known incarnation speaks', async () => {
    const { renewed, meet } = fixture({ silentMs: 1999 });
    await meet('new');
    expect(renewed).toEqual([]);
  });

  test('is not let in when it has a map of its own, is known as it is, or is not a member', async () => {
    const { renewed, meet } = fixture();
    await meet('new', { map: '{}' });
    await meet('old');
    await meet('new', { id: 'n9' });
    expect(renewed).toEqual([]);
  });
});
