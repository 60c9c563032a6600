/**
 * A real cluster with users and without TLS is updated node by node, goes back, and is updated for good, while clients work on strings
 * and collections, run scripts, watch keys and process the jobs of BullMQ. Clients of both releases work on tables and queues.
 * Of the changelog's steps, two apply to it: the nodes hold the level, and they get `QUOIN_CLUSTER_SECRET`.
 *
 * The earlier release is a package in `fixtures` (`scripts/release-fixture.mjs`). Nodes n1 and n2 are servers, and n3 is inside an
 * application. As `docs/operate/updates.md` says, only `/readyz` decides when the next node stops. Queues work at one node.
 * The campaign adds queues behind HAProxy and Sentinel, more load, and the shipped election timers.
 */
import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { crc32 } from 'node:zlib';
import { Redis } from 'ioredis';
import { expect, onTestFinished, test } from 'vitest';
import { ROOT } from '../../../bench/support/checkout.js';
import { freeBasePort } from '../../../bench/support/ports.js';
import { runProcess, startProcess } from '../../../bench/support/processes.js';
import { LAST_RELEASE, type Release, readRelease, unpackRelease } from '../../../bench/support/releases.js';
import { waitFor } from '../../../bench/support/wait.js';
import { HIGHEST_LEVEL } from '../../../src/base/levels.js';
import * as Client from '../../../src/client/index.js';
import { quoin } from '../../cli/memory-io.js';
import { STRUCTURES } from '../../support/drills/structures.js';
import { IS_CAMPAIGN } from '../../support/effort.js';
import {
  ELECTION_TIMEOUT_MS,
  Fleet,
  portOf,
  type QuoinProcess,
  TIMEOUT_MS,
} from '../../support/processes/fleet.js';
import { useMixedClients } from '../../support/processes/mixed-clients.js';
import { buildProgram } from '../../support/processes/program.js';
import { SteadyClients } from '../../support/processes/steady-clients.js';
import { SteadyQueues } from '../../support/processes/steady-queues.js';
import {
  type FinalCheck,
  useCollections,
  useScript,
  useWatch,
} from '../../support/processes/steady-workloads.js';
import { requireTools } from '../../support/tools.js';

requireTools('haproxy', 'linux', 'redis-packages', 'tar');

const BUCKETS = [
  { name: 'default', replication: 'raft', keys: 'together', history: '16mb' },
  { name: 'mencius', replication: 'mencius' },
  { name: 'primary', replication: 'primary' },
  { name: 'quorum', replication: 'quorum' },
  { name: 'spread', replication: 'raft', keys: 'spread' },
];
/** The highest level of the last release. */
const EARLIER_LEVEL: number = 5;
/** This user is in the configuration. */
const ADMINISTRATOR = { username: 'admin', password: 'winter-garden' };
/** The command line of the earlier release adds this user. */
const APPLICATION = { username: 'app', password: 'summer-meadow' };
const EMBEDDED = 'n3';
/** The node of scripts and parked jobs. It restarts but is never killed, because ioredis would then repeat commands that have run. */
const REDIS_NODE = 'n2';
const RECONNECT_MS = 60;

interface Status {
  readonly level: number;
  readonly nodes: readonly { readonly version: string; readonly levels: { readonly highest: number } }[];
}

let fleet: Fleet;
let clients: SteadyClients;
let queuesAtNode: SteadyQueues;
let queues: SteadyQueues[];
let redis: Redis;
let checks: readonly FinalCheck[];
let earlier: Release;
let next: Release;
let application: string;
let applications: QuoinProcess[];

function withLogin({ username, password }: typeof APPLICATION, address: string): string {
  return `${username}:${password}@${address}`;
}

/** Returns the words with which a command reaches a node as the administrator. */
const reach = (id: string): string[] => ['--url', `http://${withLogin(ADMINISTRATOR, fleet.node(id).http)}`];

/** Runs the command line of the earlier release, and resolves with its output. */
function runEarlier(...words: readonly string[]): Promise<string> {
  return runProcess(process.execPath, [earlier.program, ...words, ...reach(EMBEDDED)]);
}

function start(id: string, { folder, program }: Release, ...words: readonly string[]): QuoinProcess {
  if (id !== EMBEDDED) return fleet.startNode(id, { program, words });
  const started = fleet.startNode(id, { program: application, words: [folder] });
  applications.push(started);
  return started;
}

async function stop(id: string): Promise<void> {
  fleet.process(id).signal('SIGTERM');
  expect(await fleet.process(id).end()).toEqual({ code: 0, signal: null });
}

