/** A cluster as `quoin init` makes it: stock clients of several kinds use it, and a new machine joins it with a token. */
import { execFile } from 'node:child_process';
import { createPrivateKey, createPublicKey } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { connect as connectTls } from 'node:tls';
import { promisify } from 'node:util';
import { Redis } from 'ioredis';
import { createClient } from 'redis';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { freeBasePort, quoinPortOffsets } from '../../../bench/support/ports.js';
import { waitFor } from '../../../bench/support/wait.js';
import { connect } from '../../../src/client/index.js';
import { issueCertificate, keyPem, newKey } from '../../../src/security/issue.js';
import { quoin } from '../../cli/memory-io.js';
import { type IssuedFiles, TestAuthority } from '../../support/certificates.js';
import { IS_CAMPAIGN } from '../../support/effort.js';
import { QuoinProcess, TIMEOUT_MS } from '../../support/processes/fleet.js';
import { STEADY_LEADERS } from '../../support/processes/local-cluster.js';
import { requireTools } from '../../support/tools.js';

requireTools('curl', 'python3-grpcio', 'redis-cli');

/** Debian's Python, which has the package; another one may come first in the path. */
const PYTHON = '/usr/bin/python3';
const HEALTH_CHECK = `
import grpc, sys
credentials = grpc.ssl_channel_credentials(open(sys.argv[2], 'rb').read())
check = grpc.secure_channel(sys.argv[1], credentials).unary_unary('/grpc.health.v1.Health/Check')
print(check(b'', timeout=60).hex())
`;

interface Made {
  readonly ca: string;
  readonly nodes: readonly { readonly id: string; readonly configuration: string }[];
  readonly url: string;
  readonly password: string;
  readonly token: string;
  readonly join: string;
}

/** Key and certificate of a node, from the authority of the cluster. */
function certificateOf(node: string): string {
  const key = newKey();
  const authority = readFileSync(join(directory, 'cluster/n1/authority/ca.key'));
  const request = {
    ...{ name: node, publicKey: createPublicKey(key), validDays: 30 },
    names: ['127.0.0.1', `quoin://quoin/${node}`],
  };
  const issuer = { name: 'Quoin cluster quoin', key: createPrivateKey(authority) };
  return keyPem(key) + issueCertificate(request, issuer);
}

const processes: QuoinProcess[] = [];
let directory: string;
let basePort: number;
let made: Made;
let environment: Record<string, string>;

const run = async (program: string, ...args: string[]): Promise<string> =>
  (await promisify(execFile)(program, args, { timeout: TIMEOUT_MS })).stdout.trim();

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'quoin-secure-'));
  basePort = await freeBasePort(quoinPortOffsets(4));
  const files = ['--dir', join(directory, 'cluster'), '--base-port', String(basePort)];
  made = JSON.parse((await quoin(['init', ...files, '--json'])).out) as Made;
  environment = { QUOIN_URL: made.url, QUOIN_CA: made.ca, QUOIN_PASSWORD: made.password };
  for (const { configuration } of made.nodes)
    processes.push(new QuoinProcess(['start', '--config', configuration, ...STEADY_LEADERS]));
  // A node serves requests before all groups have leaders, but the health service reports readiness.
  for (const number of processes.keys()) {
    const url = `https://127.0.0.1:${basePort + 1000 + number}/readyz`;
    await waitFor(
      'the nodes to be ready',
      TIMEOUT_MS,
      () => run('curl', '-sSf', '--cacert', made.ca, url),
      500,
    );
  }
});

afterAll(async () => {
  for (const one of processes) one.signal('SIGKILL');
  await Promise.all(processes.map((one) => one.end()));
  rmSync(directory, { recursive: true, force: true });
});

test('standard clients connect with only the CA certificate', async () => {
  const ca = readFileSync(made.ca);
  const login = { username: 'admin', password: made.password };
  const put = ['put', 'greeting', 'hello', '--timeout', '90s'];
  expect(await quoin(put, environment)).toMatchObject({ code: 0, err: '' });

  const client = connect({ nodes: [`https://127.0.0.1:${basePort + 1001}`], tls: { ca }, ...login });
  expect(String(await client.bucket().get('greeting'))).toBe('hello');
  // Over the Redis protocol, once the client has found it.
  for (let number = 0; number < 50; number++) await client.bucket().set(`key:${number}`, 'x');
  client.close();

  const ioredis = new Redis({ host: '127.0.0.1', port: basePort, tls: { ca }, ...login });
  expect(await ioredis.get('greeting')).toBe('hello');
  ioredis.disconnect();

  const url = `rediss://127.0.0.1:${basePort + 2}`;
  const nodeRedis = createClient({ url, ...login, socket: { tls: true, ca } });
  await nodeRedis.connect();
  expect(await nodeRedis.get('greeting')).toBe('hello');
  nodeRedis.destroy();

  const words = ['--tls', '--cacert', made.ca, '-p', String(basePort + 1), '--user', 'admin', '--pass'];
  const quietly = ['--no-auth-warning', 'GET', 'greeting'];
  expect(await run('redis-cli', ...words, made.password, ...quietly)).toBe('hello');
  const key = `https://127.0.0.1:${basePort + 1002}/v1/kv/default/greeting`;
  expect(await run('curl', '-s', '-u', `admin:${made.password}`, '--cacert', made.ca, key)).toBe('hello');
  expect(await run(PYTHON, '-c', HEALTH_CHECK, `127.0.0.1:${basePort + 2000}`, made.ca)).toBe('0801');
});

