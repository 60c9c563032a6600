import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { homedir, tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { freeBasePort, quoinPortOffsets } from '../../bench/support/ports.js';
import { type HttpServer, startHttpServer } from '../../src/api/http/index.js';
import { type RunningRespServer, startRespServer } from '../../src/api/resp/server.js';
import { FakeStore } from '../support/fake-store.js';
import { createFakeCluster, FakeNode, setAddresses } from '../support/fakes/fake-node.js';
import { expectFailure, type Outcome, quoin } from './memory-io.js';

const COMMANDS = [
  ['up'],
  ['ps'],
  ['logs'],
  ['restart'],
  ['stop'],
  ['start'],
  ['config'],
  ['config', 'check'],
  ['get'],
  ['put'],
  ['del'],
  ['scan'],
  ['bucket'],
  ['bucket', 'list'],
  ['bucket', 'create'],
  ['bucket', 'update'],
  ['bucket', 'describe'],
  ['bucket', 'drop'],
  ['cluster'],
  ['cluster', 'status'],
  ['cluster', 'add'],
  ['cluster', 'plan'],
  ['cluster', 'remove'],
  ['cluster', 'replace'],
  ['import'],
  ['export'],
  ['proxy'],
  ['completion'],
  ['sim'],
  ['bench'],
];

describe('the command line', () => {
  test.each(COMMANDS.map((words) => [words.join(' '), words] as const))(
    'explains `%s` with examples',
    async (_name, words) => {
      const outcome = await quoin([...words, '--help']);
      expect([outcome.code, outcome.err]).toEqual([0, '']);
      expect(outcome.out).toContain(`Usage: quoin ${words.join(' ')}`);
      expect(outcome.out).toContain('Examples:');
    },
  );

  test('lists every command and prints its version', async () => {
    const help = await quoin(['--help']);
    for (const [word = ''] of COMMANDS) expect(help.out).toContain(`\n  ${word} `);
    const version = await quoin(['--version']);
    const { version: expected } = JSON.parse(readFileSync('package.json', 'utf8')) as { version: string };
    expect([version.code, version.out]).toEqual([0, `${expected}\n`]);
  });

  test('groups its commands under headings', async () => {
    const { out } = await quoin(['--help']);
    expect(out).toMatch(/\nKeys:\n {2}get /);
    expect(out).toMatch(/\nBackups:\n {2}backup /);
    expect(out).not.toContain('\nCommands:');
  });

  test('shows its help when called with nothing at all', async () => {
    const outcome = await quoin([]);
    expect(outcome.code).toBe(2);
    expect(outcome.err).toContain('Usage: quoin');
  });

  test.each([
    [['frobnicate']],
    [['bucket']],
    [['bucket', 'frobnicate']],
    [['frobnicate', '--help']],
    [['help', 'frobnicate']],
    [['bucket', 'help', 'frobnicate']],
    [['cluster', 'frobnicate', '--help']],
    [['get']],
    [['get', 'a', 'b']],
    [['get', 'a', '--frob']],
    [['put', 'a']],
    [['put', 'a', 'b', '--ttl', '30']],
    [['put', 'a', 'b', '--if-absent', '--if-present']],
    [['get', 'a', '--url', 'ftp://127.0.0.1:1']],
    [['get', 'a', '--url', 'redis://[']],
    [['get', 'a', '--url', 'quoin://127.0.0.1:1']],
    [['bucket', 'update', 'a']],
    [['proxy']],
    [['completion', 'powershell']],
    [['proxy', '--nodes', 'nowhere']],
    [['proxy', '--nodes', ',']],
    [['proxy', '--nodes', '127.0.0.1:1', '--listen', 'here']],
    [['bucket', 'update', 'a', '--read-repair', 'maybe']],
    [['bucket', 'create', 'a', '--max-memory', 'much']],
    [['scan', '--limit', '0']],
    [['start', '--join', 'nowhere']],
    [['start', '--join', '127.0.0.1:9001']],
    [['cluster', 'add', '--count', '0']],
    [['up', '--nodes', '0']],
    [['up', '--nodes', 'three']],
    [['up', '--preset', 'practicle']],
    [['up', '--base-port', '63000', '--nodes', '32', '--dir']],
  ])('answers %j with exit code 2 and one line', async (argv) => {
    expectFailure(await quoin(argv), 2, 'USAGE');
  });

  test('offers only what exists, and for a change only what can be changed', async () => {
    const create = (await quoin(['help', 'bucket', 'create'])).out;
    expect(create).toMatch(/raft, quorum, primary or mencius .*memory, lmdb or rocksdb /s);
    expect(create).not.toMatch(/level/);
    const update = (await quoin(['bucket', 'help', 'update'])).out;
    expect(update).toContain('--ttl');
    expect(update).not.toMatch(/--(replication|engine) /);
    expect((await quoin(['help', 'frobnicate'])).err).toContain("unknown command 'frobnicate'");
  });

  test('suggests what may have been meant', async () => {
    expect((await quoin(['gett', 'a'])).err).toContain('Did you mean get?');
    expect((await quoin(['up', '--preset', 'practicle'])).err).toContain('did you mean practical?');
  });

  test('prints errors as JSON where the answer would be', async () => {
    const outcome = await quoin(['get', 'a', '--json', '--url', 'redis://127.0.0.1:1']);
    expect([outcome.code, outcome.out]).toEqual([1, '']);
    expect(JSON.parse(outcome.err)).toEqual({
      error: 'UNREACHABLE',
      message: expect.stringContaining('127.0.0.1:1'),
      definite: true,
      retriable: true,
      remedy: expect.any(String),
    });
    expect(JSON.parse((await quoin(['gett', '--json'])).err)).toMatchObject({ error: 'USAGE' });
  });

  test('says where there is no local cluster', async () => {
    for (const command of ['ps', 'logs', 'restart', 'stop'])
      expectFailure(await quoin([command, '--dir', '/nowhere']), 1, 'NOT_FOUND');
  });

  test('refuses options of up that contradict each other', async () => {
    expectFailure(await quoin(['up', '--ephemeral', '--dir', 'kept']), 2, 'USAGE');
  });

  test('advises about a configuration file that is not there by its path', async () => {
    const outcome = await quoin(['start', '--config', '/nowhere/quoin.yaml']);
    expectFailure(outcome, 1, 'CONFIG_INVALID');
    expect(outcome.err).toContain('Check the path that --config was given');
  });

  test('reports the load generator’s failures as all others', async () => {
    const unreachable = await quoin(['bench', '--url', 'redis://127.0.0.1:1']);
    expectFailure(unreachable, 1, 'UNREACHABLE');
    expect(unreachable.err).toContain('redis://127.0.0.1:1: ');
    expectFailure(await quoin(['bench', '--clients', 'many']), 2, 'USAGE');
  });

  test('names the address where no node answers', async () => {
    const outcome = await quoin(['get', 'a', '--url', 'redis://127.0.0.1:1']);
    expectFailure(outcome, 1, 'UNREACHABLE');
    expect(outcome.err).toContain('127.0.0.1:1');
    expectFailure(await quoin(['bucket', 'list', '--url', 'http://127.0.0.1:1']), 1, 'UNREACHABLE');
  });

  test('gives up on a server that stays silent', async () => {
    const silent = createServer(() => undefined);
    await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve));
    const bound = silent.address();
    const port = typeof bound === 'object' && bound !== null ? bound.port : 0;
    const url = `redis://127.0.0.1:${port}`;
    try {
      expectFailure(await quoin(['get', 'a', '--timeout', '50ms', '--url', url]), 1, 'UNREACHABLE');
      // Only the request for the node's HTTP address was sent.
      expectFailure(await quoin(['put', 'a', 'b', '--timeout', '50ms', '--url', url]), 1, 'UNREACHABLE');
    } finally {
      silent.close();
    }
  });
});

