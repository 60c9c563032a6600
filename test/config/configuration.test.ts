import { readFileSync } from 'node:fs';
import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { z } from 'zod';
import { QuoinError } from '../../src/base/errors.js';
import { findNearestWord } from '../../src/base/suggestion.js';
import {
  defaultConfiguration,
  formatDuration,
  formatSize,
  parseBucket,
  parseBucketChanges,
  parseConfiguration,
  parseDurationMs,
  parseSizeBytes,
} from '../../src/config/index.js';
import { configurationSchema } from '../../src/config/schema.js';
import { FIRST_BUCKETS, STANDING_BUCKETS } from '../../src/config/types.js';

function failure(action: () => unknown): QuoinError {
  try {
    action();
  } catch (error) {
    if (error instanceof QuoinError) return error;
    throw error;
  }
  throw new Error('expected a QuoinError');
}

/** The message of the CONFIG_INVALID that a text is refused with. */
function issue(text: string, overrides: readonly string[] = []): string {
  const error = failure(() => parseConfiguration(text, 'quoin.yaml', overrides));
  expect(error.code).toBe('CONFIG_INVALID');
  expect(error.message).not.toContain('\n');
  return error.message;
}

const FULL = `node:    { id: n1, dataDir: /var/lib/quoin, roles: [storage, coordinator], zone: a, weight: 1 }
listen:  { resp: 0.0.0.0:7001, http: 0.0.0.0:8001, grpc: 0.0.0.0:9001 }
advertise: 10.0.0.1
cluster: { name: quoin, topology: managed, join: [10.0.0.1:9001, 10.0.0.2:9001], replicas: 3, placement: balanced }
storage: { sync: always, checkpointInterval: 5s, scrubInterval: 12h }
buckets:
  - { name: default, replication: raft, engine: lmdb }
  - { name: ledger, replication: raft, engine: memory, ttl: 30m }
  - { name: sessions, replication: quorum, engine: memory, n: 2, r: 1, w: 2, ttl: 30m, maxIdle: 1h, maxMemory: 1gb, eviction: lru, readRepair: off, hintedHandoff: true, antiEntropy: false }
quorum:
  { timeout: 1s, maxClockDrift: 3s, readRepairChance: 0.5, tombstoneGrace: 2h, maxHintAge: 1h, maxHintBytes: 1gb, hintRate: 1mb, repairInterval: 5s, repairRate: 2mb }
security: {}
limits:  { maxKeyBytes: 64kb, maxValueBytes: 128mb, maxConnections: 10000 }
log:     { level: info, format: json }
`;

