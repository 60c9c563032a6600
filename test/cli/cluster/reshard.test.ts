import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { type HttpServer, startHttpServer } from '../../../src/api/http/index.js';
import { startRespServer } from '../../../src/api/resp/server.js';
import { QuoinError } from '../../../src/base/errors.js';
import { quoteForShell } from '../../../src/cli/io.js';
import { prepareCluster } from '../../../src/cli/up/layout.js';
import { loggedReplications } from '../../../src/cluster/logs.js';
import type { ClusterMap } from '../../../src/cluster/map.js';
import { parseConfiguration, readShardFile } from '../../../src/config/index.js';
import { withEmpty, withHalf, withoutLeavers } from '../../../src/topology/static/fewer-shards.js';
import { firstShardMap, withArrived, withShards } from '../../../src/topology/static/shard-map.js';
import { listShardNodes, type ShardDescription } from '../../../src/topology/static/shards.js';
import { FakeNode } from '../../support/fakes/fake-node.js';
import { createTestDirectory } from '../../support/test-directory.js';
import { expectFailure, type Outcome, quoin } from '../memory-io.js';

const SHARDS: readonly ShardDescription[] = [
  { name: 'shard0', address: '127.1.0.1:8080', replicas: ['127.1.0.2:8080'] },
  { name: 'shard1', address: '127.1.0.3:8080', replicas: [] },
];
const PRESENT = `# Ours.\r\nShard: { Name: shard0, Index: 0, Address: 127.1.0.1:8080, Replicas: [127.1.0.2:8080] }
---
Shard: { Name: shard1, Index: 1, Address: 127.1.0.3:8080 }
---
`;
const ADDED: readonly ShardDescription[] = [
  { name: 'shard2', address: '127.1.0.4:8080', replicas: ['127.1.0.5:8080'] },
  { name: 'shard3', address: '127.1.0.6:8080', replicas: [] },
];

/** A node of a sharded store whose keys migrate instantly. */
class ShardedNode extends FakeNode {
  override readonly topology = 'static';
  /** A hook that decides what happens to the response once resharding has begun. */
  onReshard = (): void => undefined;
  reshardings = 0;
  #map = firstShardMap(
    'test',
    {
      name: 'shards.yaml',
      shards: SHARDS,
      buckets: [
        { name: 'default', replication: 'primary', engine: 'memory', ttlMs: 0, primary: { acks: 0 } },
      ],
      users: [],
    },
    listShardNodes(SHARDS).map((node) => ({
      ...node,
      roles: ['storage', 'coordinator'],
      zone: '',
      weight: 1,
      incarnation: node.id,
    })),
  );

  constructor() {
    super({ id: 'shard0' });
    this.status.map = () => this.#map;
    this.admin.shards.reshard = async (shards) => this.#reshard(shards);
  }

  #reshard(shards: readonly ShardDescription[]): ClusterMap {
    this.reshardings++;
    const isHalf = 2 * shards.length === this.#map.groups.length;
    const begun = isHalf ? withHalf(this.#map) : withShards(this.#map, shards, 'the new shards');
    const arrived = withArrived(begun, begun.moves ?? [], loggedReplications(begun));
    const leaving = arrived.groups.slice(shards.length);
    this.#map = withoutLeavers(leaving.reduce((map, { id }) => withEmpty(map, id), arrived)) ?? arrived;
    this.onReshard();
    return this.#map;
  }
}

let node: ShardedNode;
let server: HttpServer;
let directory: string;
let file: string;

beforeEach(async () => {
  node = new ShardedNode();
  server = await startHttpServer({ node, address: '127.0.0.1:0' });
  directory = createTestDirectory();
  file = join(directory, 'shards.yaml');
  writeFileSync(file, PRESENT);
});

afterEach(async () => {
  await server.close();
});

const reshard = (...added: readonly string[]): Promise<Outcome> =>
  quoin([
    ...['cluster', 'reshard', '--url', `http://${server.address}`, '--config', file],
    ...added.flatMap((addresses) => ['--add', addresses]),
  ]);