async function bringBack(id: string, release: Release): Promise<void> {
  start(id, release);
  await fleet.untilReady();
  expect((await fetch(`http://${fleet.node(id).http}/v1/kv/default/counter`)).status).toBe(401);
}

async function install(release: Release, ...ids: readonly string[]): Promise<void> {
  for (const id of ids) {
    await stop(id);
    await bringBack(id, release);
    await untilAllWork();
  }
}

async function untilApplicationWorks(): Promise<void> {
  const running = fleet.process(EMBEDDED);
  const lines = (): number => running.stdout.split('\n').length;
  const wanted = lines() + BUCKETS.length;
  await waitFor('the application to be answered', TIMEOUT_MS, () => lines() >= wanted || undefined);
}

async function untilAllWork(): Promise<void> {
  const working = queues.map((each) => each.untilWorking());
  await Promise.all([clients.untilAllWork(), ...working, untilApplicationWorks()]);
}

async function status(): Promise<{ readonly level: number; readonly versions: readonly string[] }> {
  const { out } = await quoin(['cluster', 'status', '--json', ...reach(EMBEDDED)]);
  const { level, nodes } = JSON.parse(out) as Status;
  return { level, versions: nodes.map(({ version, levels }) => `${version} up to ${levels.highest}`) };
}

/** Until it is released, a build has the version of the last release, and at most its highest level tells it apart. */
function listVersions(...releases: readonly Release[]): string[] {
  return releases.map((each) => `${each.version} up to ${each === next ? HIGHEST_LEVEL : EARLIER_LEVEL}`);
}

/** Every file of a directory, with the time of its last change and a checksum. */
function filesIn(directory: string): string[] {
  return readdirSync(directory, { recursive: true, encoding: 'utf8' })
    .sort()
    .map((name) => {
      const path = join(directory, name);
      const stats = statSync(path);
      return `${name} ${stats.mtimeMs} ${stats.isFile() ? crc32(readFileSync(path)) : ''}`;
    });
}

/** Resolves with the error line of an earlier release's process that refuses to run. */
async function rejectionOf(refusing: QuoinProcess): Promise<string> {
  expect(await refusing.end()).toEqual({ code: 1, signal: null });
  const line = refusing.stderr.trim().split('\n').at(-1) ?? '';
  for (const { version } of [earlier, next]) expect(line).toContain(`Quoin ${version}`);
  return line;
}

/** Runs the shipped configuration with the ports of the fleet, and resolves with its address. */
async function startHaproxy(): Promise<string> {
  const shipped = readFileSync(join(ROOT, 'deploy/haproxy/haproxy.cfg'), 'utf8');
  const configuration = shipped.replace(/"\$QUOIN_(\d)":7001/g, (_, number: string) => {
    const { resp, http } = fleet.node(`n${number}`);
    return `${resp} port ${portOf(http)}`;
  });
  const path = join(fleet.directory, 'haproxy.cfg');
  writeFileSync(path, configuration);
  const address = `127.0.0.1:${await freeBasePort([0])}`;
  const haproxy = await startProcess('haproxy', ['-f', path], { environment: { QUOIN_BIND: address } });
  onTestFinished(() => haproxy.stop());
  return address;
}

async function startQueues(
  ...[route, ...addresses]: Parameters<typeof SteadyQueues.start>
): Promise<SteadyQueues> {
  const started = await SteadyQueues.start(route, ...addresses.map((each) => withLogin(APPLICATION, each)));
  onTestFinished(() => started.stop());
  queues.push(started);
  return started;
}

async function startWorkloads(): Promise<void> {
  await clients.untilAllWork();
  const { loops } = clients;
  const watches = [
    await useWatch(loops, clients.bucket('spread')),
    await useWatch(loops, clients.bucket('default')),
  ];
  const { resp } = fleet.node(REDIS_NODE);
  queuesAtNode = await startQueues('node', resp);
  if (IS_CAMPAIGN) {
    await startQueues('HAProxy', await startHaproxy());
    await startQueues('Sentinel', ...fleet.nodes.map((node) => node.resp));
  }
  redis = new Redis(`redis://${resp}`, {
    ...APPLICATION,
    maxRetriesPerRequest: null,
    retryStrategy: () => RECONNECT_MS,
  });
  // A connection that breaks is not a failure. A call that fails rejects.
  redis.on('error', () => undefined);
  onTestFinished(() => redis.disconnect());
  clients.count('default');
  checks = [...watches, useCollections(loops, clients.bucket('spread')), useScript(loops, redis)];
}