describe('a configuration', () => {
  test('holds every key of the documented file', () => {
    expect(parseConfiguration(FULL, 'quoin.yaml')).toEqual({
      listedBuckets: expect.arrayContaining(['ledger', 'sessions']),
      sentinel: { masterName: 'mymaster', allowAnonymous: false },
      node: {
        id: 'n1',
        dataDir: '/var/lib/quoin',
        roles: ['storage', 'coordinator'],
        zone: 'a',
        weight: 1,
      },
      listen: { resp: '0.0.0.0:7001', http: '0.0.0.0:8001', grpc: '0.0.0.0:9001' },
      advertise: '10.0.0.1',
      cluster: {
        name: 'quoin',
        topology: 'managed',
        join: ['10.0.0.1:9001', '10.0.0.2:9001'],
        replicas: 3,
        placement: 'balanced',
        leaseReads: false,
        replaceAfterMs: 0,
        raiseLevelAfterMs: 10_000,
        founding: 'all',
        rebalanceEveryMs: 0,
        moveBytesPerSecond: 16 * 2 ** 20,
        electionTimeoutMs: 1000,
        leaderSilenceMs: 400,
        heartbeatIntervalMs: 100,
      },
      storage: {
        sync: 'always',
        checkpointIntervalMs: 5000,
        scrubIntervalMs: 43_200_000,
        syncStrategy: 'auto',
      },
      buckets: [
        { ...FIRST_BUCKETS[0], acceptsAnyKeys: true },
        ...FIRST_BUCKETS.slice(1),
        {
          name: 'ledger',
          replication: 'raft',
          engine: 'memory',
          ttlMs: 1_800_000,
          keys: 'together',
          acceptsAnyKeys: true,
        },
        {
          name: 'sessions',
          acceptsAnyKeys: true,
          replication: 'quorum',
          engine: 'memory',
          ttlMs: 1_800_000,
          retention: { maxIdleMs: 3_600_000, maxMemoryBytes: 2 ** 30, eviction: 'lru' },
          quorum: { n: 2, r: 1, w: 2, readRepair: false, hintedHandoff: true, antiEntropy: false },
        },
        ...STANDING_BUCKETS,
      ],
      quorum: {
        timeoutMs: 1000,
        maxClockDriftMs: 3000,
        readRepairChance: 0.5,
        tombstoneGraceMs: 7_200_000,
        maxHintAgeMs: 3_600_000,
        maxHintBytes: 2 ** 30,
        hintBytesPerSecond: 2 ** 20,
        repairIntervalMs: 5000,
        repairBytesPerSecond: 2 ** 21,
      },
      limits: { maxKeyBytes: 65536, maxValueBytes: 134217728, maxConnections: 10000, scriptTimeoutMs: 5000 },
      log: { level: 'info', format: 'json' },
    });
  });

  test('that is empty is the default configuration', () => {
    expect(parseConfiguration('', 'quoin.yaml')).toEqual(defaultConfiguration());
    expect(parseConfiguration('# nothing\n', 'quoin.yaml')).toEqual(defaultConfiguration());
  });

  test('has a bucket of each replication, whatever else the file lists', () => {
    const { buckets } = parseConfiguration('buckets: [{ name: other, engine: memory }]', 'quoin.yaml');
    expect(buckets.map((bucket) => [bucket.name, bucket.replication])).toEqual([
      ['default', 'raft'],
      ['raft', 'raft'],
      ['quorum', 'quorum'],
      ['other', 'raft'],
      ['primary', 'primary'],
      ['mencius', 'mencius'],
    ]);
  });

  test.each([
    ['{ name: orders }', 'together'],
    ['{ name: orders, replication: mencius }', 'together'],
    ['{ name: orders, replication: primary }', 'together'],
    ['{ name: orders, replication: quorum }', 'spread'],
    ['{ name: orders, keys: spread }', 'spread'],
    ['{ name: default, engine: memory }', 'together'],
    ['{ name: default, replication: mencius }', 'together'],
    ['{ name: default, keys: spread }', 'spread'],
    ['{ name: raft, engine: memory }', 'spread'],
    ['{ name: mencius, replication: mencius }', 'spread'],
    ['{ name: mencius }', 'together'],
  ])('gives the bucket %s keys that are %s', (entry, expected) => {
    const { buckets } = parseConfiguration(`buckets: [${entry}]`, 'quoin.yaml');
    const bucket = buckets.find(({ name }) => entry.startsWith(`{ name: ${name}`))!;
    expect(bucket.keys ?? 'spread').toBe(expected);
    expect(bucket.acceptsAnyKeys ?? false).toBe(!entry.includes('keys'));
  });

  test('may redefine built-in buckets, and default stays the first', () => {
    const text =
      'buckets: [{ name: quorum, replication: quorum, n: 1 }, { name: default, replication: quorum }]';
    const { buckets } = parseConfiguration(text, 'quoin.yaml');
    expect(buckets.map((bucket) => [bucket.name, bucket.replication, bucket.quorum?.n])).toEqual([
      ['default', 'quorum', undefined],
      ['raft', 'raft', undefined],
      ['quorum', 'quorum', 1],
      ['primary', 'primary', undefined],
      ['mencius', 'mencius', undefined],
    ]);
  });

  test('keeps the number of a user’s bucket that has the name of a later built-in one', () => {
    const idsOf = (text: string): unknown[] =>
      parseConfiguration(text, 'quoin.yaml')
        .buckets.map(({ name, id }) => [name, id])
        .slice(3, 4);
    expect(idsOf('buckets: [{ name: primary }]')).toEqual([['primary', undefined]]);
    expect(idsOf('buckets: [{ name: mencius }]')).toEqual([['mencius', undefined]]);
    expect(idsOf('buckets: [{ name: primary, replication: primary, acks: all }]')).toEqual([
      ['primary', 60_001],
    ]);
  });

  test.each(['storage', 'coordinator'])('of one among several nodes may have the role %s alone', (role) => {
    const join = '127.0.0.1:9001,127.0.0.1:9002';
    const { node } = parseConfiguration('', 'f', [`node.roles=[${role}, ${role}]`, `cluster.join=${join}`]);
    expect(node.roles).toEqual([role]);
  });

  test('may join a cluster that runs: its own address is not in the list', () => {
    const joining = { advertise: '10.0.0.4', cluster: { join: ['10.0.0.1:9001'] }, node: { spare: true } };
    const buckets = [{ name: 'three', replication: 'quorum', n: 3 }];
    expect(parseConfiguration(JSON.stringify({ ...joining, buckets }), 'f')).toMatchObject({
      node: { spare: true },
      cluster: { join: ['10.0.0.1:9001'] },
    });
    expect(parseConfiguration('cluster: { join: [127.0.0.1:9002] }', 'f').cluster.join).toHaveLength(1);
  });

  test('advertises the host it listens on unless that is every interface', () => {
    expect(parseConfiguration('listen: { grpc: "10.1.1.1:9001" }', 'f').advertise).toBe('10.1.1.1');
    expect(parseConfiguration('listen: { grpc: "0.0.0.0:9001" }', 'f').advertise).toBe('127.0.0.1');
    expect(parseConfiguration('listen: { grpc: "[::]:9001" }', 'f').advertise).toBe('127.0.0.1');
  });
});

