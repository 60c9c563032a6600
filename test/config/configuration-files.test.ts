/** Configuration files as people and their editors save them. */

import { expect, test } from 'vitest';
import { stringify } from 'yaml';
import { decodeText } from '../../src/base/encoding/text.js';
import { defaultConfiguration, parseConfiguration, toConfigurationDocument } from '../../src/config/index.js';

const TEXT = `# Größe: ein Knoten
node:
  id: n7
  zone: "a b"
buckets:
  - name: sessions
    replication: quorum
    n: 1
`;
const EXPECTED = parseConfiguration(TEXT, 'quoin.yaml');

const utf16le = (text: string): Buffer => Buffer.from(text, 'utf16le');

test.each([
  ['UTF-8', Buffer.from(TEXT)],
  ['UTF-8 with a byte-order mark', Buffer.from(`\uFEFF${TEXT}`)],
  ['UTF-16, little-endian', utf16le(`\uFEFF${TEXT}`)],
  ['UTF-16, big-endian', utf16le(`\uFEFF${TEXT}`).swap16()],
  ['line ends of Windows', Buffer.from(TEXT.replaceAll('\n', '\r\n'))],
  ['line ends of the old Mac', Buffer.from(TEXT.replaceAll('\n', '\r'))],
])('reads %s as meant', (_name, bytes) => {
  expect(parseConfiguration(decodeText(bytes, 'quoin.yaml'), 'quoin.yaml')).toEqual(EXPECTED);
});

test('names the line of a mistake whatever the line ends are', () => {
  const broken = 'node:\n  id: n1\n  datadir: x\n';
  for (const lineEnd of ['\n', '\r\n', '\r'])
    expect(() => parseConfiguration(broken.replaceAll('\n', lineEnd), 'quoin.yaml')).toThrow(
      'quoin.yaml:3: node.datadir: unknown key',
    );
});

test.each([
  ['Windows-1252', Buffer.from(`#\r\n${TEXT}`, 'latin1'), 'quoin.yaml:2: the text is neither UTF-8 nor'],
  ['half a character', Buffer.from([0xff, 0xfe, 0x00, 0xd8]), 'quoin.yaml:1: the text is neither UTF-8 nor'],
  ['UTF-16 without a mark', utf16le('node: {}'), 'nor UTF-16 with a byte order mark'],
])('refuses %s with the cause', (_name, bytes, message) => {
  expect(() => decodeText(bytes, 'quoin.yaml')).toThrow(message);
});

test.each([
  ['as indentation', 'node:\n\u00a0\u00a0id: n7', 2],
  ['behind a colon', 'node:\n  zone: a\n  id:\u00a0n7', 3],
  ['before a value', 'node:\r  id: \u202fn7', 2],
  ['behind a value', 'node:\r\n  zone: a\u00a0\r\n', 2],
  ['before a comment', 'node:\n  zone: a\u00a0# the first', 2],
  ['behind a dash', 'buckets:\n  -\u00a0name: a', 2],
  ['in a list', 'node: { roles: [storage,\u00a0coordinator] }', 1],
])('refuses a no-break space %s, and names its line', (_where, text, line) => {
  expect(() => parseConfiguration(text, 'quoin.yaml')).toThrow(
    `quoin.yaml:${line}: this line has a no-break space`,
  );
});

test('reads a file whose comment an editor has garbled', () => {
  const bytes = Buffer.from(`# Gr\ufffd\ufffde :\u00a0\n${TEXT}`);
  expect(parseConfiguration(decodeText(bytes, 'quoin.yaml'), 'quoin.yaml')).toEqual(EXPECTED);
});

test('keeps no-break spaces that belong to a value', () => {
  const text = 'node: { zone: "a:\u00a0b", dataDir: /srv/my\u00a0data }';
  expect(parseConfiguration(text, 'quoin.yaml').node).toMatchObject({
    zone: 'a:\u00a0b',
    dataDir: '/srv/my\u00a0data',
  });
});

