/** TLS between nodes: which certificates they accept, which node a certificate authenticates, and how a cluster moves to TLS. */
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect as connectHttp2 } from 'node:http2';
import { connect } from 'node:tls';
import { type ChannelCredentials, credentials } from '@grpc/grpc-js';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { AccessControl } from '../../src/api/auth/access-control.js';
import { addClientServices } from '../../src/api/grpc/index.js';
import { splitAddress } from '../../src/base/network/address.js';
import type { Link } from '../../src/env/env.js';
import { CLIENT_OPENING } from '../../src/env/real/http2-wire.js';
import { realEnv } from '../../src/env/real/index.js';
import { ENROLMENT } from '../../src/security/enrolment.js';
import { NodeTls, type TlsConfiguration } from '../../src/security/node-tls.js';
import { call, clientOf } from '../api/grpc/grpc-fixture.js';
import { RecordedEvents } from '../env/network-conformance.js';
import { until } from '../env/until.js';
import { type IssuedFiles, TestAuthority, tlsConfiguration } from '../support/certificates.js';
import { FakeNode } from '../support/fakes/fake-node.js';

let authority: TestAuthority;
let n1: IssuedFiles;
let n2: IssuedFiles;

beforeAll(() => {
  authority = new TestAuthority();
  n1 = authority.node('n1');
  n2 = authority.files('n2', { names: ['127.0.0.1', 'quoin://quoin/n2'] });
});

afterAll(() => authority.remove());

class Machine {
  readonly said: string[] = [];
  readonly accepted: Link[] = [];
  readonly received = new RecordedEvents();
  readonly #network;
  address = '';

  /** Without files it does not speak TLS. */
  constructor(files?: IssuedFiles, changes: Partial<TlsConfiguration> = {}) {
    const say = (fields: object, message: string): void => {
      this.said.push(`${message} ${JSON.stringify(fields)}`);
    };
    const logger = { trace: say, debug: say, info: say, warn: say, error: say };
    const tls =
      files &&
      new NodeTls({
        configuration: tlsConfiguration(files, changes),
        clusterName: 'quoin',
        node: undefined,
        logger,
      });
    const node = new FakeNode();
    const access = new AccessControl(() => node.status.map()?.users);
    const loadServices = async () => (server: Parameters<typeof addClientServices>[0]) =>
      addClientServices(server, { node: () => node, access: () => access });
    this.#network = realEnv({ maxConnections: 10, loadServices }, tls).network;
  }

  async listen(): Promise<this> {
    const listener = await this.#network.listen('127.0.0.1:0', (link) => {
      this.accepted.push(link);
      return this.received;
    });
    onTestFinished(() => listener.close());
    this.address = listener.address;
    return this;
  }

  /** Dials once, and waits for the outcome. */
  async dial(to: Machine): Promise<{ readonly link: Link; readonly events: RecordedEvents }> {
    const events = new RecordedEvents();
    const link = this.#network.dial(to.address, events);
    onTestFinished(() => link.close());
    await until(() => events.opened || events.closes.length > 0);
    return { link, events };
  }
}

test('two nodes of a cluster know each other by their certificates, and each speaks for itself alone', async () => {
  const listening = await new Machine(n1).listen();
  const { link, events } = await new Machine(n2).dial(listening);
  expect(events.opened).toBe(true);
  const large = Buffer.alloc(300_000, 'x');
  link.send(large);
  await until(() => listening.received.frames.length === 1);
  expect(listening.received.frames[0]?.equals(large)).toBe(true);
  const [accepted] = listening.accepted;
  accepted?.send(Buffer.from('answer'));
  await until(() => events.frames.length === 1);
  expect(['n1', 'n2'].map((node) => link.isAuthorizedFor?.(node))).toEqual([true, false]);
  expect(['n1', 'n2'].map((node) => accepted?.isAuthorizedFor?.(node))).toEqual([false, true]);
});

/** Connects as a node with this certificate, and returns all that is received until the other side closes. */
async function intrude(to: Machine, files: IssuedFiles | undefined): Promise<string> {
  const shown = files && { cert: readFileSync(files.cert), key: readFileSync(files.key) };
  const { host, port } = splitAddress(to.address);
  const socket = connect({ host, port, ca: authority.certificate, ALPNProtocols: ['h2'], ...shown });
  socket.write(CLIENT_OPENING);
  let answer = '';
  for await (const chunk of socket) answer += String(chunk);
  return answer;
}

