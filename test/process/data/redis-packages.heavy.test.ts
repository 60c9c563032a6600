/**
 * Packages made for Redis, each in a bucket of its own of one cluster, with TLS and as a user of `quoin user add`.
 * `docs/start/redis-libraries.md` lists them.
 */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { request } from 'node:https';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { type RunningProcess, startProcess } from '../../../bench/support/processes.js';
import { installPackages, PACKAGES_FOLDER } from '../../../bench/support/redis-packages.js';
import { APPLICATION_RULES } from '../../../src/access/user.js';
import { prepareCluster } from '../../../src/cli/up/layout.js';
import { localLogin } from '../../../src/cli/up/secured.js';
import { FIRST_BUCKETS } from '../../../src/config/types.js';
import { quoin } from '../../cli/memory-io.js';
import { campaignTest } from '../../support/campaign-test.js';
import { IS_CAMPAIGN } from '../../support/effort.js';
import { cleanUp, end, ROOT, runNode } from '../../support/processes/applications.js';
import { ELECTION_TIMEOUT_MS, Fleet, type FleetNode } from '../../support/processes/fleet.js';
import { INSTALL_TIMEOUT_MS } from '../../support/processes/installation.js';
import { connectRealClient } from '../../support/processes/real-clients.js';
import { installedVersions, listedPackages } from '../../support/processes/redis-packages.js';
import { requireTools } from '../../support/tools.js';

requireTools('redis-packages');

/** Longer than the deadline in `run.mjs`, which names the program that hangs. */
const ROUND_TIMEOUT_MS = IS_CAMPAIGN ? 930_000 : 180_000;
const PACKAGES = listedPackages();
const PASSWORD = 'packages';
/** The page names the few methods that need these rights. */
const EXTRA_RULES = ['+keys', '+flushdb', '+client|list'];
/**
 * The programs expect exact results, which a node that counts as cut off does not promise. Other test files can starve its peers for
 * that long, so only the campaign has the shipped timers.
 */
const TIMERS = IS_CAMPAIGN ? [] : ['--set', `cluster.electionTimeout=${ELECTION_TIMEOUT_MS}ms`];

interface Answer {
  readonly round?: number;
  readonly name?: string;
  readonly problem?: string;
  readonly isOver?: boolean;
  readonly stray?: readonly string[];
}

let fleet: Fleet;
let programs: RunningProcess;
/** The number of each package's bucket. */
const buckets = new Map<string, number>();
/** The slot of BullMQ's bucket, whose leader is killed. */
let queuesSlot: number;

/** Node.js keeps the connection for the next call, which spares a handshake for each bucket. */
async function createBucket(name: string, keys: string): Promise<{ id: number; slot: number }> {
  const { username, password, tls } = fleet.login!;
  const { replication, engine } = FIRST_BUCKETS[0]!;
  const sent = request(`https://${fleet.nodes[0]!.http}/v1/buckets`, {
    method: 'POST',
    headers: { 'content-type': 'application/json' },
    auth: `${username}:${password}`,
    ...tls,
  }).end(JSON.stringify({ name, replication, engine, keys }));
  const [response] = await once(sent, 'response');
  expect(response.statusCode).toBe(201);
  return (await json(response)) as { id: number; slot: number };
}

beforeAll(async () => {
  await installPackages();
  const basePort = await freeBasePort(quoinPortOffsets(3));
  const layout = await prepareCluster({ preset: 'practical', basePort, dir: '', ephemeral: true, tls: true });
  const ca = layout.nodes[0]!.ca!;
  const { username, password } = localLogin(layout.dir);
  fleet = Fleet.fromLayout(layout, { username, password, tls: { ca: readFileSync(ca) } });
  for (const { id } of fleet.nodes) fleet.startNode(id, { words: TIMERS });
  await fleet.untilReady();
  programs = await startProcess(process.execPath, [join(PACKAGES_FOLDER, 'run.mjs')], {
    environment: { NODE_EXTRA_CA_CERTS: ca },
  });
  const environment = { QUOIN_URL: `rediss://${username}:${password}@${fleet.nodes[0]!.resp}`, QUOIN_CA: ca };
  const words = ['user', 'add', 'app', '--password-file', '-', '--timeout', '90s'];
  expect(await quoin(words, environment, Buffer.from(PASSWORD))).toMatchObject({ code: 0 });
  const admin = await connectRealClient('ioredis', basePort, fleet.login);
  await admin
    .call('ACL', 'SETUSER', 'extra', 'on', `>${PASSWORD}`, ...APPLICATION_RULES, ...EXTRA_RULES)
    .finally(() => admin.close());
  for (const [index, { name, keys }] of PACKAGES.entries()) {
    const { id, slot } = await createBucket(`package-${index}`, keys);
    buckets.set(name, id);
    if (name === 'bullmq') queuesSlot = slot;
  }
}, INSTALL_TIMEOUT_MS);

