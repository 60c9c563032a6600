/**
 * The pods of `deploy/kubernetes` as three real nodes: each with its command line, files, names and network, as Kubernetes would
 * start them. They find each other, pass the probes, and are replaced one after the other as in a rolling update.
 */
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { waitFor } from '../../../bench/support/wait.js';
import { HIGHEST_LEVEL } from '../../../src/base/levels.js';
import { variants } from '../../support/effort.js';
import { kubernetesCommands, SECRETS } from '../../support/manifests.js';
import { QuoinProcess, TIMEOUT_MS } from '../../support/processes/fleet.js';
import { Hosts } from '../../support/processes/hosts.js';
import { requireTools } from '../../support/tools.js';

requireTools('curl', 'iproute2', 'namespaces');

const COMMANDS = kubernetesCommands();
const PODS = COMMANDS.map((_, pod) => pod);
/** Gives the rest of the command line a root file system with these two folders. */
const WITH_FILES = 'mount --bind "$1/etc" /etc && mount --bind "$1/lib" /var/lib && shift && exec "$@"';

let directory: string;
let hosts: Hosts;
const pods: QuoinProcess[] = [];

function write(path: string, content: string): void {
  mkdirSync(join(path, '..'), { recursive: true });
  writeFileSync(path, content);
}

function start(pod: number): void {
  const { words, environment } = COMMANDS[pod]!;
  const variables = Object.entries(environment).map((variable) => variable.join('='));
  const files = ['unshare', '--mount', 'sh', '-c', WITH_FILES, 'sh', join(directory, `${pod}`)];
  pods[pod] = new QuoinProcess(words, [...hosts.on(pod), ...files, 'env', ...variables]);
}

/** Sends a request to the pod's address, as a probe does. */
async function probe(pod: number, path: string, ...options: readonly string[]): Promise<string> {
  const [program = '', ...args] = [...hosts.on(0), 'curl', '--silent', '--fail-with-body', ...options];
  return (await promisify(execFile)(program, [...args, `http://${hosts.addresses[pod]}:8001${path}`])).stdout;
}

async function untilReady(...wanted: readonly number[]): Promise<void> {
  for (const pod of wanted)
    await waitFor(`pod ${pod} to be ready`, TIMEOUT_MS, () => probe(pod, '/readyz'), 500).catch((error) => {
      throw new Error(`${error}; it printed: ${pods[pod]?.stderr}`);
    });
}

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'quoin-pods-'));
  hosts = await Hosts.start(PODS.length);
  const names = COMMANDS.map(({ id }, pod) => `${hosts.addresses[pod]} ${id}.quoin.default.svc\n`);
  for (const [pod, { configuration = '' }] of COMMANDS.entries()) {
    const root = join(directory, `${pod}`);
    write(join(root, 'etc/quoin/quoin.yaml'), configuration);
    write(join(root, 'etc/hosts'), `127.0.0.1 localhost\n${names.join('')}`);
    write(join(root, 'etc/nsswitch.conf'), 'hosts: files\n');
    mkdirSync(join(root, 'lib/quoin'), { recursive: true });
  }
});

afterAll(async () => {
  for (const pod of pods) pod.signal('SIGKILL');
  await Promise.all(pods.map(({ exited }) => exited));
  await hosts.stop();
  rmSync(directory, { recursive: true, force: true });
});

test('the pods of the manifest form a cluster, and are replaced one by one', async () => {
  for (const pod of PODS) start(pod);
  await untilReady(...PODS);
  for (const pod of variants(PODS)) {
    pods[pod]!.signal('SIGTERM');
    expect(await pods[pod]!.end()).toEqual({ code: 0, signal: null });
    start(pod);
    await untilReady(pod);
  }
  // A majority may have formed the cluster before the last pod had started.
  await expect
    .poll(async () => {
      const { level, nodes } = JSON.parse(
        await probe(0, '/v1/nodes', `-uadmin:${SECRETS.QUOIN_ADMIN_PASSWORD}`),
      ) as {
        readonly level: number;
        readonly nodes: readonly { readonly id: string }[];
      };
      return { level, ids: nodes.map(({ id }) => id).sort() };
    })
    .toEqual({ level: HIGHEST_LEVEL, ids: COMMANDS.map(({ id }) => id) });
  const prometheus = `-uprometheus:${SECRETS.QUOIN_PROMETHEUS_PASSWORD}`;
  expect(await probe(1, '/metrics', prometheus)).toContain('quoin_commands_total');
  for (const [path, code, ...login] of [
    ['/metrics', 'NOT_AUTHENTICATED'],
    ['/v1/kv/default/key', 'NOT_AUTHENTICATED'],
    ['/v1/kv/default/key', 'NOT_PERMITTED', prometheus],
  ] as const)
    await expect(probe(1, path, ...login)).rejects.toMatchObject({ stdout: expect.stringContaining(code) });
  expect(readFileSync(join(directory, '0/lib/quoin/data.instance'), 'utf8')).toBe('uid-of-quoin-0');
});