describe('--set', () => {
  test('changes keys of the file, the last one winning', () => {
    const configuration = parseConfiguration(FULL, 'quoin.yaml', [
      'cluster.replicas=5',
      'cluster.replicas=2',
      'storage.checkpointInterval=250ms',
      'buckets[1].ttl=1h',
      'log.level=debug',
    ]);
    expect(configuration.cluster.replicas).toBe(2);
    expect(configuration.storage.checkpointIntervalMs).toBe(250);
    expect(configuration.buckets.find(({ name }) => name === 'ledger')?.ttlMs).toBe(3_600_000);
    expect(configuration.log.level).toBe('debug');
    expect(configuration.log.format).toBe('json');
  });

  test('takes lists with commas and lists in YAML', () => {
    const both = [
      'cluster.join=127.0.0.1:9001,127.0.0.1:9002',
      'cluster.join=[127.0.0.1:9001, 127.0.0.1:9002]',
    ];
    for (const assignment of both)
      expect(parseConfiguration('', 'f', [assignment]).cluster.join).toEqual([
        '127.0.0.1:9001',
        '127.0.0.1:9002',
      ]);
  });

  test('is named as the source in the error for an invalid assignment', () => {
    expect(issue(FULL, ['cluster.replicas=none'])).toBe(
      '--set: cluster.replicas: must be a whole number from 1 to 16',
    );
    expect(issue('', ['cluster.replikas=3'])).toBe(
      '--set: cluster.replikas: unknown key; did you mean replicas?',
    );
    expect(issue('', ['nothing'])).toContain('--set nothing: must be key=value');
    expect(issue('', ['__proto__.x=1'])).toContain('must be key=value');
    expect(issue('', ['buckets[3].name=a'])).toContain('leaves a gap');
    expect(issue('', ['cluster=[a'])).toContain('the value is not valid YAML');
  });
});