test('user add --data-dir creates an administrator without a login', async () => {
  const dataDir = join(directory, 'cluster/n2/data');
  const { code, out, err } = await quoin([
    'user',
    'add',
    'rescue',
    '--admin',
    '--data-dir',
    dataDir,
    '--json',
  ]);
  if (code !== 0) expect.fail(err);
  const { password } = JSON.parse(out) as { readonly password: string };
  const rescue = ['--user', 'rescue', '--url', `rediss://127.0.0.1:${basePort}`];
  const login = { QUOIN_CA: made.ca, QUOIN_PASSWORD: password };
  // The user was added at n2, which waits only briefly for a slow n1 to learn of it.
  await expect.poll(async () => (await quoin(['user', 'list', ...rescue], login)).out).toContain('rescue');
  expect((await quoin(['user', 'remove', 'rescue', ...rescue], login)).out).toBe('removed rescue\n');
  expect((await quoin(['user', 'list'], environment)).out).toMatch(/^admin +password/m);
});

test('a client without the CA certificate or without TLS is told what is missing', async () => {
  const { err } = await quoin(['get', 'greeting', '--url', made.url]);
  expect(err).toMatch(/self-signed certificate.*option ca/);
  const plain = await quoin(['get', 'greeting', '--url', `redis://127.0.0.1:${basePort}`]);
  expect(plain.err).toContain('this port needs TLS');
});

test('reloading a certificate on SIGHUP breaks no connection', async () => {
  const ca = readFileSync(made.ca);
  const login = { username: 'admin', password: made.password };
  const before = new Redis({ host: '127.0.0.1', port: basePort + 1, tls: { ca }, ...login });
  const clientId = await before.client('ID');
  const serial = (): Promise<string> =>
    new Promise((resolve, reject) => {
      const socket = connectTls({ host: '127.0.0.1', port: basePort + 1, ca }, () => {
        resolve(socket.getPeerCertificate().serialNumber);
        socket.destroy();
      }).on('error', reject);
    });
  const former = await serial();
  writeFileSync(join(directory, 'cluster/n2/node.pem'), certificateOf('n2'));
  processes[1]?.signal('SIGHUP');
  await waitFor('the new certificate', TIMEOUT_MS, async () => (await serial()) !== former || undefined);
  expect(await before.client('ID')).toBe(clientId);
  // It still reaches the others, too.
  expect(await before.set('renewed', 'yes')).toBe('OK');
  before.disconnect();
});

test('the proxy routes clients to TLS nodes, where they authenticate', async () => {
  const nodes = ['--nodes', `127.0.0.1:${basePort + 1000}`, '--ca', made.ca, '--user', 'admin'];
  const words = ['proxy', '--listen', '127.0.0.1:0', ...nodes, '--json'];
  const proxy = new QuoinProcess(words, ['env', `QUOIN_PASSWORD=${made.password}`]);
  processes.push(proxy);
  const line = await waitFor('the proxy', TIMEOUT_MS, () => /^\{.*\}$/m.exec(proxy.stdout)?.[0]);
  const { http } = JSON.parse(line) as { readonly http: string };
  // On a busy machine the proxy may miss all nodes for a moment, and say so.
  const untilAnswered = (answer: string, ...login: string[]): Promise<unknown> =>
    waitFor(`the answer ${answer}`, TIMEOUT_MS, async () => {
      const request = ['-sL', '--cacert', made.ca, ...login, `http://${http}/v1/kv/default/greeting`];
      return (await run('curl', ...request)).includes(answer) || undefined;
    });
  await untilAnswered('hello', '-u', `admin:${made.password}`);
  // The nodes' certificates do not name the proxy.
  await untilAnswered('hello', '-u', `admin:${made.password}`, '-H', 'Host: proxy.example');
  await untilAnswered('NOT_AUTHENTICATED');
});

test('a backup is made and restored over TLS', async () => {
  const file = join(directory, 'copy.quoin');
  const carriedOut = async (...words: string[]): Promise<string> => {
    const { code, out, err } = await quoin([...words, '--timeout', '90s'], environment);
    if (code !== 0) expect.fail(`${words[0]}: ${err}`);
    return out;
  };
  await carriedOut('put', 'greeting', 'hello');
  await carriedOut('backup', file, '--bucket', 'default');
  await carriedOut('put', 'greeting', 'changed');
  await carriedOut('restore', file, '--replace');
  expect(await carriedOut('get', 'greeting')).toBe('hello\n');
});