afterAll(async () => {
  await cleanUp();
  await programs?.stop();
  await fleet?.stop();
});

/** Runs all programs at the same time, connected to this node. Returns their problems. */
async function play(round: number, { resp }: FleetNode): Promise<Readonly<Record<string, unknown>>> {
  const problems: Record<string, unknown> = {};
  programs.onLine((line) => {
    const answer = JSON.parse(line) as Answer;
    if (answer.round === round && answer.problem !== undefined) problems[answer.name!] = answer.problem;
  });
  const places = Object.fromEntries(
    [...buckets].map(([name, id]) => [name, `rediss://app:${PASSWORD}@${resp}/${id}`]),
  );
  programs.write(`${JSON.stringify({ round, places })}\n`);
  const last = await programs.line((line) => line.startsWith(`{"round":${round},"isOver"`), ROUND_TIMEOUT_MS);
  const { stray = [] } = JSON.parse(last) as Answer;
  return stray.length === 0 ? problems : { ...problems, stray };
}

test('the docs list the tested Redis packages with their versions', async () => {
  const line = await programs.line((text) => text.startsWith('{"programs"'), ROUND_TIMEOUT_MS);
  const { programs: tested } = JSON.parse(line) as { readonly programs: readonly string[] };
  expect(PACKAGES.map(({ name }) => name).sort()).toEqual([...tested].sort());
  const versions = installedVersions();
  for (const { name, version } of PACKAGES)
    expect(`${name} ${versions[name]}`).toContain(`${name} ${version}.`);
});

// The next test runs the same programs.
campaignTest(
  'all listed Redis packages work',
  async () => {
    expect(await play(1, fleet.nodes[0]!), fleet.output()).toEqual({});
  },
  2 * ROUND_TIMEOUT_MS,
);

test(
  'all listed Redis packages work while a leader is killed',
  async () => {
    const groups = await fleet.groups('n1');
    const group = groups.find(({ slots }) =>
      slots.some(({ from, to }) => from <= queuesSlot && queuesSlot <= to),
    )!;
    const killed = await fleet.leaderOf(group.id, 'n1');
    const played = play(2, fleet.nodes.find(({ id }) => id !== killed)!);
    await fleet.kill(killed);
    const problems = await played;
    if (Object.keys(problems).length > 0) process.stderr.write(fleet.output());
    expect(problems, JSON.stringify(problems)).toEqual({});
  },
  2 * ROUND_TIMEOUT_MS,
);

test('the program of bullmq.md prints what its comments say', async () => {
  const page = readFileSync(join(ROOT, 'docs/develop/bullmq.md'), 'utf8');
  const code = [...page.matchAll(/^```ts\n(.*?)^```/gms)].map(([, part = '']) => part).join('');
  const printed = [...code.matchAll(/^console\.log\(.*; \/\/ (.*)$/gm)].map(([, line]) => line);
  // The packages are installed in a folder of their own, which does not have Quoin.
  const built = code.replace("'quoin'", `'${pathToFileURL(join(ROOT, 'dist', 'src', 'index.js')).href}'`);
  const program = await runNode(['--input-type=module', '-e', built], { directory: PACKAGES_FOLDER });
  expect([await end(program), program.output().trim().split('\n')]).toEqual([0, printed]);
  expect(printed).toHaveLength(3);
});