describe('a client command', () => {
  let node: FakeNode;
  let resp: RunningRespServer;
  let http: HttpServer;
  let environment: Record<string, string>;
  const call = (...argv: string[]) => quoin(argv, environment);

  beforeEach(async () => {
    node = new FakeNode();
    resp = await startRespServer({ node, address: '127.0.0.1:0' });
    http = await startHttpServer({ node, address: '127.0.0.1:0' });
    setAddresses([node], [resp.address], [http.address]);
    environment = { QUOIN_URL: `redis://${resp.address}` };
  });

  afterEach(async () => {
    await Promise.all([resp.close(), http.close()]);
  });

  test('takes several addresses, and goes on to the next when one fails or hangs', async () => {
    await call('put', 'a', 'found');
    const silent = createServer(() => undefined);
    await new Promise<void>((resolve) => silent.listen(0, '127.0.0.1', resolve));
    const bound = silent.address();
    const hangs = `redis://127.0.0.1:${typeof bound === 'object' && bound !== null ? bound.port : 0}`;
    const works = environment.QUOIN_URL ?? '';
    try {
      const urls = [hangs, 'redis://127.0.0.1:1', works];
      expect((await quoin(['get', 'a'], { QUOIN_URL: urls.join(', ') })).out).toBe('found\n');
      expect((await quoin(['get', 'a', ...urls.flatMap((url) => ['--url', url])])).out).toBe('found\n');
    } finally {
      silent.close();
    }
    const nowhere = await quoin(['get', 'a', '--url', 'redis://127.0.0.1:1,redis://127.0.0.1:2']);
    expectFailure(nowhere, 1, 'UNREACHABLE');
    expect(nowhere.err).toMatch(/127\.0\.0\.1:1: .*127\.0\.0\.1:2: /);
  });

  test('administers buckets through the HTTP address that the node tells', async () => {
    expect(await call('bucket', 'create', 'sessions', '--engine', 'memory', '--ttl', '30m')).toMatchObject({
      code: 0,
      out: 'created sessions\n',
    });
    const list = await call('bucket', 'list', '--json');
    expect((JSON.parse(list.out) as { name: string }[]).map((bucket) => bucket.name)).toEqual([
      'default',
      'sessions',
    ]);
    expect((await call('bucket', 'list')).out).toMatch(/sessions +raft +memory +- +30m +-/);
    expect((await call('bucket', 'update', 'sessions', '--ttl', '1h')).out).toBe('updated sessions\n');
    expect((await call('bucket', 'describe', 'sessions')).out).toContain('ttl: 1h');
    expect(JSON.parse((await call('bucket', 'describe', 'sessions', '--json')).out)).toMatchObject({
      ttlMs: 3_600_000,
    });
    for (const options of [[], ['--json']]) {
      expectFailure(await call('bucket', 'drop', 'sessions', ...options), 2, 'USAGE');
      expect(node.data.bucketByName('sessions')).toBeDefined();
    }
    const dropped = await call('bucket', 'drop', 'sessions', '--json', '--yes');
    expect(dropped.out).toBe('{"dropped":"sessions"}\n');
    expectFailure(await call('bucket', 'describe', 'sessions'), 1, 'UNKNOWN_BUCKET');
  });

  test('shows unset bounds as none', async () => {
    await call('bucket', 'create', 'bounded', '--engine', 'memory', '--max-memory', '1gb');
    const { out } = await call('bucket', 'describe', 'bounded');
    expect(out).toContain('maxMemory: 1gb\n');
    expect(out).toContain('maxIdle: none\n');
    expect(out).toContain('ttl: none\n');
  });

  test('creates and describes eventual buckets and bounds with values such as 1gb and off', async () => {
    const policy = ['--replication', 'quorum', '--engine', 'memory', '--n', '3', '--r', '1', '--w', '2'];
    const bounds = ['--max-idle', '1h', '--max-memory', '1gb', '--eviction', 'lru'];
    const switches = ['--read-repair', 'off', '--hinted-handoff', 'on'];
    const created = await call('bucket', 'create', 'e', ...policy, ...bounds, ...switches, '--json');
    expect(JSON.parse(created.out)).toMatchObject({
      ...{ n: 3, r: 1, w: 2, readRepair: false, hintedHandoff: true, antiEntropy: true },
      ...{ maxIdleMs: 3_600_000, maxMemoryBytes: 2 ** 30, eviction: 'lru' },
    });
    expect((await call('bucket', 'list')).out).toMatch(/\be +quorum +memory +3\/1\/2 +- +1h idle, 1gb lru/);
    expect((await call('bucket', 'update', 'e', '--w', '3', '--anti-entropy', 'off')).code).toBe(0);
    const described = (await call('bucket', 'describe', 'e')).out.trimEnd().split('\n');
    for (const line of ['w: 3', 'readRepair: off', 'hintedHandoff: on', 'antiEntropy: off', 'maxMemory: 1gb'])
      expect(described).toContain(line);
    expect(described.some((line) => /Ms|Bytes/.test(line))).toBe(false);
  });

  test('reports invalid bucket operations with their error codes', async () => {
    expectFailure(await call('bucket', 'create', 'default'), 1, 'BUCKET_EXISTS');
    expectFailure(await call('bucket', 'create', 'q', '--engine', 'level'), 1, 'NOT_SUPPORTED');
    expectFailure(await call('bucket', 'create', 'q', '--engine', 'lmbd'), 1, 'WRONG_ARGUMENTS');
    const eventual = ['--replication', 'quorum', '--keys', 'together'];
    expectFailure(await call('bucket', 'create', 'q', ...eventual), 1, 'NOT_SUPPORTED');
    expectFailure(await call('bucket', 'update', 'default', '--keys', 'together'), 1, 'BUCKET_UNCHANGEABLE');
    expectFailure(await call('bucket', 'update', 'default', '--engine', 'memory'), 1, 'BUCKET_UNCHANGEABLE');
    expectFailure(await call('bucket', 'update', 'default', '--n', '2'), 1, 'BUCKET_UNCHANGEABLE');
    expectFailure(await call('bucket', 'update', 'default', '--w', '2'), 1, 'WRONG_ARGUMENTS');
    expectFailure(await call('bucket', 'create', 'disk', '--max-idle', '1h'), 1, 'NOT_SUPPORTED');
    expectFailure(await call('bucket', 'drop', 'absent', '--yes'), 1, 'UNKNOWN_BUCKET');
  });

  test('takes an HTTP address from --url', async () => {
    expect((await call('bucket', 'list', '--url', `http://${http.address}`)).code).toBe(0);
  });

  test('names the successor of --http', async () => {
    const outcome = await call('bucket', 'list', '--http', http.address);
    expectFailure(outcome, 2, 'USAGE');
    expect(outcome.err).toContain('--url http://HOST:PORT');
  });
});