const double = (): Promise<Outcome> => reshard('127.1.0.4:8080,127.1.0.5:8080', '127.1.0.6:8080');
const textOfFile = (): string => readFileSync(file, 'utf8');

function expectDoubled({ code, out }: Outcome): void {
  expect([code, out.trimEnd().split('\n').at(-1)]).toEqual([0, `The store has 4 shards, as ${file} says.`]);
  expect(out).toContain(
    `quoin start --config ${quoteForShell(file)} --shard shard2 --replica 127.1.0.5:8080\n`,
  );
  expect(readShardFile(textOfFile(), file)).toEqual([...SHARDS, ...ADDED]);
  expect(textOfFile().startsWith(PRESENT.trimEnd().replace(/\n---$/, ''))).toBe(true);
  expect(readdirSync(directory)).toEqual(['shards.yaml']);
}

test('new shards are appended to the file once, even if the command is repeated', async () => {
  // A leftover of a run that exited while writing the file.
  writeFileSync(`${file}.new`, 'Shard: {');
  expectDoubled(await double());
  expectDoubled(await double());
  expect(node.reshardings).toBe(1);
});

test('the command shows why the resharding waits', async () => {
  const waiting = withShards(node.status.map()!, [...SHARDS, ...ADDED], 'the new shards');
  const getMap = node.status.map.bind(node.status);
  node.onReshard = () => {
    node.status.map = () => waiting;
    let polls = 0;
    node.admin.shards.getWaitReason = () => {
      if (++polls > 1) node.status.map = getMap;
      return 'bring back shard0-replica1';
    };
  };
  expect((await double()).out).toContain('8192 slots still to move; bring back shard0-replica1\n');
});

test('nothing begins when the new file cannot be written', async () => {
  mkdirSync(`${file}.new`);
  expectFailure(await double(), 1, 'DISK_FAILED');
  expect([node.reshardings, textOfFile()]).toEqual([0, PRESENT]);
});

test('a command whose answer was lost goes on when it is repeated', async () => {
  node.onReshard = () => {
    throw new QuoinError('OUTCOME_UNKNOWN', 'no answer in time');
  };
  expectFailure(await double(), 1, 'OUTCOME_UNKNOWN');
  expect([node.reshardings, textOfFile()]).toEqual([1, PRESENT]);
  expectDoubled(await double());
  expect(node.reshardings).toBe(1);
});

test('the file stays as it is when the store refuses the shards', async () => {
  const outcome = await reshard('127.1.0.4:8080', '127.1.0.4:8080');
  expectFailure(outcome, 1, 'WRONG_ARGUMENTS');
  expectFailure(await reshard('127.1.0.4:8080'), 2, 'USAGE');
  expect([node.reshardings, textOfFile(), readdirSync(directory)]).toEqual([0, PRESENT, ['shards.yaml']]);
});

test('the shards may stand in the configuration of a node, which stays as it was written', async () => {
  const text = `# Ours.
node: { id: shard1 } # the second one
cluster: { topology: static, shards: ${JSON.stringify(SHARDS)} }
`;
  writeFileSync(file, text);
  const { code, out } = await double();
  expect([code, out]).toEqual([0, expect.stringContaining('quoin start --config shard2.yaml ')]);
  expect(parseConfiguration(textOfFile(), file).cluster.shards).toEqual([...SHARDS, ...ADDED]);
  expect(textOfFile()).toContain('node: { id: shard1 } # the second one');
  writeFileSync(file, 'node: { id: n1 }');
  const refused = await double();
  expectFailure(refused, 1, 'CONFIG_INVALID');
  expect(refused.err).toContain('describes no shards');
});

test('a configuration that all nodes share gets the new shards, whose nodes start with --shard', async () => {
  writeFileSync(file, `cluster: { topology: static, shards: ${JSON.stringify(SHARDS)} }\n`);
  const { code, out } = await double();
  expect([code, out]).toEqual([0, expect.stringContaining('--shard shard2\n')]);
  const { cluster } = parseConfiguration(textOfFile(), file, [], { shard: 'shard2' });
  expect(cluster.shards).toEqual([...SHARDS, ...ADDED]);
});

