/** `quoin start --processes` with real processes. Each "machine" has a range of ports on the loopback address. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { waitFor } from '../../../bench/support/wait.js';
import type { ClusterStatus } from '../../../src/api/status/summary.js';
import { type Client, connect } from '../../../src/client/index.js';
import { quoin } from '../../cli/memory-io.js';
import { campaignTest } from '../../support/campaign-test.js';
import { IS_CAMPAIGN } from '../../support/effort.js';
import { QuoinProcess, TIMEOUT_MS } from '../../support/processes/fleet.js';

const CLEAN_END = { code: 0, signal: null };
const STATUS_EVERY_MS = 500;

let directory: string;
let basePort: number;
let started: QuoinProcess[];

beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'quoin-processes-'));
  basePort = await freeBasePort(quoinPortOffsets(6));
  started = [];
});

afterEach(async () => {
  for (const machine of started) machine.signal('SIGTERM');
  await Promise.all(started.map((machine) => machine.end()));
  rmSync(directory, { recursive: true, force: true });
});

const address = (offset: number): string => `127.0.0.1:${basePort + offset}`;

const listenAt = (offset: number): string[] =>
  ['resp', 'http', 'grpc'].map((name, index) => `listen.${name}=${address(1000 * index + offset)}`);

function start(...args: readonly string[]): QuoinProcess {
  const machine = new QuoinProcess(['start', '--json', ...args]);
  started.push(machine);
  return machine;
}

/** Resolves with the machine's ready lines, once there are that many. */
async function waitForReadyLines(
  machine: QuoinProcess,
  count: number,
): Promise<{ id: string; pid: number }[]> {
  const readLines = (): string[] => machine.stdout.split('\n').slice(0, -1);
  await waitFor(`${count} ready lines`, TIMEOUT_MS, () => readLines().length >= count || machine.exit);
  expect(readLines(), machine.stderr).toHaveLength(count);
  return readLines().map((line) => JSON.parse(line) as { id: string; pid: number });
}

function waitUntilSettled(nodes: number, environment: Record<string, string>): Promise<ClusterStatus> {
  const check = async (): Promise<ClusterStatus | undefined> => {
    const { code, out } = await quoin(['cluster', 'status', '--check', '--json'], environment);
    if (code !== 0) return undefined;
    const status = JSON.parse(out) as ClusterStatus;
    const isChanging = status.groups.some(({ joining, departing }) => joining.length + departing.length > 0);
    return status.nodes.length === nodes && status.movingSlots === 0 && !isChanging ? status : undefined;
  };
  return waitFor(`${nodes} nodes to settle`, TIMEOUT_MS, check, STATUS_EVERY_MS);
}

/** Follows the production page's advice for a bucket that has outgrown its group. */
async function spreadDefaultBucket(keys: readonly string[], client: Client): Promise<void> {
  await Promise.all(keys.map((key) => client.bucket().set(key, key)));
  const file = join(directory, 'default.backup');
  for (const args of [
    ['backup', file, '--bucket', 'default'],
    ['bucket', 'create', 'wide', '--keys', 'spread'],
    ['restore', file, '--bucket', 'default=wide'],
  ])
    expect(
      await quoin([...args, '--timeout', '90s'], { QUOIN_URL: `http://${address(1002)}` }),
    ).toMatchObject({ code: 0 });
  expect(await Promise.all(keys.map(async (key) => String(await client.bucket('wide').get(key))))).toEqual(
    keys,
  );
}