describe('a configuration error', () => {
  test('names file, line, key and the likely key when a key is unknown', () => {
    expect(issue('node:\n  id: n1\n  datadir: /x\n')).toBe(
      'quoin.yaml:3: node.datadir: unknown key; did you mean dataDir?',
    );
    expect(issue('cluster:\n  electionTimout: 1s\n')).toBe(
      'quoin.yaml:2: cluster.electionTimout: unknown key; did you mean electionTimeout?',
    );
    expect(issue('\n\nclutser: {}\n')).toBe('quoin.yaml:3: clutser: unknown key; did you mean cluster?');
  });

  test('lists the known keys when none is near', () => {
    expect(issue('log:\n  zzzzzz: 1\n')).toBe(
      'quoin.yaml:2: log.zzzzzz: unknown key; known are level, format',
    );
  });

  test('names the rule that a value breaks', () => {
    expect(issue('node:\n  id: "a b"\n')).toContain('quoin.yaml:2: node.id: must be a node name');
    expect(issue('storage:\n  checkpointInterval: 10\n')).toBe(
      'quoin.yaml:2: storage.checkpointInterval: must be a duration with its unit, such as 500ms, 10s or 30m',
    );
    expect(issue('storage:\n  checkpointInterval: 1ms\n')).toBe(
      'quoin.yaml:2: storage.checkpointInterval: must lie between 100ms and 1d',
    );
    expect(issue('storage: { checkpointInterval: [1] }')).toContain(
      'checkpointInterval: must be a single value',
    );
    expect(issue('limits:\n  maxKeyBytes: 1mb\n')).toBe(
      'quoin.yaml:2: limits.maxKeyBytes: must lie between 1b and 64kb',
    );
    expect(issue('listen:\n  resp: 7001\n')).toContain(
      'quoin.yaml:2: listen.resp: must be an address host:port',
    );
    expect(issue('listen:\n  resp: localhost:70000\n')).toContain(
      'listen.resp: must be an address host:port',
    );
    expect(issue('listen:\n  grpc: ::1:9001\n')).toContain('(IPv6 in brackets: [::1]:9001)');
    expect(issue('advertise: 10.0.0.1:9001\n')).toContain('advertise: must be a host name or address');
    expect(issue('log:\n  level: loud\n')).toBe(
      'quoin.yaml:2: log.level: must be one of trace, debug, info, warn, error, silent',
    );
    expect(issue('cluster: 3\n')).toContain('quoin.yaml:1: cluster: must be a group of keys: name, topology');
    expect(issue('- a\n')).toContain('must be a group of keys: node, listen');
    expect(issue('buckets:\n  - { name: a }\n  - { engine: memory }\n')).toContain(
      'quoin.yaml:3: buckets[1].name: is missing; it must be a bucket name',
    );
  });

  test('names the line of broken YAML and of a duplicate key', () => {
    expect(issue('node:\n  id: [n1\n')).toMatch(/^quoin\.yaml:\d: /);
    expect(issue('node:\n  id: n1\n  id: n2\n')).toBe('quoin.yaml:3: Map keys must be unique');
  });

  test('lists all problems at once', () => {
    const message = issue('log:\n  level: loud\nlisten:\n  http: nowhere\n');
    expect(message).toContain('quoin.yaml:2: log.level');
    expect(message).toContain('quoin.yaml:4: listen.http');
  });

  test('names both keys of a broken relation', () => {
    expect(issue('cluster:\n  heartbeatInterval: 500ms\n')).toBe(
      'quoin.yaml:2: cluster.heartbeatInterval: must be at most a third of cluster.electionTimeout (1s)',
    );
    expect(issue('cluster:\n  join: [10.0.0.1:9001]\n')).toBe(
      'quoin.yaml:2: cluster.join: the nodes there would look for this one at 127.0.0.1:9001; set advertise to the host by which they reach it',
    );
    expect(issue('node:\n  spare: true\n')).toContain('quoin.yaml:2: node.spare: a node on its own');
    expect(issue('node:\n  spare: true\n  roles: [coordinator]\ncluster: { join: [a:1] }')).toContain(
      'quoin.yaml:2: node.spare: is for nodes that can store data',
    );
    expect(issue('cluster:\n  join: ["127.0.0.1:9001", "127.0.0.1:9001"]\n')).toContain('is listed twice');
    expect(issue('listen:\n  http: 127.0.0.1:7001\n')).toBe(
      'quoin.yaml:2: listen.http: is the address of listen.resp too; give each its own',
    );
    expect(issue('buckets:\n  - name: a\n  - name: a\n')).toBe(
      'quoin.yaml:3: buckets[1].name: a bucket a is listed twice',
    );
  });

  test.each([
    ['node: { roles: [log] }', 'node.roles'],
    ['buckets: [ { name: a, engine: level } ]', 'buckets[0].engine'],
  ])('refuses %s, which this version cannot do', (text, key) => {
    expect(issue(text)).toContain(`quoin.yaml:1: ${key}: `);
  });

  test.each([
    ['a: 1', 'a: unknown key'],
    ['n: 2', 'n: belongs to buckets of quorum replication; the copies of all others are cluster.replicas'],
    ['w: 1', "w: belongs to buckets of quorum replication; 'a' is one of raft"],
    ['readRepair: on', 'readRepair: belongs to buckets of quorum replication'],
    ['replication: quorum, n: 2', 'n: must be a whole number from 1 to 1'],
    ['replication: quorum, r: 2', 'r: must be a whole number from 1 to 1, which is n'],
    ['replication: quorum, antiEntropy: maybe', 'antiEntropy: must be true or false'],
    ['maxIdle: 1h', 'maxIdle: needs the engine memory'],
    ['maxMemory: 1gb', 'maxMemory: needs the engine memory'],
    ['engine: memory, eviction: lru', 'eviction: lru needs maxMemory'],
    ['engine: memory, maxMemory: 1gb, eviction: none', 'eviction: must be one of noeviction, lru, lfu'],
  ])('refuses a bucket with %s', (keys, message) => {
    expect(issue(`buckets:\n  - { name: a, ${keys} }`)).toContain(`quoin.yaml:2: buckets[0].${message}`);
  });

  test.each([
    ['quorum: { maxHintAge: 2h }', 'quorum.maxHintAge: must be at most quorum.tombstoneGrace (1h)'],
    ['quorum: { readRepairChance: 1.5 }', 'quorum.readRepairChance: must be a number from 0 to 1'],
    ['quorum: { hintRate: 1b }', 'quorum.hintRate: must lie between 1kb and 1024gb'],
    ['node: { roles: [] }', 'node.roles: must not be empty'],
    ['security: { tls: { key: a } }', 'security.tls.cert: is missing; it must be a path'],
    [
      'security: { tls: { cert: a, requireClientCertificate: on } }',
      'security.tls.ca: is missing; name the CA file that verifies clients',
    ],
    ['node: { roles: [coordinator] }', 'node.roles: a node on its own needs the role storage'],
    ['node: { roles: [storage] }', 'node.roles: a node on its own needs the role coordinator'],
  ])('names the rule that %s breaks', (text, message) => {
    expect(issue(text)).toContain(`quoin.yaml:1: ${message}`);
  });

  test('of a key that this version lacks still checks its value first', () => {
    expect(issue('storage: { scrubInterval: soon }')).toContain('must be a duration');
    expect(issue('security: { tls: { crt: a } }')).toContain('unknown key; did you mean cert?');
  });

  test('is always a QuoinError, for any input', async () => {
    await fc.assert(
      fc.property(fc.string({ maxLength: 80 }), fc.string({ maxLength: 30 }), (text, assignment) => {
        try {
          parseConfiguration(text, 'f', assignment === '' ? [] : [assignment]);
        } catch (error) {
          expect(error).toBeInstanceOf(QuoinError);
        }
      }),
      { numRuns: 300, seed: 7 },
    );
  });
});