describe('with half of the shards', () => {
  const keep = (count: number): Promise<Outcome> =>
    quoin([
      'cluster',
      'reshard',
      '--url',
      `http://${server.address}`,
      '--config',
      file,
      '--shards',
      String(count),
    ]);

  test('removes the other shards from the file, and can be repeated', async () => {
    expectDoubled(await double());
    node.onReshard = () => {
      throw new QuoinError('OUTCOME_UNKNOWN', 'no answer in time');
    };
    const doubled = textOfFile();
    expectFailure(await keep(2), 1, 'OUTCOME_UNKNOWN');
    expect(textOfFile()).toBe(doubled);
    node.onReshard = () => undefined;
    const { code, out } = await keep(2);
    expect([code, out]).toEqual([0, expect.stringContaining(`The store has 2 shards, as ${file} says.\n`)]);
    expect(out).toMatch(
      /can be stopped:\n {2}shard2 at 127\.1\.0\.4:8080\n {2}shard2-replica1 at .*\n {2}shard3 at /,
    );
    expect(readShardFile(textOfFile(), file)).toEqual(SHARDS);
    expect(textOfFile().startsWith('# Ours.')).toBe(true);
    expect((await keep(2)).out).toBe(`The store has 2 shards, as ${file} says.\n`);
    expectDoubled(await double());
  });

  test('says which numbers are possible', async () => {
    const refused = await keep(3);
    expectFailure(refused, 2, 'USAGE');
    expect(refused.err).toContain('--shards 3: the store has 2 shards, and can get 1 or 4');
    expect(node.reshardings).toBe(0);
  });

  test('keeps the rest of a configuration as it was written', async () => {
    writeFileSync(
      file,
      `# Ours.\nnode: { id: shard0 } # the first one\ncluster: { topology: static, shards: ${JSON.stringify(SHARDS)} }\n`,
    );
    expect((await keep(1)).code).toBe(0);
    expect(parseConfiguration(textOfFile(), file).cluster.shards).toEqual(SHARDS.slice(0, 1));
    expect(textOfFile()).toContain('node: { id: shard0 } # the first one');
  });
});

describe('--dir', () => {
  /** Makes the directory of a local store, and answers at the ports of its first node. */
  async function openLocal(): Promise<{ readonly dir: string; readonly local: ShardedNode }> {
    const dir = join(directory, 'local');
    const basePort = await freeBasePort(quoinPortOffsets(4));
    const [first] = (await prepareCluster({ dir, preset: 'simple', basePort })).nodes;
    const local = new ShardedNode();
    const map = local.status.map.bind(local.status);
    const self = { ...map()!.nodes[0]!, resp: first!.resp, http: first!.http };
    local.status.self = () => self;
    local.status.map = () => ({ ...map()!, nodes: map()!.nodes.with(0, self) });
    const resp = await startRespServer({ node: local, address: self.resp });
    const http = await startHttpServer({ node: local, address: self.http });
    onTestFinished(async () => void (await Promise.all([resp.close(), http.close()])));
    return { dir, local };
  }

  test('names the ports to ask, whatever QUOIN_URL says', async () => {
    const { dir, local } = await openLocal();
    writeFileSync(file, PRESENT.replace(SHARDS[0]!.address, local.status.self().http));
    const words = ['cluster', 'reshard', '--dir', dir, '--config', file, '--shards', '1', '--no-wait'];
    const { code, err } = await quoin(words, { QUOIN_URL: `http://${server.address}` });
    expect([code, err]).toEqual([0, '']);
    expect([local.reshardings, node.reshardings]).toEqual([1, 0]);
  });

  test('is not applied to another store that --url names', async () => {
    const { dir } = await openLocal();
    expectFailure(
      await quoin(['cluster', 'reshard', '--dir', dir, '--url', `http://${server.address}`]),
      1,
      'WRONG_CLUSTER',
    );
    expect(node.reshardings).toBe(0);
  });
});
