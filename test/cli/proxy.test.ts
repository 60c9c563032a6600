/** `quoin proxy` in front of a TLS node: the command line decides how the proxy connects to it. */
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { waitFor } from '../../bench/support/wait.js';
import { type HttpServer, startHttpServer } from '../../src/api/http/index.js';
import { SILENT_LOGGER } from '../../src/base/logger.js';
import { splitAddress } from '../../src/base/network/address.js';
import type { CliIo } from '../../src/cli/io.js';
import { run } from '../../src/cli/run.js';
import { connect } from '../../src/client/index.js';
import { NodeTls } from '../../src/security/node-tls.js';
import { type IssuedFiles, TestAuthority, tlsConfiguration } from '../support/certificates.js';
import { describeNode, FakeNode } from '../support/fakes/fake-node.js';
import { expectFailure, quoin } from './memory-io.js';

const TIMEOUT_MS = 120_000;

let authority: TestAuthority;
let files: IssuedFiles;
let tls: NodeTls;
let server: HttpServer;
let node: string;

beforeAll(async () => {
  authority = new TestAuthority();
  files = authority.files('server');
  const configuration = tlsConfiguration(files);
  tls = new NodeTls({ configuration, clusterName: 'quoin', node: undefined, logger: SILENT_LOGGER });
  const fake = new FakeNode();
  server = await startHttpServer({ node: fake, address: '127.0.0.1:0', security: tls });
  fake.nodes = [describeNode('n1', '127.0.0.1:0', server.address)];
  node = `https://localhost:${splitAddress(server.address).port}`;
});

afterAll(async () => {
  tls.close();
  await server.close();
  authority.remove();
});

interface RunningCommand {
  readonly printed: { out: string; err: string };
  /** Resolves with the exit code. */
  readonly stop: () => Promise<number>;
}

/** Starts the proxy, which runs until it is stopped or the test ends. */
function startProxy(words: readonly string[], environment: CliIo['environment'] = {}): RunningCommand {
  const printed = { out: '', err: '' };
  let askToStop = (): void => undefined;
  const io: CliIo = {
    stdout: { write: (chunk) => (printed.out += String(chunk)) },
    stderr: { write: (chunk) => (printed.err += String(chunk)) },
    stdin: (async function* () {})(),
    environment,
    interactive: false,
    onStop: (callback) => {
      askToStop = () => callback(false);
      return () => undefined;
    },
    onHangUp: () => () => undefined,
  };
  const ended = run(['proxy', '--listen', '127.0.0.1:0', '--json', ...words], io);
  const stop = (): Promise<number> => {
    askToStop();
    return ended;
  };
  onTestFinished(async () => void (await stop()));
  return { printed, stop };
}

async function portOf({ printed }: RunningCommand): Promise<number> {
  const line = await waitFor('the proxy', TIMEOUT_MS, () => /^\{.*\}$/m.exec(printed.out)?.[0]);
  return splitAddress((JSON.parse(line) as { readonly http: string }).http).port;
}

test('https:// needs no --ca: the authorities of the system count, and a certificate that they have not issued is named', async () => {
  const { printed, stop } = startProxy(['--nodes', node]);
  const told = await waitFor('the cause', TIMEOUT_MS, () => /^quoin: .*$/m.exec(printed.err)?.[0]);
  expect(told).toMatch(/^quoin: UNREACHABLE: https:\/\/localhost:\d+: .*certificate.*option ca/);
  expect([await stop(), printed.out]).toEqual([0, '']);
});

test('a proxy with its own certificate serves TLS clients and rejects plain HTTP', async () => {
  const own = ['--listen-cert', files.cert, '--listen-key', files.key];
  const port = await portOf(startProxy(['--nodes', node, ...own], { QUOIN_CA: files.ca }));
  const client = connect({ nodes: [`https://127.0.0.1:${port}`], tls: { ca: readFileSync(files.ca) } });
  onTestFinished(() => client.close());
  await client.bucket().set('greeting', 'hello');
  expect(await client.bucket().getText('greeting')).toBe('hello');
  const plain = await (await fetch(`http://127.0.0.1:${port}/v1/coordinator`)).text();
  expect(plain).toContain('this port needs TLS');
});

test('a client that a plain proxy sends to nodes with TLS is told so', async () => {
  const port = await portOf(startProxy(['--nodes', node, '--ca', files.ca]));
  const client = connect({ nodes: [`http://127.0.0.1:${port}`] });
  onTestFinished(() => client.close());
  await expect(client.bucket().get('greeting')).rejects.toMatchObject({
    code: 'WRONG_ARGUMENTS',
    message: expect.stringMatching(/^nodes: http:.* redirects to https:/) as string,
  });
});

test('contradictory options are rejected, and the error shows no password', async () => {
  expectFailure(await quoin(['proxy', '--nodes', `${node},http://localhost:1`]), 2, 'USAGE');
  expectFailure(await quoin(['proxy', '--nodes', node, '--listen-key', files.key]), 2, 'USAGE');
  const refused = await quoin(['proxy', '--nodes', 'https://admin:secret@localhost:1']);
  expectFailure(refused, 2, 'USAGE');
  expect(refused.err).not.toContain('secret');
  const missing = await quoin(['proxy', '--nodes', node, '--listen-cert', 'missing.pem']);
  expectFailure(missing, 1, 'CONFIG_INVALID');
  expect(missing.err).toContain('--listen-cert: cannot read missing.pem');
});
