/** Files of sharded stores as editors save them, and how a node parses them. */

import { describe, expect, test } from 'vitest';
import { decodeText } from '../../src/base/encoding/text.js';
import {
  formatShardFile,
  type NodeConfiguration,
  type NodeSelection,
  parseConfiguration,
  toConfigurationDocument,
} from '../../src/config/index.js';

const TEXT = `Shard:
  Name: shard0
  Index: 0
  Address: 127.0.0.2:8080
  Replicas: [127.0.0.22:8080]
---
Shard:
  Name: shard1
  Index: 1
  Address: 127.0.0.3:8080
  Replicas: [127.0.0.33:8080]
`;
const SHARDS = [
  { name: 'shard0', address: '127.0.0.2:8080', replicas: ['127.0.0.22:8080'] },
  { name: 'shard1', address: '127.0.0.3:8080', replicas: ['127.0.0.33:8080'] },
];
const [FIRST = '', SECOND = ''] = TEXT.split('---\n');

const read = (text: string, choice: NodeSelection = { shard: 'shard0' }): NodeConfiguration =>
  parseConfiguration(text, 'shards.yaml', [], choice);

test.each([
  ['as it is', TEXT],
  ['in another order, with empty documents', `---\n${SECOND}---\n${FIRST}---\n# the end\n---\n`],
  ['with tabs', TEXT.replaceAll('  ', '\t')],
  ['with tabs and spaces', TEXT.replace('  Index', '\tIndex')],
  ['with line ends of Windows', TEXT.replaceAll('\n', '\r\n')],
  [
    'with keys in another case',
    TEXT.replace('Shard:', 'shard:').replace('Name:', 'NAME:').replace('Index:', 'index:'),
  ],
  ['with numbers in quotes', TEXT.replace('Index: 1', 'Index: "1"')],
  ['with comments', `# my shards\n${TEXT.replace('Index: 0', 'Index: 0   # the first')}`],
  [
    'with braces',
    `Shard: { Name: shard0, Index: 0, Address: 127.0.0.2:8080, Replicas: 127.0.0.22:8080 }\n---\n${SECOND}`,
  ],
  ['with lists of lines', TEXT.replace(' [127.0.0.33:8080]', '\n  - 127.0.0.33:8080')],
])('reads the file %s', (_how, text) => {
  expect(read(decodeText(Buffer.from(text), 'shards.yaml')).cluster.shards).toEqual(SHARDS);
});

test('writes a file that says the same', () => {
  const shards = [{ name: 's', address: '[::1]:8080', replicas: [] }, ...SHARDS];
  expect(read(formatShardFile(shards), { shard: 's' }).cluster.shards).toEqual(shards);
});

test.each([
  [
    'a wrong key',
    TEXT.replace('Replicas: [127.0.0.33', 'Replica: [127.0.0.33'),
    'shards.yaml:11: Shard.Replica: unknown key; did you mean Replicas?',
  ],
  ['a second byte order mark', `${FIRST}---\n\ufeff${SECOND}`, 'shards.yaml:7: this line has an invisible'],
  ['a gap', TEXT.replace('Index: 1', 'Index: 2'), 'shards.yaml:9: Shard.Index: 2 leaves a gap'],
  [
    'an index twice',
    TEXT.replace('Index: 1', 'Index: 0'),
    'shards.yaml:9: Shard.Index: 0 is the index of shard0 too',
  ],
  [
    'a name twice',
    TEXT.replace('shard1', 'shard0'),
    'shards.yaml:8: Shard.Name: two nodes would be called shard0',
  ],
  [
    'an address twice',
    TEXT.replace('127.0.0.3:', '127.0.0.2:'),
    'shards.yaml:10: Shard.Address: 127.0.0.2:8080 is the address of shard0 too',
  ],
  [
    'a port that another one needs',
    TEXT.replace('127.0.0.3:8080', '127.0.0.2:9080'),
    'shards.yaml:10: Shard.Address: 127.0.0.2:9080 is the gRPC port of shard0 too',
  ],
  [
    'no port',
    TEXT.replace('127.0.0.3:8080', '127.0.0.3'),
    "shards.yaml:10: Shard.Address: '127.0.0.3' must be an address host:port",
  ],
  [
    'a port without room below',
    TEXT.replace('127.0.0.3:8080', '127.0.0.3:80'),
    'shards.yaml:10: Shard.Address: port 80 must lie between 1001 and 64535',
  ],
  ['no index', TEXT.replace('  Index: 1\n', ''), 'shards.yaml:7: Shard.Index: is missing'],
  ['no separator', FIRST + SECOND, 'shards.yaml:6:'],
])('refuses %s with line and reason', (_what, text, issue) => {
  expect(() => read(text)).toThrow(issue);
});