describe('the status of a cluster', () => {
  const doors: { close(): Promise<void> }[] = [];
  let cluster: FakeNode[];
  let url: string;

  beforeAll(async () => {
    cluster = createFakeCluster(3, new FakeStore({ keys: 'spread' }));
    const resp: string[] = [];
    const http: string[] = [];
    for (const node of cluster) {
      const respServer = await startRespServer({ node, address: '127.0.0.1:0' });
      const httpServer = await startHttpServer({ node, address: '127.0.0.1:0' });
      doors.push(respServer, httpServer);
      resp.push(respServer.address);
      http.push(httpServer.address);
    }
    // The third node's address is wrong, and no node has a link to it.
    for (const node of cluster) node.disconnected.add('n3');
    setAddresses(cluster, resp, [http[0] ?? '', http[1] ?? '', '127.0.0.1:1']);
    url = `redis://${resp[1]}`;
  });

  afterAll(async () => {
    await Promise.all(doors.map((door) => door.close()));
  });

  test('shows nodes, leaders and lag, and who is down', async () => {
    const outcome = await quoin(['cluster', 'status', '--url', url]);
    expect(outcome).toMatchObject({ code: 0, err: '' });
    expect(outcome.out).toMatch(/^n1 +serving +\d+ +1 +storage coordinator /m);
    expect(outcome.out).toMatch(/^n3 +down +- /m);
    expect(outcome.out).toMatch(/^1 +n1 +n1 n2 n3 +\d+ +1 /m);
    expect(outcome.out.trimEnd().split('\n').at(-1)).toBe(
      'not healthy: n3 is down; 1 of 3 groups has no leader; default is available for some keys only',
    );
    expect((await quoin(['cluster', 'status', '--url', url, '--check'])).code).toBe(1);
  });

  test('comes from a node that serves when the first one asked is starting', async () => {
    const first = cluster[0];
    if (first === undefined) throw new Error('a first node');
    const before = first.phase;
    first.phase = { phase: 'starting', reason: 'reading the log' };
    try {
      const urls = `redis://${first.status.self().resp},${url}`;
      expect((await quoin(['cluster', 'status', '--url', urls])).out).toMatch(/^n1 +starting /m);
      expect((await quoin(['put', 'a', 'b', '--url', urls, '--timeout', '5s'])).out).toBe('OK\n');
    } finally {
      first.phase = before;
    }
  });

  test('is one JSON object for scripts', async () => {
    const outcome = await quoin(['cluster', 'status', '--url', url, '--json']);
    const status = JSON.parse(outcome.out) as { nodes: unknown[]; groups: unknown[] };
    expect(status).toMatchObject({ name: 'fake', epoch: cluster[0]?.store.epoch });
    expect(status.nodes).toMatchObject([
      { id: 'n1', up: true, leads: [1], roles: ['storage', 'coordinator'], forgot: false },
      { id: 'n2', up: true, leads: [2] },
      { id: 'n3', up: false, phase: 'down', leads: [3] },
    ]);
    expect(status.groups).toMatchObject([
      { id: 1, leader: 'n1', lag: { n2: 0, n3: 0 } },
      { id: 2, leader: 'n2', lag: { n3: 0, n1: 0 } },
      { id: 3, leader: 'n3', lag: null },
    ]);
  });
});

