import { describe, expect, test } from 'vitest';
import { QuoinError } from '../../../src/base/errors.js';
import { SILENT_LOGGER } from '../../../src/base/logger.js';
import { firstMap } from '../../../src/cluster/formation.js';
import type { ClusterMap, NodeDescription } from '../../../src/cluster/map.js';
import type { FrameHeader } from '../../../src/peers/frame.js';
import type { Administration } from '../../../src/topology/managed/administration.js';
import type { MembersHost } from '../../../src/topology/managed/members-host.js';
import { OwnEntry } from '../../../src/topology/managed/own-entry.js';
import { describeNode } from '../../support/fakes/fake-node.js';

const KNOWN: NodeDescription = { ...describeNode('n1', 'old:7001', 'old:8001'), grpc: 'old:9001' };
const MOVED: NodeDescription = { ...KNOWN, resp: 'new:7001', http: 'new:8001', grpc: 'new:9001' };
const MAP = firstMap({
  clusterName: 'test',
  nodes: [KNOWN, describeNode('n2'), describeNode('n3')],
  replicas: 3,
  placement: 'balanced',
  buckets: [],
});

function fixture(self: NodeDescription, answer?: Partial<FrameHeader>, rejection?: QuoinError) {
  const asked: string[] = [];
  const moves: NodeDescription[] = [];
  const configured: NodeDescription[] = [];
  const warnings: string[] = [];
  let map: ClusterMap | undefined = MAP;
  let decides = false;
  const probe = (address: string, done: (answer: FrameHeader | undefined) => void): void => {
    asked.push(address);
    const header = { clusterTag: 1, from: 'n1', boot: 'other', incarnation: KNOWN.incarnation, epoch: 1 };
    done(answer === undefined ? undefined : { ...header, ...answer });
  };
  const host: MembersHost = {
    logger: { ...SILENT_LOGGER, warn: (_fields, message) => warnings.push(message) },
    known: {
      get current() {
        return map;
      },
    },
    peers: { probe, keepsLinkTo: () => true, silentMs: () => 0, introduce: () => {} },
  };
  const administration: Pick<Administration, 'moveNode' | 'configureNode'> = {
    moveNode: (node) => {
      moves.push(node);
      if (!decides) return Promise.reject(new Error('no leader decides'));
      map = { ...MAP, nodes: [node, ...MAP.nodes.slice(1)] };
      return Promise.resolve(node);
    },
    configureNode: (node) => {
      configured.push(node);
      if (rejection !== undefined) return Promise.reject(rejection);
      map = { ...MAP, epoch: 2, nodes: [node, ...MAP.nodes.slice(1)] };
      return Promise.resolve(node);
    },
  };
  const entry = new OwnEntry(host, administration, self);
  const tick = async (nowMs: number): Promise<void> => {
    entry.tick(nowMs);
    await new Promise((resolve) => setImmediate(resolve));
  };
  const decide = (): void => {
    decides = true;
  };
  return { entry, asked, moves, configured, warnings, tick, decide };
}

describe('a node that starts', () => {
  test('where the map has it sends no request', async () => {
    const { entry, asked } = fixture(KNOWN);
    await entry.check(MAP);
    expect(asked).toEqual([]);
  });

  test.each([
    ['no node answers', undefined],
    ['another node answers', { from: 'n2' }],
    ['a later incarnation answers', { incarnation: 'fresh' }],
  ])('elsewhere may go on when at its old address %s', async (_who, answer) => {
    const { entry, asked } = fixture(MOVED, answer);
    await entry.check(MAP);
    expect(asked).toEqual(['old:9001']);
  });

  test('on a copy of the data of one that runs is refused, with both addresses and what to do', async () => {
    const { entry } = fixture(MOVED, {});
    await expect(entry.check(MAP)).rejects.toMatchObject({
      code: 'WRONG_CLUSTER',
      message: expect.stringMatching(/old:9001.*new:9001/),
      remedy: expect.stringContaining('Stop one of the two processes'),
    });
  });
});

describe('a node that has moved', () => {
  test('has the map changed, retrying until a leader decides', async () => {
    const { moves, tick, decide } = fixture(MOVED);
    await tick(1000);
    await tick(1500);
    expect(moves).toHaveLength(1);
    decide();
    await tick(2000);
    await tick(9000);
    expect(moves).toEqual([MOVED, MOVED]);
  });
});

describe('a node that is configured otherwise', () => {
  test('submits its settings once, and warns which nodes still differ', async () => {
    const configured = { replicas: 5, placement: 'balanced' } as const;
    const changed = { ...KNOWN, zone: 'b', configured };
    const { configured: said, warnings, tick } = fixture(changed);
    for (const nowMs of [1000, 2000, 3000, 4000]) await tick(nowMs);
    expect(said).toEqual([changed]);
    expect(warnings).toEqual([
      'cluster.replicas is 5 here, and stays 3 until all nodes are started with the same; n2, n3 are not',
    ]);
  });

  test('warns once when the cluster refuses, and asks again only when the map has changed', async () => {
    const rejection = new QuoinError('LAST_NODE', 'it is the last one');
    const { configured, warnings, tick } = fixture(
      { ...KNOWN, roles: ['coordinator'] },
      undefined,
      rejection,
    );
    for (const nowMs of [1000, 2000, 3000]) await tick(nowMs);
    expect([configured.length, warnings]).toEqual([1, [expect.stringContaining('it is the last one')]]);
  });

  test.each([
    [{ spare: true }, 'node.spare has no effect'],
    [{ positions: [7] }, 'node.positions have no effect with the placement balanced'],
  ])('is warned of %j, which does nothing here', async (changes, warning) => {
    const { warnings, tick } = fixture({ ...KNOWN, ...changes });
    for (const nowMs of [1000, 2000, 3000]) await tick(nowMs);
    expect(warnings).toEqual([expect.stringContaining(warning)]);
  });
});
