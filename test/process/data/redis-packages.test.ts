/** Packages made for Redis, each in a bucket of its own of one cluster. `docs/start/redis-libraries.md` lists them. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type RunningProcess, startProcess } from '../../../bench/support/processes.js';
import { SPREAD_KEYS } from '../../../bench/support/quoin-cluster.js';
import { installPackages, PACKAGES_FOLDER } from '../../../bench/support/redis-packages.js';
import { cleanUp, end, ROOT, runNode } from '../../support/processes/applications.js';
import { INSTALL_TIMEOUT_MS } from '../../support/processes/installation.js';
import { type ClusterNode, QuoinCluster, waitFor } from '../../support/processes/local-cluster.js';
import { installedVersions, listedPackages } from '../../support/processes/redis-packages.js';
import { requireTools } from '../../support/tools.js';

requireTools('redis-packages');

/** Longer than the deadline in `run.mjs`, which names the program that hangs. */
const ROUND_TIMEOUT_MS = 330_000;
const PACKAGES = listedPackages();

interface Answer {
  readonly round?: number;
  readonly name?: string;
  readonly problem?: string;
  readonly isOver?: boolean;
  readonly stray?: readonly string[];
}

let cluster: QuoinCluster;
let programs: RunningProcess;
/** The number of each package's bucket. */
const buckets = new Map<string, number>();
/** The slot of BullMQ's bucket, whose leader is killed. */
let queuesSlot: number;

beforeAll(async () => {
  await installPackages();
  // Cluster clients find leaders on several nodes.
  cluster = await QuoinCluster.start({ args: SPREAD_KEYS });
  programs = await startProcess(process.execPath, [join(PACKAGES_FOLDER, 'run.mjs')]);
  const [{ http }] = cluster.nodes as [(typeof cluster.nodes)[0]];
  for (const [index, { name, keys }] of PACKAGES.entries()) {
    const answer = await fetch(`http://${http}/v1/buckets`, {
      method: 'POST',
      headers: { 'content-type': 'application/json' },
      body: JSON.stringify({ name: `package-${index}`, replication: 'raft', engine: 'memory', keys }),
    });
    const { id, slot } = (await answer.json()) as { readonly id: number; readonly slot: number };
    buckets.set(name, id);
    if (name === 'bullmq') queuesSlot = slot;
  }
}, INSTALL_TIMEOUT_MS);

afterAll(async () => {
  await cleanUp();
  await programs?.stop();
  await cluster?.stop();
});

/** Runs all programs at the same time, connected to this node. Returns their problems. */
async function play(round: number, { resp }: ClusterNode): Promise<Readonly<Record<string, unknown>>> {
  const problems: Record<string, unknown> = {};
  programs.onLine((line) => {
    const answer = JSON.parse(line) as Answer;
    if (answer.round === round && answer.problem !== undefined) problems[answer.name!] = answer.problem;
  });
  const places = Object.fromEntries([...buckets].map(([name, id]) => [name, `redis://${resp}/${id}`]));
  programs.write(`${JSON.stringify({ round, places })}\n`);
  const last = await programs.line((line) => line.startsWith(`{"round":${round},"isOver"`), ROUND_TIMEOUT_MS);
  const { stray = [] } = JSON.parse(last) as Answer;
  return stray.length === 0 ? problems : { ...problems, stray };
}

test('the page lists what is tested, with its version', async () => {
  const line = await programs.line((text) => text.startsWith('{"programs"'), ROUND_TIMEOUT_MS);
  const { programs: tested } = JSON.parse(line) as { readonly programs: readonly string[] };
  expect(PACKAGES.map(({ name }) => name).sort()).toEqual([...tested].sort());
  const versions = installedVersions();
  for (const { name, version } of PACKAGES)
    expect(`${name} ${versions[name]}`).toContain(`${name} ${version}.`);
});

test(
  'all of them work',
  async () => {
    expect(await play(1, cluster.nodes[0]!)).toEqual({});
  },
  2 * ROUND_TIMEOUT_MS,
);

test(
  'all of them work while a leader is killed',
  async () => {
    const killed = await waitFor('a leader', ROUND_TIMEOUT_MS, () => cluster.leaderOfSlot(queuesSlot));
    const played = play(2, cluster.nodes.find((node) => node !== killed)!);
    await cluster.kill(killed);
    expect(await played).toEqual({});
  },
  2 * ROUND_TIMEOUT_MS,
);

test('the program of the page on queues runs, and prints what its comments say', async () => {
  const page = readFileSync(join(ROOT, 'docs/develop/queues.md'), 'utf8');
  const code = [...page.matchAll(/^```ts\n(.*?)^```/gms)].map(([, part = '']) => part).join('');
  const printed = [...code.matchAll(/^console\.log\(.*; \/\/ (.*)$/gm)].map(([, line]) => line);
  // The packages are installed in a folder of their own, which does not have Quoin.
  const built = code.replace("'quoin'", `'${pathToFileURL(join(ROOT, 'dist', 'src', 'index.js')).href}'`);
  const program = await runNode(['--input-type=module', '-e', built], { directory: PACKAGES_FOLDER });
  expect([await end(program), program.output().trim().split('\n')]).toEqual([0, printed]);
  expect(printed).toHaveLength(3);
});
