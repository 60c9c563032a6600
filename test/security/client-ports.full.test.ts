/** TLS on the client ports: which certificates are accepted, and which errors other clients get. */
import { once } from 'node:events';
import { mkdirSync, readFileSync, renameSync, symlinkSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import { request } from 'node:https';
import { connect as connectPlain } from 'node:net';
import { join } from 'node:path';
import { duplexPair } from 'node:stream';
import { type ConnectionOptions, connect, type TLSSocket } from 'node:tls';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { startHttpServer } from '../../src/api/http/index.js';
import { startRespServer } from '../../src/api/resp/server.js';
import { SILENT_LOGGER } from '../../src/base/logger.js';
import { splitAddress } from '../../src/base/network/address.js';
import { NodeTls, type TlsConfiguration } from '../../src/security/node-tls.js';
import { until } from '../env/until.js';
import { type IssuedFiles, TestAuthority, tlsConfiguration } from '../support/certificates.js';
import { FakeNode } from '../support/fakes/fake-node.js';

let authority: TestAuthority;
let server: IssuedFiles;
let ca: string;

beforeAll(() => {
  authority = new TestAuthority();
  server = authority.files('server');
  ca = authority.certificate;
});

afterAll(() => authority.remove());

interface Ports {
  readonly node: FakeNode;
  readonly tls: NodeTls;
  readonly resp: number;
  readonly http: number;
}

async function openPorts(changes: Partial<TlsConfiguration> = {}, pollMs = 1_000_000): Promise<Ports> {
  const configuration = tlsConfiguration(server, changes);
  const tls = new NodeTls({
    ...{ configuration, clusterName: 'quoin', node: undefined },
    ...{ logger: SILENT_LOGGER, pollMs },
  });
  const node = new FakeNode();
  const options = { node, address: '127.0.0.1:0', security: tls };
  const doors = [await startRespServer(options), await startHttpServer(options)] as const;
  onTestFinished(async () => {
    tls.close();
    await Promise.all(doors.map((door) => door.close()));
  });
  const [resp, http] = doors.map(({ address }) => splitAddress(address).port);
  return { node, tls, resp: resp!, http: http! };
}

async function dial(port: number, options: ConnectionOptions = {}): Promise<TLSSocket> {
  const socket = connect({ host: '127.0.0.1', port, ca, ...options });
  onTestFinished(() => void socket.destroy());
  await once(socket, 'secureConnect');
  return socket;
}

/** What comes back for these bytes until the other side ends, or until it answers PONG. */
async function talk(socket: TLSSocket | ReturnType<typeof connectPlain>, bytes: string): Promise<string> {
  let answer = '';
  socket.write(bytes);
  for await (const chunk of socket) {
    answer += String(chunk);
    if (answer.endsWith('PONG\r\n')) break;
  }
  return answer;
}

async function get(port: number, options: ConnectionOptions = {}): Promise<number | undefined> {
  const outgoing = request({ host: '127.0.0.1', port, path: '/healthz', ca, agent: false, ...options });
  outgoing.end();
  const [response] = (await once(outgoing, 'response')) as [IncomingMessage];
  response.resume();
  return response.statusCode;
}

test('the Redis port and the HTTP port speak TLS, with versions from 1.2 on', async () => {
  const { resp, http } = await openPorts();
  const socket = await dial(resp);
  expect(socket.getProtocol()).toBe('TLSv1.3');
  expect(await talk(socket, 'PING\r\n')).toBe('+PONG\r\n');
  expect(await get(http)).toBe(200);
  const old = await dial(resp, { maxVersion: 'TLSv1.2' });
  expect(old.getProtocol()).toBe('TLSv1.2');
  await expect(dial(resp, { minVersion: 'TLSv1.1', maxVersion: 'TLSv1.1' })).rejects.toThrow();
});

test('a client that does not speak TLS is told that it has to', async () => {
  const { resp, http } = await openPorts();
  expect(await talk(connectPlain(resp, '127.0.0.1'), 'PING\r\n')).toMatch(/^-ERR this port needs TLS/);
  const answer = await talk(connectPlain(http, '127.0.0.1'), 'GET / HTTP/1.1\r\nhost: x\r\n\r\n');
  expect(answer).toMatch(/^HTTP\/1.1 400 .*this port needs TLS.*https:/s);
});

test('while TLS is optional the same ports speak with and without it', async () => {
  const { resp, http } = await openPorts({ optional: true });
  expect(await talk(connectPlain(resp, '127.0.0.1'), 'PING\r\n')).toBe('+PONG\r\n');
  expect(await talk(await dial(resp), 'PING\r\n')).toBe('+PONG\r\n');
  expect(await get(http)).toBe(200);
  expect((await fetch(`http://127.0.0.1:${http}/healthz`)).status).toBe(200);
});

test('where clients need a certificate, only a valid one of the authority gets in', async () => {
  const { resp, http } = await openPorts({ requireClientCertificate: true });
  const shown = ({ cert, key }: IssuedFiles): ConnectionOptions => ({
    cert: readFileSync(cert),
    key: readFileSync(key),
  });
  const client = shown(authority.files('client', { names: [], isForClientsOnly: true }));
  expect(await talk(await dial(resp, client), 'PING\r\n')).toBe('+PONG\r\n');
  expect(await get(http, client)).toBe(200);
  const foreign = new TestAuthority('Another authority');
  onTestFinished(() => foreign.remove());
  const wrong: [ConnectionOptions, RegExp][] = [
    [{}, /there is none/],
    [shown(authority.expired('old')), /cert has expired/],
    [shown(foreign.files('foreign')), /unable to verify/],
  ];
  for (const [options, reason] of wrong) {
    const rejection = await talk(await dial(resp, options), 'PING\r\n');
    expect(rejection).toMatch(/^-ERR this port needs a valid certificate/);
    expect(rejection).toMatch(reason);
    expect(await get(http, options)).toBe(400);
  }
});

test('a session that is resumed needs the certificate as the first one did', async () => {
  const { resp, http } = await openPorts({ requireClientCertificate: true });
  const { cert, key } = authority.files('returning', { names: [], isForClientsOnly: true });
  const shown = { cert: readFileSync(cert), key: readFileSync(key) };
  const expired = authority.expired('late');
  const late = { cert: readFileSync(expired.cert), key: readFileSync(expired.key) };
  const sessionOf = async (port: number, options: ConnectionOptions): Promise<Buffer> => {
    const socket = connect({ host: '127.0.0.1', port, ca, ...options }).resume();
    const [session] = (await once(socket, 'session')) as [Buffer];
    socket.destroy();
    return session;
  };
  for (const [options, isIn] of [
    [{}, false],
    [late, false],
    [shown, true],
  ] as const)
    for (const maxVersion of ['TLSv1.2', 'TLSv1.3'] as const) {
      const again = { ...options, maxVersion };
      const socket = await dial(resp, { ...again, session: await sessionOf(resp, again) });
      expect(socket.isSessionReused()).toBe(true);
      expect(await talk(socket, 'PING\r\n')).toMatch(isIn ? /^\+PONG/ : /^-ERR this port needs a valid/);
      const session = await sessionOf(http, again);
      expect(await get(http, { ...again, session })).toBe(isIn ? 200 : 400);
    }
});

test('a new certificate holds for new connections and breaks none', async () => {
  const { tls, resp } = await openPorts();
  const before = await dial(resp);
  const serialOf = (socket: TLSSocket): string => socket.getPeerCertificate().serialNumber;
  authority.files('server');
  expect(tls.reload()).toBe(true);
  const after = await dial(resp);
  expect(serialOf(after)).not.toBe(serialOf(before));
  authority.write('server.key', 'half a fi');
  expect(tls.reload()).toBe(false);
  expect(serialOf(await dial(resp))).toBe(serialOf(after));
  expect(await talk(before, 'PING\r\n')).toBe('+PONG\r\n');
  server = authority.files('server');
});

test('files are read again when a link to their folder is swapped, as Kubernetes does', async () => {
  const at = (path: string): string => join(authority.directory, path);
  const deploy = (version: string): void => {
    const { cert, key } = authority.files(version);
    mkdirSync(at(`${version}.d`));
    renameSync(cert, at(`${version}.d/tls.crt`));
    renameSync(key, at(`${version}.d/tls.key`));
    symlinkSync(`${version}.d`, at('next'));
    renameSync(at('next'), at('current'));
  };
  deploy('first');
  const files = { cert: at('current/tls.crt'), key: at('current/tls.key') };
  const { tls, resp } = await openPorts(files, 10);
  const subject = async (): Promise<unknown> => (await dial(resp)).getPeerCertificate().subject.CN;
  expect(await subject()).toBe('first');
  deploy('second');
  await until(() => tls.credentials.certificate.subject === 'CN=second');
  expect(await subject()).toBe('second');
});

test('a node warns before its certificate expires', () => {
  const open = (validDays: number): readonly string[] => {
    const configuration = tlsConfiguration(authority.files(`for${validDays}`, { validDays }));
    const tls = new NodeTls({ configuration, clusterName: 'quoin', node: undefined, logger: SILENT_LOGGER });
    tls.close();
    return tls.warnings();
  };
  expect(open(31)).toEqual([]);
  const { cert, key } = authority.files('late', { validDays: 90, fromMs: Date.now() - 80 * 24 * 3_600_000 });
  const configuration = tlsConfiguration({ ...server, cert, key });
  const late = new NodeTls({ configuration, clusterName: 'quoin', node: undefined, logger: SILENT_LOGGER });
  late.close();
  expect(late.warnings().join()).toMatch(/late\.crt expires at \d{4}-/);
});

/** The first bytes of a handshake. */
async function openingOf(): Promise<Buffer> {
  const [near, ends] = duplexPair();
  const socket = connect({ socket: near });
  socket.on('error', () => undefined);
  const [bytes] = (await once(ends, 'data')) as [Buffer];
  socket.destroy();
  return bytes;
}

test('clients that hang up at any moment leave no connection behind', async () => {
  const { resp, http } = await openPorts();
  const opening = await openingOf();
  const open = (): number => process.getActiveResourcesInfo().filter((one) => one === 'TCPSocketWrap').length;
  const before = open();
  for (const port of [resp, http]) {
    const half = connectPlain({ host: '127.0.0.1', port });
    half.write(opening);
    await once(half, 'data');
    half.destroy();
    (await dial(port)).destroy();
    (await dial(port)).end().resume();
  }
  await until(() => open() <= before);
});

test('a health check gets its status without TLS or a certificate, and nothing else', async () => {
  const { http, node } = await openPorts({ requireClientCertificate: true });
  const format = (path: string, header = 'Quoin-Probe: 1'): string =>
    `GET ${path} HTTP/1.1\r\nHost: x\r\n${header}\r\n\r\n`;
  const probe = (bytes: string): Promise<string> => talk(connectPlain(http, '127.0.0.1'), bytes);
  expect(await probe(format('/readyz') + format('/v1/cluster'))).toMatch(
    /^HTTP\/1.1 200 OK(\r\n.+)+\r\n\r\n$/,
  );
  expect(await talk(await dial(http), format('/readyz', 'User-Agent: kube-probe/1.31'))).toMatch(
    /^HTTP\/1.1 200/,
  );
  for (const path of ['/v1/cluster', '/readyz?verbose'])
    expect(await probe(format(path))).toMatch(/^HTTP\/1.1 400/);
  node.leaders.clear();
  expect(await probe(format('/readyz'))).toMatch(/^HTTP\/1.1 503/);
  expect(await probe(format('/healthz'))).toMatch(/^HTTP\/1.1 200/);
});