describe('a node', () => {
  test('has the ports that follow from its address', () => {
    expect(read(TEXT)).toMatchObject({
      node: { id: 'shard0', dataDir: '.quoin/shard0' },
      listen: { resp: '127.0.0.2:7080', http: '127.0.0.2:8080', grpc: '127.0.0.2:9080' },
      cluster: { topology: 'static', placement: 'modulo', replicas: 2 },
    });
  });

  test.each<[NodeSelection, string]>([
    [{ shard: 'shard1', replica: true }, 'shard1-replica1'],
    [{ shard: 'shard1', replica: '127.0.0.33:8080' }, 'shard1-replica1'],
    [{ shard: 'shard1', replica: true, httpAddress: '127.0.0.33:8080' }, 'shard1-replica1'],
    [{ httpAddress: '127.0.0.3:8080' }, 'shard1'],
  ])('is named by %j', (choice, id) => {
    expect(read(TEXT, choice).node.id).toBe(id);
  });

  test.each<[NodeSelection, string]>([
    [{}, 'say with --shard'],
    [{ shard: 'shrad1' }, 'did you mean shard1?'],
    [{ shard: 'shard1', replica: '127.0.0.34:8080' }, 'has the replicas 127.0.0.33:8080'],
    [{ shard: 'shard1', httpAddress: '127.0.0.33:8080' }, '--replica starts a replica'],
    [{ shard: 'shard1', engine: 'sqlite' }, '--db-type sqlite: must be memory, lmdb or rocksdb'],
  ])('is rejected if the options %j select no node', (choice, message) => {
    expect(() => read(TEXT, choice)).toThrow(message);
  });

  test('takes the names that other stores have for engines', () => {
    const engineOf = (engine: string) => read(TEXT, { shard: 'shard0', engine }).buckets[0]?.engine;
    expect(['boltdb', 'Badger', 'memory'].map(engineOf)).toEqual(['lmdb', 'rocksdb', 'memory']);
  });
});

describe('the configuration of a node', () => {
  const sections = { node: { id: 'shard1' }, cluster: { topology: 'static', shards: SHARDS } };

  test('can describe the same store as a shard file, and round-trips', () => {
    const configuration = parseConfiguration(JSON.stringify(sections), 'shards.yaml');
    const { cluster, ...rest } = read(TEXT, { shard: 'shard1' });
    const { hasShardsAlone, ...sameCluster } = cluster;
    expect(hasShardsAlone).toBe(true);
    expect(configuration).toEqual({ ...rest, cluster: sameCluster });
    expect(parseConfiguration(JSON.stringify(toConfigurationDocument(configuration)), 'shards.yaml')).toEqual(
      { ...configuration, listedBuckets: expect.any(Array) },
    );
  });

  test.each([
    [
      { ...sections, node: { id: 'n1' } },
      'node.id: must be one of shard0, shard0-replica1, shard1 and shard1-replica1',
    ],
    [{ ...sections, listen: { http: '0.0.0.0:8081' } }, 'listen.http: must have port 8080'],
    [{ cluster: { shards: SHARDS } }, 'cluster.shards: belongs to the topology static'],
    [{ cluster: { topology: 'static' } }, 'cluster.shards: is missing'],
    [
      { ...sections, cluster: { ...sections.cluster, join: ['a:1'] } },
      'cluster.join: in the topology static',
    ],
    [
      { ...sections, buckets: [{ name: 'q', replication: 'quorum' }] },
      'buckets[0].replication: the topology static cannot hold',
    ],
  ])('is rejected if its settings conflict (%#)', (value, message) => {
    expect(() => parseConfiguration(JSON.stringify(value), 'quoin.yaml')).toThrow(message);
  });
});