describe('a bucket from outside', () => {
  test('gets its defaults', () => {
    expect(parseBucket({ name: 'a' })).toEqual({
      name: 'a',
      replication: 'raft',
      engine: 'lmdb',
      ttlMs: 0,
      keys: 'together',
      acceptsAnyKeys: true,
    });
  });

  test('is refused with the code that fits', () => {
    expect(failure(() => parseBucket({ name: 'a', tll: '3s' })).message).toBe(
      'tll: unknown key; did you mean ttl?',
    );
    expect(failure(() => parseBucket(null)).code).toBe('WRONG_ARGUMENTS');
    expect(failure(() => parseBucket({ name: 'a', engine: 'level' })).code).toBe('NOT_SUPPORTED');
  });

  test('passes on quorum-only settings, so that validation can reject them by name', () => {
    expect(parseBucket({ name: 'a', w: 1 })).toMatchObject({ replication: 'raft', quorum: { w: 1 } });
  });
});

describe('changes of a bucket', () => {
  test('hold what was given and nothing else', () => {
    const given = {
      ttl: '1h',
      maxIdle: '2s',
      maxMemory: '1kb',
      eviction: 'lfu',
      r: 1,
      w: 2,
      readRepair: 'off',
    };
    const rest = { hintedHandoff: true, antiEntropy: 'on' };
    expect(parseBucketChanges({ ...given, ...rest })).toEqual({
      ttlMs: 3_600_000,
      maxIdleMs: 2000,
      maxMemoryBytes: 1024,
      eviction: 'lfu',
      r: 1,
      w: 2,
      readRepair: false,
      hintedHandoff: true,
      antiEntropy: true,
    });
    expect(parseBucketChanges({ w: 3 })).toEqual({ w: 3 });
  });

  test.each([
    [{ name: 'b' }, 'BUCKET_UNCHANGEABLE'],
    [{ replication: 'raft' }, 'BUCKET_UNCHANGEABLE'],
    [{ ttl: '1h', engine: 'memory' }, 'BUCKET_UNCHANGEABLE'],
    [{ n: 0 }, 'WRONG_ARGUMENTS'],
    [{ acks: 2 }, 'WRONG_ARGUMENTS'],
    [{}, 'WRONG_ARGUMENTS'],
    [[], 'WRONG_ARGUMENTS'],
    [null, 'WRONG_ARGUMENTS'],
    [{ ttl: 5 }, 'WRONG_ARGUMENTS'],
    [{ colour: 'red' }, 'WRONG_ARGUMENTS'],
    [{ readRepair: 'perhaps' }, 'WRONG_ARGUMENTS'],
  ])('%j are refused with %s', (value, code) => {
    expect(failure(() => parseBucketChanges(value)).code).toBe(code);
  });
});