/** `SteadyClients` has the HTTP addresses, so this client gets those of the Redis protocol. */
function connectClient(connect: typeof Client.connect): ReturnType<typeof Client.connect> {
  const client = connect({
    nodes: fleet.nodes.map(({ resp }) => `redis://${resp}`),
    ...APPLICATION,
    timeoutMs: TIMEOUT_MS,
  });
  onTestFinished(() => client.close());
  return client;
}

async function startStructures(client: ReturnType<typeof Client.connect>): Promise<void> {
  const context = {
    fleet,
    nodes: fleet.nodes,
    login: APPLICATION,
    linearizable: 'default',
    loops: clients.loops,
  };
  for (const workload of Object.values(STRUCTURES)) {
    const check = await workload({ ...context, client });
    checks = [...checks, check ?? expect.fail('the bucket keeps its keys together')];
  }
}

async function startEarlierCluster(): Promise<void> {
  [queues, applications] = [[], []];
  fleet = await Fleet.prepare({
    hasElections: true,
    cluster: {
      raiseLevelAfter: '24h',
      ...(IS_CAMPAIGN ? {} : { electionTimeout: `${ELECTION_TIMEOUT_MS}ms` }),
    },
    administrator: ADMINISTRATOR,
    sections: {
      buckets: BUCKETS,
      security: {
        users: [{ name: ADMINISTRATOR.username, password: ADMINISTRATOR.password, rules: '~* &* +@all' }],
      },
    },
  });
  onTestFinished(async ({ task }) => {
    if (task.result?.state === 'fail') process.stderr.write(`the nodes' output:\n${fleet.output()}\n`);
    await fleet.stop();
  });
  earlier = unpackRelease(LAST_RELEASE, join(fleet.directory, 'earlier'));
  next = readRelease(ROOT);
  application = await buildProgram(new URL('../programs/embedding-application.ts', import.meta.url));
  for (const { id } of fleet.nodes) start(id, earlier);
  await fleet.untilReady();
  const passwordFile = join(fleet.directory, 'password');
  writeFileSync(passwordFile, APPLICATION.password);
  await runEarlier('user', 'add', APPLICATION.username, '--password-file', passwordFile);
  // Applications are updated later than their cluster.
  const client = pathToFileURL(join(earlier.folder, 'dist/src/client/index.js')).href;
  const { connect } = (await import(client)) as typeof Client;
  const buckets = BUCKETS.map(({ name }) => name);
  clients = new SteadyClients({ nodes: fleet.nodes, buckets, connect, login: APPLICATION });
  onTestFinished(() => clients.close());
  await startWorkloads();
  const [earlierClient, nextClient] = [connectClient(connect), connectClient(Client.connect)];
  await startStructures(earlierClient);
  if (IS_CAMPAIGN) await startStructures(nextClient);
  checks = [...checks, await useMixedClients(clients.loops, earlierClient.bucket(), nextClient.bucket())];
  await untilAllWork();
}

/** Reads a range in a transaction of this release's client. Resolves with the list that it writes to. */
async function pushInTransaction(element: string): Promise<string[]> {
  const client = Client.connect({ nodes: fleet.nodes.map(({ resp }) => `redis://${resp}`), ...APPLICATION });
  try {
    await client.bucket().transaction(async (tx) => {
      for await (const { key } of tx.entries({ prefix: 'absent:' })) expect.fail(key);
      tx.list('transactions').push(element);
    });
    return await client.bucket().list('transactions').slice();
  } finally {
    client.close();
  }
}

/** Releases may fill a new collection in different ways, and `checkReplicas` compares the results. Some members come twice. */
async function fillCollections(): Promise<void> {
  const pairs = Array.from({ length: 1200 }, (_, index) => [(index * 7) % 900, index % 1000]).flat();
  // The application's user may not run RESTORE.
  const administrator = redis.duplicate(ADMINISTRATOR);
  onTestFinished(() => administrator.disconnect());
  for (const [name, count] of Object.entries({ ZADD: 1000, HSET: 900, SADD: 1000 })) {
    expect(await redis.call(name, name, ...pairs)).toBe(count);
    await administrator.restore(`restored ${name}`, 0, await administrator.dumpBuffer(name));
  }
  await administrator.quit();
}

