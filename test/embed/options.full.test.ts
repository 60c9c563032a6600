/** Options of the embedding API: checked before anything is started, by the rules of the configuration file. */
import { readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { join, resolve } from 'node:path';
import { beforeEach, describe, expect, expectTypeOf, test } from 'vitest';
import { renderSettings, SETTINGS_PATH } from '../../scripts/option-types.js';
import type { BucketOptions } from '../../src/client/bucket/create-bucket.js';
import { parseConfiguration } from '../../src/config/index.js';
import type { BucketDocument } from '../../src/config/schema.js';
import { startCluster } from '../../src/embed/cluster.js';
import { readLayout, writeLayout } from '../../src/embed/cluster-files/cluster-layout.js';
import { addressesFrom, freeAddresses } from '../../src/embed/ports.js';
import { type StartNodeOptions, startNode, toNodeConfiguration } from '../../src/embed/start.js';
import { workerLogger } from '../../src/embed/worker-logger.js';
import { createTestDirectory } from '../support/test-directory.js';

let directory: string;
beforeEach(() => {
  directory = createTestDirectory();
});

describe('options of a node', () => {
  test('are parsed like the configuration file', async () => {
    const options: StartNodeOptions = {
      node: { id: 'n7', dataDir: '/data', zone: 'a' },
      listen: { resp: '127.0.0.1:1', http: '127.0.0.1:2', grpc: '127.0.0.1:3' },
      cluster: { name: 'test', join: ['127.0.0.1:3', '127.0.0.1:4'], electionTimeout: '2s' },
      storage: { checkpointInterval: '30s' },
      buckets: [{ name: 'sessions', engine: 'memory', ttl: '30m', keys: 'spread' }],
      limits: { maxValueBytes: '1mb' },
    };
    expect(await toNodeConfiguration(options, 'test')).toEqual(
      parseConfiguration(JSON.stringify(options), 'test'),
    );
  });

  test('have the type that `npm run build:options` writes from the schema', async () => {
    expect(readFileSync(SETTINGS_PATH, 'utf8')).toBe(renderSettings());
    const options: StartNodeOptions = {
      node: { roles: ['log', 'coordinator'] },
      cluster: { replaceAfter: '5m', join: ['127.0.0.1:1'] },
    };
    expect((await toNodeConfiguration(options, 'test')).cluster.replaceAfterMs).toBe(300_000);
    expectTypeOf<keyof BucketOptions>().toEqualTypeOf<keyof BucketDocument>();
  });

  test('default to those of an empty configuration file, with absolute paths', async () => {
    const parsed = parseConfiguration('', 'test');
    const expected = { ...parsed, node: { ...parsed.node, dataDir: resolve(parsed.node.dataDir) } };
    expect(await toNodeConfiguration({}, 'test')).toEqual(expected);
    expect(await toNodeConfiguration({ listen: undefined as never }, 'test')).toEqual(expected);
  });

  test.each<readonly [string, unknown, string]>([
    ['an unknown key', { nodes: {} }, 'startNode: nodes: unknown key; did you mean node?'],
    ['a bad name', { node: { id: '' } }, 'startNode: node.id: must be a node name'],
    ['a bad address', { listen: { resp: 'here' } }, 'listen.resp: must be an address host:port'],
    [
      'keys that do not agree',
      { cluster: { heartbeatInterval: '900ms' } },
      'cluster.heartbeatInterval: must be at most a third',
    ],
    [
      'a duration without its unit',
      { cluster: { electionTimeout: 1000 } },
      'cluster.electionTimeout: must be a duration with its unit',
    ],
    [
      'what this version does not have',
      { buckets: [{ name: 'b', engine: 'level' }] },
      'this version does not have the level engine',
    ],
    ['what no file can hold', { node: { weight: 1n } }, 'the options are not plain data'],
  ])('with %s are rejected with the violated rule', async (_what, options, issue) => {
    await expect(startNode(options as StartNodeOptions)).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
      message: expect.stringContaining(issue),
    });
  });
});

describe('options of a cluster', () => {
  test.each<readonly [object, string]>([
    [{ nodes: 0 }, 'nodes must be a whole number'],
    [{ nodes: 1.5 }, 'nodes must be a whole number'],
    [{ basePort: 65_000 }, 'basePort must be a whole number'],
    [{ log: { format: 'json' } }, 'log.format'],
    [{ buckets: [{ name: '!' }] }, 'buckets[0].name'],
  ])('%j are rejected before any file is created', async (options, issue) => {
    await expect(startCluster({ dir: join(directory, 'new'), ...options })).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
      message: expect.stringContaining(issue),
    });
    expect(readLayout(join(directory, 'new'))).toBeUndefined();
  });

  test('that contradict the stored layout are rejected', async () => {
    const layout = { name: 'embedded-test', nodes: addressesFrom(12_000, 2) };
    await writeLayout(directory, layout);
    expect(readLayout(directory)).toEqual(layout);
    // A node that knows its cluster makes the layout final.
    await writeLayout(join(directory, 'n1'), layout);
    writeFileSync(join(directory, 'n1', 'cluster.json'), '{}');
    await expect(startCluster({ dir: directory, nodes: 3 })).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
      message: expect.stringContaining('holds a cluster of 2 nodes, not 3'),
    });
    await expect(startCluster({ dir: directory, basePort: 13_000 })).rejects.toMatchObject({
      code: 'CONFIG_INVALID',
      message: expect.stringContaining('was made at 127.0.0.1:12000'),
    });
  });

  test.each(['', 'no JSON', '{}', '{"format":1,"name":"x","nodes":[{"resp":"a"}]}', '{"format":2}', 'null'])(
    'do not overwrite an invalid layout file: %j',
    async (text) => {
      writeFileSync(join(directory, 'cluster-layout.json'), text);
      await expect(startCluster({ dir: directory })).rejects.toMatchObject({ code: 'FOREIGN_DIRECTORY' });
    },
  );
});

describe('ports', () => {
  test('from freeAddresses are distinct, and can be bound', async () => {
    const addresses = (await freeAddresses(4)).flatMap(({ resp, http, grpc }) => [resp, http, grpc]);
    expect(new Set(addresses).size).toBe(12);
    for (const address of addresses.slice(0, 3)) {
      const server = createServer();
      await new Promise<void>((resolve, reject) => {
        server.once('error', reject);
        server.listen(Number(address.split(':')[1]), '127.0.0.1', resolve);
      });
      await new Promise((resolve) => server.close(resolve));
    }
  });

  test('derived from a base port match those of the CLI', () => {
    expect(addressesFrom(7001, 2)).toEqual([
      { resp: '127.0.0.1:7001', http: '127.0.0.1:8001', grpc: '127.0.0.1:9001' },
      { resp: '127.0.0.1:7002', http: '127.0.0.1:8002', grpc: '127.0.0.1:9002' },
    ]);
  });
});

describe('log lines from the worker thread', () => {
  test('are filtered by level, and can be structured-cloned', () => {
    const lines: unknown[] = [];
    const logger = workerLogger('info', (...line) => lines.push(structuredClone(line)));
    logger.debug({}, 'not heard');
    logger.info(
      { count: 1, error: new Error('broken'), nested: { a: [1] }, run: () => 1, none: null },
      'heard',
    );
    expect(lines).toEqual([
      ['info', { count: 1, error: 'broken', nested: '{"a":[1]}', run: 'function', none: null }, 'heard'],
    ]);
  });

  test('are not sent at the level silent', () => {
    const lines: unknown[] = [];
    workerLogger('silent', (...line) => lines.push(line)).error({}, 'unheard');
    expect(lines).toEqual([]);
  });
});