describe('units', () => {
  test('are read as written', () => {
    expect(['500ms', '10s', '1.5s', '30m', '24h', '7d', '0'].map(parseDurationMs)).toEqual([
      500, 10_000, 1500, 1_800_000, 86_400_000, 604_800_000, 0,
    ]);
    expect(['10', '-1s', '1.5ms', 's', '10 parsecs', '', '1e3s'].map(parseDurationMs)).toEqual(
      Array.from({ length: 7 }, () => undefined),
    );
    expect(['100', '100b', '64kb', '64KiB', '128mb', '1gb'].map(parseSizeBytes)).toEqual([
      100, 100, 65536, 65536, 134217728, 1073741824,
    ]);
    expect(parseSizeBytes('1.5b')).toBeUndefined();
    expect(parseSizeBytes('1constructor')).toBeUndefined();
  });

  test('are written so that they read back equal', async () => {
    await fc.assert(
      fc.property(fc.nat(1e12), (value) => {
        expect(parseDurationMs(formatDuration(value))).toBe(value);
        expect(parseSizeBytes(formatSize(value))).toBe(value);
      }),
    );
  });

  test('findNearestWord suggests only a similar word', () => {
    expect(findNearestWord('Replica', ['replicas', 'placement'])).toBe('replicas');
    expect(findNearestWord('zoen', ['id', 'zone'])).toBe('zone');
    expect(findNearestWord('completely', ['replicas', 'placement'])).toBeUndefined();
  });
});

