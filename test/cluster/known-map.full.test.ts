import { describe, expect, test } from 'vitest';
import { LIMITS } from '../../src/base/limits.js';
import { firstMap } from '../../src/cluster/formation.js';
import { KnownMap } from '../../src/cluster/known-map.js';
import type { ClusterMap } from '../../src/cluster/map.js';
import { encodeMap } from '../../src/cluster/map-codec.js';
import { DirectoryFiles } from '../../src/node/directory/directory-files.js';
import { manualEnv } from '../support/fakes/manual-env.js';
import { SPREAD_BUCKET } from '../support/nodes/nodes.js';

const FIRST = firstMap({
  clusterName: 'test',
  nodes: [
    {
      id: 'n1',
      incarnation: 'a',
      resp: 'h:1',
      http: 'h:2',
      grpc: 'h:3',
      roles: ['coordinator', 'storage'],
      weight: 1,
      zone: '',
    },
  ],
  replicas: 1,
  placement: 'balanced',
  buckets: [SPREAD_BUCKET],
});

function ofEpoch(epoch: number): ClusterMap {
  return { ...FIRST, epoch };
}

describe('the map that a node knows', () => {
  test('is found after a restart, and so is the first one, which group 0 begins with', () => {
    const { disk } = manualEnv('maps');
    disk.makeDirectory('/data');
    const known = new KnownMap(disk, '/data');
    expect(known.stored()).toBeUndefined();
    known.update(FIRST);
    known.storeFirst(FIRST);
    expect(new KnownMap(disk, '/data').stored()).toEqual({ first: FIRST, newest: FIRST });
    known.storeNewest(ofEpoch(7), new DirectoryFiles(disk), () => {});
    expect(new KnownMap(disk, '/data').stored()).toEqual({ first: FIRST, newest: ofEpoch(7) });
  });

  test('is kept when a newer one comes, as long as the latest ones fit', () => {
    const known = new KnownMap(manualEnv('earlier maps').disk, '/data');
    const latest = Math.ceil((1.5 * LIMITS.maxEarlierMapBytes) / encodeMap(FIRST).length);
    for (let epoch = 1; epoch <= latest; epoch++) known.update(ofEpoch(epoch));
    expect(known.at(latest)).toEqual(ofEpoch(latest));
    expect(known.at(latest - 1)).toEqual(ofEpoch(latest - 1));
    expect(known.at(1)).toBeUndefined();
    expect(known.at(latest + 1)).toBeUndefined();
  });

  test('is refused when a digit of its file has changed; a file of an earlier version gets its checksum', () => {
    const { disk } = manualEnv('checksums');
    disk.makeDirectory('/data');
    new KnownMap(disk, '/data').storeFirst(FIRST);
    const text = disk.read('/data/cluster.json').toString('utf8');
    disk.replace('/data/cluster.json', Buffer.from(text.replace('"epoch":1', '"epoch":2')));
    expect(() => new KnownMap(disk, '/data').stored()).toThrow(
      expect.objectContaining({
        code: 'DIRECTORY_DAMAGED',
        message: expect.stringContaining('/data/cluster.json'),
      }),
    );
    disk.replace('/data/cluster.json', encodeMap(FIRST));
    expect(new KnownMap(disk, '/data').stored()?.first).toEqual(FIRST);
    expect(disk.read('/data/cluster.json').toString('utf8')).toBe(text);
  });

  test('never goes back', () => {
    const { disk } = manualEnv('epochs');
    const known = new KnownMap(disk, '/data');
    expect(known.update(ofEpoch(3))).toBe(true);
    expect(known.update(ofEpoch(3))).toBe(false);
    expect(known.update(ofEpoch(2))).toBe(false);
    expect(known.epoch).toBe(3);
  });

  test('keeps its first map when storeFirst is called again', () => {
    const { disk } = manualEnv('first');
    disk.makeDirectory('/data');
    const known = new KnownMap(disk, '/data');
    known.storeFirst(FIRST);
    known.storeFirst(ofEpoch(9));
    expect(known.stored()?.first).toEqual(FIRST);
  });
});