test('a node with an expired certificate does not start, and one from another CA cannot join', async () => {
  const foreign = new TestAuthority('Another authority');
  onTestFinished(() => foreign.remove());
  // The new node trusts the cluster, so it is the cluster that must reject it.
  const ca = foreign.write('both.crt', foreign.certificate + readFileSync(made.ca, 'utf8'));
  const start = ({ cert, key }: IssuedFiles): QuoinProcess => {
    const at = (offset: number): string => `127.0.0.1:${basePort + 3 + offset}`;
    const file = join(foreign.directory, 'quoin.yaml');
    const configuration = {
      node: { id: 'n9', dataDir: join(foreign.directory, 'data') },
      listen: { resp: at(0), http: at(1000), grpc: at(2000) },
      security: { tls: { cert, key, ca } },
    };
    writeFileSync(file, JSON.stringify(configuration));
    const one = new QuoinProcess(['start', '--config', file, '--join', made.join]);
    processes.push(one);
    return one;
  };
  const names = ['127.0.0.1', 'quoin://quoin/n9'];
  const expired = start(foreign.expired('expired', { names }));
  expect((await expired.end()).code).toBe(1);
  expect(expired.stderr).toMatch(/CONFIG_INVALID.*has expired/);

  const stranger = start(foreign.files('n9', { names }));
  const rejection = 'a node needs a valid certificate of this cluster';
  await waitFor('the refusal', TIMEOUT_MS, () => processes[0]!.stderr.includes(rejection) || undefined);
  stranger.signal('SIGTERM');
  await stranger.end();
  expect(stranger.stdout).toBe('');
  expect((await quoin(['cluster', 'status', '--json'], environment)).out).not.toContain('n9');
});

test('a new machine joins with a token, and the same command starts it again', async () => {
  const file = join(directory, 'n4', 'quoin.yaml');
  // A spare joins without a migration of slots.
  const words = ['start', '--config', file, '--join', made.join, '--token', made.token, '--spare'];
  const start = (): QuoinProcess => {
    const one = new QuoinProcess(words);
    processes.push(one);
    return one;
  };
  for (const life of ['first', 'second']) {
    const one = start();
    await waitFor(
      `n4 to serve in its ${life} life`,
      TIMEOUT_MS,
      () => /n4 ready/.test(one.stdout) || undefined,
    );
    // Beside the three nodes on the same machine.
    expect(one.stdout).toContain(`resp 127.0.0.1:${basePort + 3}, http 127.0.0.1:${basePort + 1003}`);
    one.signal('SIGTERM');
    expect(await one.end()).toEqual({ code: 0, signal: null });
  }
  const other = new QuoinProcess([...words, '--config', `${file}.x`]);
  expect((await other.end()).code).toBe(1);
  expect(other.stderr).toContain("the token has been used, by node 'n4'");
});

test('a node that has lost its data and reaches no peer rejects commands and logins with LOADING', async () => {
  for (const one of processes) one.signal('SIGTERM');
  await Promise.all(processes.map((one) => one.end()));
  const file = join(directory, 'n4', 'quoin.yaml');
  rmSync(join(directory, 'n4', 'data'), { recursive: true });
  const alone = new QuoinProcess(['start', '--config', file]);
  processes.push(alone);
  const redis = (...words: string[]): Promise<string> =>
    run('redis-cli', '--tls', '--cacert', made.ca, '-p', String(basePort + 3), ...words).catch(String);
  await waitFor('n4 to answer', TIMEOUT_MS, async () => (await redis('PING')) === 'PONG' || undefined);
  for (const words of [
    ['CONFIG', 'SET', 'timeout', '1'],
    ['CLIENT', 'LIST'],
    ['SHUTDOWN'],
    ['AUTH', 'admin', made.password],
  ])
    expect(await redis(...words)).toContain('LOADING this node does not know the users yet');
  const at = `https://127.0.0.1:${basePort + 1003}`;
  expect(await run('curl', '-s', '--cacert', made.ca, `${at}/healthz`)).toContain('ok');
  expect(await run('curl', '-s', '--cacert', made.ca, `${at}/v1/nodes`)).toContain('STARTING');
  if (!IS_CAMPAIGN) return;
  // The administrator can log in as soon as the cluster is there.
  for (const { configuration } of made.nodes)
    processes.push(new QuoinProcess(['start', '--config', configuration, ...STEADY_LEADERS]));
  await waitFor('n4 to serve', TIMEOUT_MS, () => /the node serves/.test(alone.stderr) || undefined);
  const url = `rediss://admin@127.0.0.1:${basePort + 3}`;
  const list = await quoin(['user', 'list', '--url', url, '--timeout', '90s'], environment);
  expect(list.out + list.err).toMatch(/^admin +password/m);
});
