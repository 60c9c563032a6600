/** Supervisors that run nodes and load for others: on loopback, and on machines of a network of their own. */
import { execFile } from 'node:child_process';
import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import { stringify } from 'yaml';
import { QUOIN } from '../../../bench/support/checkout.js';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { waitFor } from '../../../bench/support/wait.js';
import { SupervisorClient } from '../../../src/cli/supervisor/client.js';
import { ANONYMOUS_LOGIN } from '../../../src/client/transport/login.js';
import { TestAuthority } from '../../support/certificates.js';
import { IS_CAMPAIGN } from '../../support/effort.js';
import { QuoinProcess, TIMEOUT_MS } from '../../support/processes/fleet.js';
import { Hosts } from '../../support/processes/hosts.js';
import { requireTools } from '../../support/tools.js';

requireTools('iproute2', 'namespaces');

let directory: string;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'quoin-supervisor-'));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
});

/** Starts a supervisor, and resolves with its address once it listens. */
async function startSupervisor(
  name: string,
  words: readonly string[],
  wrapper: readonly string[] = [],
): Promise<string> {
  const dir = join(directory, name);
  const process = new QuoinProcess(['supervisor', '--dir', dir, '--json', ...words], wrapper);
  onTestFinished(async () => {
    process.signal('SIGTERM');
    await process.end();
  });
  return await waitFor(`supervisor ${name}`, TIMEOUT_MS, () => {
    if (!process.alive) throw new Error(process.stderr);
    return /"grpc":"([^"]+)"/.exec(process.stdout)?.[1];
  });
}

test('a supervisor restarts a crashed node, leaves a killed one down, and counts all requests', async () => {
  const supervisor = new SupervisorClient(
    await startSupervisor('one', ['--listen', '127.0.0.1:0']),
    ANONYMOUS_LOGIN,
  );
  onTestFinished(() => supervisor.close());
  const base = await freeBasePort(quoinPortOffsets(1));
  const [resp, http, grpc] = [0, 1000, 2000].map((offset) => `127.0.0.1:${base + offset}`);
  await supervisor.start(stringify({ node: { id: 'n1' }, listen: { resp, http, grpc } }));
  await expect(supervisor.start(stringify({ node: { id: 'n1' } }))).rejects.toMatchObject({
    code: 'NODE_EXISTS',
  });
  const put = (value: string): Promise<true> =>
    waitFor('a write', TIMEOUT_MS, async () => {
      const { status } = await fetch(`http://${http}/v1/kv/default/key`, { method: 'PUT', body: value });
      return status === 204 ? true : undefined;
    });
  await put('before the crash');
  const [first] = await supervisor.list();
  expect(first).toMatchObject({ id: 'n1', running: true, restarts: 0, resp, http, grpc });
  process.kill(first!.pid, 'SIGKILL');
  const second = await waitFor('the node to run again', TIMEOUT_MS, async () => {
    const [node] = await supervisor.list();
    return node?.running === true && node.pid !== first!.pid ? node : undefined;
  });
  expect(second.restarts).toBe(1);
  await put('after the crash');
  const { served } = await supervisor.report();
  expect(served).toBeGreaterThanOrEqual(2);

  await supervisor.kill('n1');
  expect(await supervisor.list()).toMatchObject([{ id: 'n1', running: false }]);
  await supervisor.startAgain('n1');
  const answer = await waitFor('the value', TIMEOUT_MS, async () => {
    const read = await fetch(`http://${http}/v1/kv/default/key`);
    return read.status === 200 ? await read.text() : undefined;
  });
  expect(answer).toBe('after the crash');
  await supervisor.stop('n1', true);
  expect([await supervisor.list(), readdirSync(join(directory, 'one'))]).toEqual([[], []]);
  await expect(supervisor.kill('n1')).rejects.toMatchObject({ code: 'NOT_FOUND' });
});

test('bench --on loads its cluster as a user of its own, and other clients are refused', async () => {
  const supervisor = await startSupervisor('one', ['--listen', '127.0.0.1:0']);
  const base = await freeBasePort(quoinPortOffsets(1));
  const load = `--base-port ${base} --ycsb a --keys 20 --clients 2 --rate 50 --route leaders --duration 2s`;
  const bench = new QuoinProcess(['bench', '--on', supervisor, ...load.split(' ')]);
  onTestFinished(() => bench.signal('SIGTERM'));
  await waitFor('the load', TIMEOUT_MS, () => bench.stderr.includes('the load begins') || bench.exit);
  expect((await fetch(`http://127.0.0.1:${base + 1000}/v1/kv/default/key`)).status, bench.stderr).toBe(401);
  expect(await bench.end(), bench.stderr).toMatchObject({ code: 0 });
  expect(bench.stdout).toMatch(/ 0 errors\).*the nodes have served [1-9]/s);
});

test('a multi-host benchmark needs a permitted user, then loads a cluster from all hosts and cleans up', async () => {
  const hosts = await Hosts.start(3);
  onTestFinished(() => hosts.stop());
  const authority = new TestAuthority();
  onTestFinished(() => authority.remove());
  const { cert, key, ca } = authority.files('supervisor', { names: [...hosts.addresses] });
  const users = [
    { name: 'bench', password: 'load of bricks', rules: '+quoin.supervisor' },
    { name: 'reader', password: 'only reads', rules: '+@read ~*' },
  ];
  const config = join(directory, 'supervisor.yaml');
  writeFileSync(config, stringify({ security: { tls: { cert, key, ca }, users } }));
  const supervisors = await Promise.all(
    [0, 1].map((host) =>
      startSupervisor(
        `machine${host}`,
        ['--listen', `${hosts.addresses[host]}:9500`, '--config', config],
        hosts.on(host),
      ),
    ),
  );
  const bench = async (user: string, password: string, ...words: string[]): Promise<string> => {
    const [program = '', ...args] = [...hosts.on(2), process.execPath, QUOIN, 'bench', ...words];
    const login = ['--on', supervisors.join(','), '--user', user, '--ca', ca];
    const environment = { ...process.env, QUOIN_PASSWORD: password };
    const { stdout } = await promisify(execFile)(program, [...args, ...login], { env: environment });
    return stdout;
  };
  await expect(bench('reader', 'only reads')).rejects.toThrow(/NOT_PERMITTED.*\+quoin\.supervisor/);
  await expect(bench('bench', 'guessed')).rejects.toThrow('NOT_AUTHENTICATED');
  // The test above has a supervisor start and remove a node.
  if (!IS_CAMPAIGN) return;

  const load = ['--ycsb', 'a', '--keys', '200', '--clients', '4', '--duration', '2s', '--json'];
  const result = JSON.parse(await bench('bench', 'load of bricks', ...load));
  expect(result.errors).toBe(0);
  expect(result.operations.read.requests).toBeGreaterThan(0);
  expect(result.operations.update.requests).toBeGreaterThan(0);
  expect(result.served).toBeGreaterThanOrEqual(result.requests);
  for (const host of [0, 1]) expect(readdirSync(join(directory, `machine${host}`))).toEqual([]);
});