test('no other certificate is accepted as a node, and the log says why', async () => {
  const listening = await new Machine(n1).listen();
  const foreign = new TestAuthority('Another authority');
  onTestFinished(() => foreign.remove());
  const strangers: [IssuedFiles | undefined, string][] = [
    [undefined, 'there is none'],
    [authority.expired('old', { names: ['n2'] }), 'cert has expired'],
    [authority.files('client', { names: ['n2'], isForClientsOnly: true }), 'names no node of this cluster'],
    [authority.files('other', { names: ['quoin://other/n2'] }), 'names no node of this cluster'],
    [foreign.node('n2'), 'unable to verify'],
  ];
  for (const [files, reason] of strangers) {
    expect(await intrude(listening, files)).toBe('');
    expect(listening.said.join()).toContain(reason);
  }
  expect(listening.accepted).toEqual([]);
});

test('a node that is dialled shows a certificate of the cluster, too', async () => {
  const foreign = new TestAuthority('Another authority');
  onTestFinished(() => foreign.remove());
  const dialling = new Machine(n2);
  const { events } = await dialling.dial(await new Machine(foreign.node('n1')).listen());
  expect([events.opened, events.closes]).toEqual([false, ['untrusted']]);
  expect(dialling.said.join()).toContain('self-signed certificate');
});

test('gRPC clients need no certificate unless the node asks for one', async () => {
  const credentialsOf = (files?: IssuedFiles): ChannelCredentials =>
    credentials.createSsl(
      Buffer.from(authority.certificate),
      files && readFileSync(files.key),
      files && readFileSync(files.cert),
    );
  const ask = async (to: Machine, channel: ChannelCredentials): Promise<unknown> => {
    // The library would send the address as the server's name, which Node.js refuses.
    const options = { 'grpc.ssl_target_name_override': 'localhost' };
    const client = clientOf('grpc.health.v1.Health', to.address, undefined, options, channel);
    onTestFinished(() => client.close());
    return await call(client, 'Check', { service: '' }, { deadline: Date.now() + 20_000 });
  };
  const open = await new Machine(n1).listen();
  expect(await ask(open, credentialsOf())).toEqual({ status: 1 });
  const strict = await new Machine(n1, { requireClientCertificate: true }).listen();
  const client = authority.files('client', { names: [], isForClientsOnly: true });
  expect(await ask(strict, credentialsOf(client))).toEqual({ status: 1 });
  await expect(ask(strict, credentialsOf())).rejects.toThrow(/UNAVAILABLE/);

  // A machine that requests its first certificate gets a TLS session, which must not give it access either.
  const { host, port } = splitAddress(strict.address);
  const options = { host, port, ca: authority.certificate, ALPNProtocols: ['h2'] };
  const first = connect({ ...options, ALPNProtocols: [ENROLMENT] }).resume();
  const [session] = (await once(first, 'session')) as [Buffer];
  first.destroy();
  const second = connect({ ...options, session });
  await once(second, 'secureConnect');
  expect(second.isSessionReused()).toBe(true);
  const returning = connectHttp2(`https://${strict.address}`, { createConnection: () => second });
  onTestFinished(() => returning.destroy());
  const outcome = await new Promise((resolve) => {
    returning.on('remoteSettings', () => resolve('let in'));
    returning.on('error', () => undefined);
    returning.on('close', () => resolve('refused'));
  });
  expect(outcome).toBe('refused');
});

test('while a cluster moves to TLS, nodes with and without it reach each other both ways', async () => {
  const plain = await new Machine().listen();
  const moving = await new Machine(n1, { optional: true }).listen();
  const moved = await new Machine(n2).listen();
  const opens = async (from: Machine, to: Machine): Promise<boolean> => (await from.dial(to)).events.opened;
  expect(await opens(plain, moving)).toBe(true);
  // The first attempt shows that the other node does not speak TLS yet.
  expect([await opens(moving, plain), await opens(moving, plain)]).toEqual([false, true]);
  expect([await opens(moving, moved), await opens(moved, moving)]).toEqual([true, true]);
  expect(moving.accepted.map((link) => link.isAuthorizedFor?.('n3'))).toEqual([true, false]);
  expect([await opens(plain, moved), await opens(moved, plain)]).toEqual([false, false]);
});