test.each(['3', '0x10', '1e3', '007', '1.0', '12345678901234567890', 'true', 'No', 'null', '2026-12-20'])(
  'takes the name %s as it is written, in the file as in --set',
  (name) => {
    const file = `node: { id: ${name}, zone: ${name}, dataDir: ${name} }
cluster:
  name: ${name} # a comment
security: { users: [{ name: ${name}, password: ${name} }] }
`;
    const fromFile = parseConfiguration(file, 'quoin.yaml');
    expect(fromFile.node).toMatchObject({ id: name, zone: name, dataDir: name });
    expect(fromFile.cluster.name).toBe(name);
    expect(fromFile.security?.users).toMatchObject([{ name, password: name }]);
    const set = [`node.id=${name}`, `node.zone=${name}`, `node.dataDir=${name}`];
    const fromSet = parseConfiguration('', 'quoin.yaml', set);
    expect(fromSet.node).toEqual(fromFile.node);
    // The parsed configuration can be written and parsed again.
    expect(parseConfiguration(stringify(toConfigurationDocument(fromSet)), 'quoin.yaml')).toEqual({
      ...fromSet,
      listedBuckets: expect.any(Array),
    });
  },
);

test('takes numbers as YAML has them, and values that anchors repeat', () => {
  const text = `
node: { weight: 1e1, virtualNodes: 0x20, positions: [007, +8] }
cluster: { replicas: 0o3 }
limits: { maxKeyBytes: 1e3 }
buckets:
  - &first { name: a, replication: primary, acks: 0, ttl: 0.0 }
  - { <<: *first, name: 1e3 }
`;
  const { node, cluster, limits, buckets } = parseConfiguration(text, 'quoin.yaml');
  expect(node).toMatchObject({ weight: 10, virtualNodes: 32, positions: [7, 8] });
  expect([cluster.replicas, limits.maxKeyBytes]).toEqual([3, 1000]);
  expect(buckets.filter(({ name }) => name === 'a' || name === '1e3')).toMatchObject([
    { replication: 'primary', primary: { acks: 0 }, ttlMs: 0 },
    { replication: 'primary', primary: { acks: 0 }, ttlMs: 0 },
  ]);
});

test('takes numbers and switches in quotes, and words in any case', () => {
  const text = `
node: { weight: "1.5", roles: [Storage, COORDINATOR] }
cluster: { join: ['127.0.0.1:9001', '127.0.0.1:9002', '127.0.0.1:9003'], leaseReads: "yes" }
buckets: [{ name: a, replication: Quorum, engine: Memory, r: "2", readRepair: Off }]
log: { level: INFO }`;
  const { node, cluster, buckets, log } = parseConfiguration(text, 'quoin.yaml');
  expect([node.weight, node.roles, cluster.leaseReads, log.level]).toEqual([
    ...[1.5, ['storage', 'coordinator'], true, 'info'],
  ]);
  expect(buckets.at(-3)).toMatchObject({
    ...{ replication: 'quorum', engine: 'memory' },
    quorum: { r: 2, readRepair: false },
  });
});

test('rejects unknown replications and engines, and accepts zero and empty settings', () => {
  const issue = (text: string): string => {
    try {
      parseConfiguration(text, 'quoin.yaml');
    } catch (error) {
      return String(error);
    }
    return '';
  };
  expect(issue('buckets: [{ name: a, replication: paxos }]')).toMatch(
    /must be one of raft, quorum, primary, mencius$/,
  );
  expect(issue('buckets: [{ name: a, engine: level }]')).toContain('does not have the level');
  expect(issue('{ storage: { scrubInterval: 0 }, security: { users: [] } }')).toBe('');
});

test('scrubs once a day, as often as it is told, or never', () => {
  const intervalOf = (text: string): number => parseConfiguration(text, 'quoin.yaml').storage.scrubIntervalMs;
  expect(intervalOf('')).toBe(86_400_000);
  expect(intervalOf('storage: { scrubInterval: 1h }')).toBe(3_600_000);
  expect(intervalOf('storage: { scrubInterval: never }')).toBe(0);
  expect(intervalOf('storage: { scrubInterval: 0 }')).toBe(0);
});

test('is written out as a file that gives the same configuration', () => {
  const full = `
cluster: { electionTimeout: 1500ms, replicas: 2 }
quorum: { hintRate: 3mb, tombstoneGrace: 2h }
buckets:
  - { name: e, replication: quorum, engine: memory, n: 1, r: 1, maxIdle: 90s, maxMemory: 1gb, eviction: lru }`;
  for (const configuration of [defaultConfiguration(), EXPECTED, parseConfiguration(full, 'quoin.yaml')])
    expect(parseConfiguration(JSON.stringify(toConfigurationDocument(configuration)), 'quoin.yaml')).toEqual({
      ...configuration,
      listedBuckets: expect.any(Array),
    });
});