describe('before anything is started', () => {
  let dir: string;

  beforeEach(() => {
    dir = mkdtempSync(join(tmpdir(), 'quoin-cli-'));
  });

  afterEach(() => {
    rmSync(dir, { recursive: true, force: true });
  });

  test('start names the line of a wrong key, in the file and in --set', async () => {
    const file = join(dir, 'quoin.yaml');
    writeFileSync(file, 'node:\n  id: n1\n  datadir: x\n');
    const outcome = await quoin(['start', '--config', file]);
    expectFailure(outcome, 1, 'CONFIG_INVALID');
    expect(outcome.err).toContain(`${file}:3: node.datadir: unknown key; did you mean dataDir?`);
    expectFailure(await quoin(['start', '--set', 'log.level=loud']), 1, 'CONFIG_INVALID');
    expectFailure(await quoin(['start', '--config', join(dir, 'absent.yaml')]), 1, 'CONFIG_INVALID');
  });

  test('config check prints what a node would run with', async () => {
    const file = join(dir, 'quoin.yaml');
    writeFileSync(file, '\uFEFFnode: { id: n5 }\r\nlog: { level: DEBUG }\r\n', 'utf16le');
    const checked = await quoin(['config', 'check', file, '--set', 'cluster.replicas=2', '--json']);
    expect([checked.code, JSON.parse(checked.out)]).toMatchObject([
      0,
      { node: { id: 'n5', dataDir: '.quoin/n5' }, log: { level: 'debug' }, cluster: { replicas: 2 } },
    ]);
    expect((await quoin(['config', 'check'])).out).toContain('electionTimeout: 1s\n');
  });

  test('start refuses an empty file instead of running with the defaults', async () => {
    const file = join(dir, 'quoin.yaml');
    for (const text of ['', '\uFEFF\r\n  \r\n']) {
      writeFileSync(file, text);
      const outcome = await quoin(['start', '--config', file]);
      expectFailure(outcome, 1, 'CONFIG_INVALID');
      expect(outcome.err).toContain('quoin.yaml is empty');
    }
  });

  test('~ in dataDir is the home directory, unless a directory of that name is in use', async () => {
    const set = ['--set', 'node.dataDir=~/quoin-test/n1', '--json'];
    const inHome = await quoin(['config', 'check', ...set]);
    const dataDirOf = ({ out }: Outcome) => (JSON.parse(out) as { node: { dataDir: string } }).node.dataDir;
    expect([dataDirOf(inHome), inHome.err]).toEqual([join(homedir(), 'quoin-test/n1'), '']);
    const before = process.cwd();
    process.chdir(dir);
    try {
      mkdirSync('~/quoin-test/n1', { recursive: true });
      const kept = await quoin(['config', 'check', ...set]);
      expect(dataDirOf(kept)).toBe('~/quoin-test/n1');
      expect(kept.err).toMatch(/^warning: node\.dataDir: .* existing directory \.\/~\/quoin-test\/n1/);
    } finally {
      process.chdir(before);
    }
  });

  test('up refuses presets and keys that it does not know', async () => {
    const unknown = await quoin(['up', '--preset', 'xyzzy', '--dir', dir]);
    expectFailure(unknown, 2, 'USAGE');
    expect(unknown.err).toContain('practical, memory, simple, mencius, chord, redis');
    const beyond = [
      '--base-port',
      '63000',
      '--nodes',
      '32',
      '--coordinators',
      '32',
      '--set',
      'cluster.replicas=9',
    ];
    expectFailure(
      await quoin(['up', '--preset', 'memory', '--dir', dir, '--set', 'log.level=x']),
      1,
      'CONFIG_INVALID',
    );
    expectFailure(await quoin(['up', ...beyond, '--base-port', '63490']), 2, 'USAGE');
    expectFailure(await quoin(['up', '--set', 'log.level=loud', '--dir', dir]), 1, 'CONFIG_INVALID');
  });

  test('up rejects a foreign directory, and one that was created with other options', async () => {
    const basePort = await freeBasePort(quoinPortOffsets(4));
    const up = (...argv: string[]) => quoin(['up', '--dir', dir, '--base-port', `${basePort}`, ...argv]);
    writeFileSync(join(dir, 'thesis.txt'), 'precious');
    expectFailure(await up(), 1, 'FOREIGN_DIRECTORY');
    rmSync(join(dir, 'thesis.txt'));
    const made = { nodes: 3, basePort, preset: 'practical' };
    for (const [changes, argv, issue] of [
      [{ nodes: 5 }, ['--nodes', '3'], '--nodes 5, not 3'],
      [{ preset: 'memory' }, ['--preset', 'practical'], '--preset memory, not practical'],
      [{ coordinators: 2 }, ['--coordinators', '0'], '--coordinators 2, not 0'],
      [{}, ['--coordinators', '1'], '--coordinators 0, not 1'],
    ] as const) {
      writeFileSync(join(dir, 'cluster.json'), JSON.stringify({ ...made, ...changes }));
      const outcome = await up(...argv);
      expectFailure(outcome, 1, 'WRONG_CLUSTER');
      expect(outcome.err).toContain(issue);
    }
    writeFileSync(join(dir, 'cluster.json'), '{"nod');
    expectFailure(await up(), 1, 'FOREIGN_DIRECTORY');
    rmSync(dir, { recursive: true });
    writeFileSync(dir, 'a file');
    expectFailure(await up(), 1, 'DISK_FAILED');
    expectFailure(await up('--dir', '/proc/quoin/data'), 1, 'DISK_FAILED');
  });
});