describe('the documentation', () => {
  /** Every key of the schema as the page writes it. */
  function keysOf(value: unknown, prefix: string): string[] {
    if (typeof value !== 'object' || value === null) return [prefix];
    const { properties, items } = value as { properties?: Record<string, unknown>; items?: unknown };
    if (items !== undefined && prefix === 'buckets') return keysOf(items, 'buckets[]');
    if (properties === undefined) return [prefix];
    return Object.entries(properties).flatMap(([key, child]) =>
      keysOf(child, prefix === '' ? key : `${prefix}.${key}`),
    );
  }

  test('has a line for every key that this version has', () => {
    const page =
      readFileSync('docs/reference/configuration.md', 'utf8').split('\n## Keys\n')[1]?.split('\n## ')[0] ??
      '';
    const schema = z.toJSONSchema(configurationSchema, { io: 'input', unrepresentable: 'any' });
    const known = keysOf(schema, '');
    expect(known.length).toBeGreaterThan(30);
    const documented = page
      .split('\n')
      .filter((line) => line.startsWith('| `'))
      .flatMap((line) =>
        [...(line.split('|')[1] ?? '').matchAll(/`([^`]+)`/g)].map((match) => match[1] ?? ''),
      )
      .map((key) =>
        /^(n|r|w|maxMemory|eviction|hintedHandoff|antiEntropy)$/.test(key) ? `buckets[].${key}` : key,
      );
    expect(new Set(documented)).toEqual(new Set([...known, 'buckets']));
  });

  test('shows a file that is valid', () => {
    const page = readFileSync('docs/reference/configuration.md', 'utf8');
    const example = /```yaml\n(.*?)```/s.exec(page)?.[1] ?? '';
    expect(parseConfiguration(example, 'docs').cluster.join).toHaveLength(3);
  });
});

describe('cluster.leaderSilence', () => {
  const silenceOf = (cluster: string): number =>
    parseConfiguration(`cluster: { ${cluster} }`, 'quoin.yaml').cluster.leaderSilenceMs;

  test('is short, unless an election time-out is chosen or heartbeats are seldom', () => {
    expect(silenceOf('')).toBe(400);
    expect(silenceOf('electionTimeout: 3s')).toBe(3000);
    expect(silenceOf('electionTimeout: 3s, leaderSilence: 500ms')).toBe(500);
    expect(silenceOf('heartbeatInterval: 300ms')).toBe(900);
  });

  test('is at least three heartbeats and at most the election time-out', () => {
    expect(() => silenceOf('leaderSilence: 200ms')).toThrow('at least three times cluster.heartbeatInterval');
    expect(() => silenceOf('leaderSilence: 2s')).toThrow('at most cluster.electionTimeout');
  });
});

test.each([
  ['rebalanceEvery: 5s', 'must be at least 30s, or never'],
  ['rebalanceEvery: 1m, placement: modulo', 'is not supported with the placement modulo'],
  ['rebalanceEvery: 1m, topology: chord', 'is not supported with the topology chord'],
  ['successors: 3', 'is for the topology chord'],
  ['successors: 0, topology: chord', 'must be a whole number from 1 to 32'],
])('a cluster with %s is refused', (cluster, reason) => {
  expect(() => parseConfiguration(`cluster: { ${cluster} }`, 'quoin.yaml')).toThrow(reason);
});

test.each([
  ['founding: majority', { founding: 'majority' }],
  ['raiseLevelAfter: 1h', { raiseLevelAfterMs: 3_600_000 }],
  ['raiseLevelAfter: never', { raiseLevelAfterMs: Number.POSITIVE_INFINITY }],
  ['rebalanceEvery: 10m', { rebalanceEveryMs: 600_000 }],
  ['rebalanceEvery: never', { rebalanceEveryMs: 0 }],
  ['successors: 3, topology: chord', { successors: 3 }],
])('a cluster may have %s', (cluster, expected) => {
  expect(parseConfiguration(`cluster: { ${cluster} }`, 'quoin.yaml').cluster).toMatchObject(expected);
});