/** Nodes of two releases serve as one cluster. The level stays when all are updated. */
async function updateOnTrial(): Promise<void> {
  await queuesAtNode.park('earlier');
  await install(next, 'n1', 'n3');
  expect(await status()).toEqual({
    level: EARLIER_LEVEL,
    versions: listVersions(next, earlier, next),
  });
  // The earlier command line must take its own version for the oldest, although 0.10 comes first as text.
  expect(JSON.parse(await runEarlier('cluster', 'status', '--json'))).toMatchObject({
    version: earlier.version,
    update: { toLevel: HIGHEST_LEVEL, waitsFor: [`n2 still runs ${earlier.version}`] },
  });
  expect(await pushInTransaction('mixed')).toEqual(['mixed']);
  await fillCollections();
  await install(next, 'n2');
  await queuesAtNode.park('next');
  expect(await status()).toEqual({ level: EARLIER_LEVEL, versions: listVersions(next, next, next) });
}

/** The earlier release opens what the next one has written, also after a crash. */
async function killOneAndGoBack(): Promise<void> {
  await clients.duringKill(() => fleet.kill('n1'));
  await untilApplicationWorks();
  await bringBack('n1', earlier);
  await install(earlier, 'n3', 'n2');
  expect(await status()).toEqual({ level: EARLIER_LEVEL, versions: listVersions(earlier, earlier, earlier) });
}

async function raiseLevel(): Promise<void> {
  const { out } = await quoin(['cluster', 'raise-level', ...reach('n1')]);
  expect(out).toBe(`the level has risen from ${EARLIER_LEVEL} to ${HIGHEST_LEVEL}\n`);
  await expect
    .poll(status, { timeout: TIMEOUT_MS, interval: 200 })
    .toEqual({ level: HIGHEST_LEVEL, versions: listVersions(next, next, next) });
  await untilAllWork();
  expect(await pushInTransaction('raised')).toEqual(['mixed', 'raised']);
  await queuesAtNode.park('raised');
  // From now on, a new link needs the proof of the secret.
  await install(next, 'n1');
}

/** The earlier release refuses the directory, is refused by the cluster, and changes neither. */
async function tryEarlierRelease(): Promise<void> {
  await stop('n1');
  const { dataDirectory } = fleet.node('n1');
  const files = filesIn(dataDirectory);
  expect(await rejectionOf(start('n1', earlier))).toMatch(/^quoin: LOG_TOO_NEW: the data directory /);
  expect(filesIn(dataDirectory)).toEqual(files);

  const map = async (): Promise<unknown> => {
    type View = { epoch: number; nodes: { incarnation: string }[] };
    const { epoch, nodes } = await fleet.fetchJson<View>('/v1/cluster', 'n2');
    return [epoch, nodes.map(({ incarnation }) => incarnation)];
  };
  const before = await map();
  const empty = `node.dataDir=${join(fleet.directory, 'empty')}`;
  // A node with an empty directory replies LOADING, so it listens where no Redis client of this test finds it.
  const elsewhere = `listen.resp=127.0.0.2:${portOf(fleet.node('n1').resp)}`;
  const newcomer = start('n1', earlier, '--set', empty, '--set', elsewhere);
  // It cannot prove the secret, so the members do not tell it their level.
  await waitFor(
    'the members to refuse the newcomer',
    TIMEOUT_MS,
    () => (newcomer.stdout + newcomer.stderr).includes('another process listens there') || undefined,
  );
  expect((await fleet.get('n1', '/readyz')).status).toBe(503);
  expect(await map()).toEqual(before);
}

async function checkClients(): Promise<void> {
  for (const line of applications.flatMap(({ stdout }) => stdout.split('\n').slice(0, -1))) {
    const [, bucket, key] = /^wrote (\S+) (\S+)$/.exec(line) ?? [];
    if (bucket === undefined || key === undefined) expect.fail(`the application: ${line}`);
    clients.noteWrite(bucket, key);
  }
  await clients.check();
  await Promise.all(queues.map((each) => each.check()));
  for (const check of checks) await check();
}

/** Each replica has applied a different part of the logs with each release. */
async function checkReplicas(): Promise<void> {
  const countStates = async (): Promise<number> => {
    const views = await Promise.all(fleet.nodes.map(({ id }) => fleet.groups(id)));
    return new Set(views.map((groups) => groups.map(({ local }) => local?.digest).join())).size;
  };
  await expect.poll(countStates, { timeout: TIMEOUT_MS, interval: 200 }).toBe(1);
}

test('a cluster of the last release with users is upgraded, rolled back and upgraded again, without a failed call or a lost write', async () => {
  await startEarlierCluster();
  const hasNewLevel = EARLIER_LEVEL < HIGHEST_LEVEL;
  await updateOnTrial();
  await killOneAndGoBack();
  await install(next, 'n3', 'n2', 'n1');
  if (hasNewLevel) await raiseLevel();
  await checkClients();
  await checkReplicas();
  if (hasNewLevel) await tryEarlierRelease();
});