// `test/cli/processes.test.ts` and `test/cluster/node-changes.virtual.test.ts` prove the zones and their voters.
campaignTest(
  'three machines of two processes lose no acknowledged write when one machine is killed',
  async () => {
    const file = join(directory, 'quoin.yaml');
    writeFileSync(file, `cluster: { join: [${[2000, 2002, 2004].map(address).join(', ')}] }`);
    const machines = ['a', 'b', 'c'].map((id, index) =>
      start(
        ...['--config', file, '--processes', '2', '--set', `node.id=${id}`],
        ...[`node.dataDir=${join(directory, id)}`, ...listenAt(2 * index)],
      ),
    );
    const [victims = []] = await Promise.all(machines.map((machine) => waitForReadyLines(machine, 2)));
    const { nodes, groups } = await waitUntilSettled(6, { QUOIN_URL: `http://${address(1002)}` });
    const zones = new Map(nodes.map(({ id, zone }) => [id, zone]));
    expect([...zones.keys()].sort()).toEqual(['a', 'a+2', 'b', 'b+2', 'c', 'c+2']);
    expect(groups).toHaveLength(7);
    const [voters = [], ...replicas] = groups.map(({ members }) => members.map((id) => zones.get(id)).sort());
    for (const machinesOfGroup of replicas) expect(machinesOfGroup).toEqual(['a', 'b', 'c']);
    expect(voters.filter((zone, index) => zone === voters[index + 2])).toEqual([]);

    const client = connect({
      nodes: [`redis://${address(2)}`, `redis://${address(5)}`],
      timeoutMs: TIMEOUT_MS,
    });
    try {
      const bucket = client.bucket('raft');
      const acknowledged: string[] = [];
      const write = async (key: string): Promise<true> => {
        await bucket.set(key, key);
        acknowledged.push(key);
        return true;
      };
      const listKeys = (prefix: string): string[] => Array.from({ length: 100 }, (_, i) => `${prefix}:${i}`);
      await Promise.all(listKeys('before').map(write));
      await spreadDefaultBucket(listKeys('together'), client);
      const inFlight = listKeys('during').map(write);
      await Promise.any(inFlight);
      // The nodes would stop by themselves without their supervisor, and a running supervisor would restart them.
      await machines[0]!.pause();
      for (const { pid } of victims) process.kill(pid, 'SIGKILL');
      machines[0]!.signal('SIGKILL');
      await Promise.allSettled(inFlight);
      await Promise.all(
        listKeys('after').map((key) => waitFor(`a write of ${key}`, TIMEOUT_MS, () => write(key))),
      );
      expect(await Promise.all(acknowledged.map(async (key) => String(await bucket.get(key))))).toEqual(
        acknowledged,
      );
      // Group 0 has kept its majority too.
      const created = await quoin([
        'bucket',
        'create',
        'later',
        '--timeout',
        '90s',
        '--url',
        `http://${address(1002)}`,
      ]);
      expect(created).toMatchObject({ code: 0, err: '' });
    } finally {
      client.close();
    }
  },
);

/** A further machine joins with two processes, and then gives one of them up. */
async function joinAndShrink(token: string, environment: Record<string, string>): Promise<void> {
  const joined = start(
    ...['--config', join(directory, 'new/quoin.yaml'), '--processes', '2'],
    ...['--join', address(2001), '--token', token],
  );
  await waitForReadyLines(joined, 2);
  await waitUntilSettled(4, environment);
  expect((await quoin(['get', 'kept', '--timeout', '90s'], environment)).out).toContain('yes');

  // A removed node ends, and its machine then starts with fewer processes.
  expect(await quoin(['cluster', 'remove', 'n2+2', '--yes'], environment)).toMatchObject({ code: 0 });
  await waitFor('n2+2 to end', TIMEOUT_MS, () => joined.stderr.includes('is not started again') || undefined);
  await waitUntilSettled(3, environment);
  joined.signal('SIGINT');
  expect(await joined.end()).toEqual(CLEAN_END);
  await waitForReadyLines(start('--config', join(directory, 'new/quoin.yaml'), '--processes', '1'), 1);
}

test('a secure node scales to several processes, and refuses to start with fewer', async () => {
  const init = [
    'init',
    '--hosts',
    '127.0.0.1',
    '--dir',
    join(directory, 'cluster'),
    '--base-port',
    String(basePort),
  ];
  const made = JSON.parse((await quoin([...init, '--json'])).out) as {
    readonly nodes: readonly [{ readonly configuration: string }];
  } & Readonly<Record<'ca' | 'url' | 'password' | 'token', string>>;
  const environment = { QUOIN_URL: made.url, QUOIN_CA: made.ca, QUOIN_PASSWORD: made.password };
  const config = ['--config', made.nodes[0].configuration];
  const plain = start(...config);
  await waitUntilSettled(1, environment);
  expect(await quoin(['put', 'kept', 'yes', '--timeout', '90s'], environment)).toMatchObject({ code: 0 });

  const blocked = start('--processes', '2', '--set', `node.dataDir=${join(directory, 'x')}`, ...listenAt(0));
  expect(await blocked.end()).toEqual({ code: 1, signal: null });
  expect(blocked.stderr).toContain(
    'a node could not start, so all nodes stop: fix the error that it has logged process=n1 ',
  );
  plain.signal('SIGTERM');
  await plain.end();

  const machine = start(...config, '--processes', '2');
  const second = (await waitForReadyLines(machine, 2)).find(({ id }) => id === 'n1+2');
  process.kill(second!.pid, 'SIGKILL');
  expect((await waitForReadyLines(machine, 3)).at(-1)?.id).toBe('n1+2');
  await expect.poll(() => machine.stderr).toContain('a node has died, and is started again');
  await expect.poll(() => machine.stderr).toContain('[n1+2] the node serves');

  if (IS_CAMPAIGN) await joinAndShrink(made.token, environment);

  machine.signal('SIGTERM');
  expect(await machine.end()).toEqual(CLEAN_END);
  const fewer = await quoin(['start', ...config]);
  expect(fewer.err).toContain('would leave members of the cluster stopped: n1+2. Start with --processes 2.');
  expect(fewer.code).toBe(2);
});
