/** Join tokens: who can join with one, and how the first connection is secured. */
import { createPrivateKey, createPublicKey, X509Certificate } from 'node:crypto';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { SILENT_LOGGER } from '../../src/base/logger.js';
import { loadConfiguration } from '../../src/cli/start/configuration.js';
import { joinCluster } from '../../src/cli/start/joining.js';
import { certificateText } from '../../src/cli/start/secure-node.js';
import { realEnv } from '../../src/env/real/index.js';
import { Authority } from '../../src/security/authority.js';
import { enrolWithJoinToken, renewCertificate } from '../../src/security/enrolment.js';
import { issueCertificate, newKey, publicKeyPem } from '../../src/security/issue.js';
import { parseJoinToken } from '../../src/security/join-token.js';
import { listCertifiedHosts, listCertifiedNodes } from '../../src/security/node-names.js';
import { NodeTls } from '../../src/security/node-tls.js';
import { until } from '../env/until.js';
import { TestAuthority, tlsConfiguration } from '../support/certificates.js';
import { createTestDirectory } from '../support/test-directory.js';

const HOUR_MS = 3_600_000;

let directory: string;
let authority: Authority;
let signing: string;
let other: string;

const nodes = () =>
  [
    { id: 'n1', grpc: signing },
    { id: 'n2', grpc: other },
    { id: 'n3', grpc: '10.0.0.3:9001' },
  ].map((node) => ({
    ...node,
    resp: node.grpc.replace(/\d+$/, '6379'),
    http: node.grpc.replace(/\d+$/, '8080'),
  }));

/** A node of the cluster `quoin`, as far as machines that join see it. */
async function openNode(id: string, changes: { readonly authority?: string } = {}): Promise<string> {
  const key = newKey();
  const test = new TestAuthority();
  const cert = test.write(
    'node.pem',
    certificateText(key, authority.issue(id, ['10.0.0.1'], createPublicKey(key))),
  );
  const ca = test.write('ca.crt', authority.certificate);
  const configuration = { ...tlsConfiguration({ cert, key: cert, ca }), ...changes };
  const tls = new NodeTls({ configuration, clusterName: 'quoin', node: id, logger: SILENT_LOGGER });
  test.remove();
  tls.nodes = nodes;
  const { network } = realEnv(undefined, tls);
  const nothing = (): void => undefined;
  const listener = await network.listen('127.0.0.1:0', () => ({
    onFrame: nothing,
    onDrain: nothing,
    onClose: nothing,
  }));
  closing.push(() => listener.close());
  return listener.address;
}

const closing: (() => Promise<void>)[] = [];

beforeAll(async () => {
  directory = mkdtempSync(join(tmpdir(), 'quoin-authority-'));
  authority = Authority.create(directory, 'quoin');
  signing = await openNode('n1', { authority: directory });
  other = await openNode('n2');
});

afterAll(async () => {
  await Promise.all(closing.map((close) => close()));
  rmSync(directory, { recursive: true, force: true });
});

function enrol(
  token: string,
  { node, key = newKey(), host }: { node?: string; key?: ReturnType<typeof newKey>; host?: string } = {},
  contacts: readonly string[] = [other],
): ReturnType<typeof enrolWithJoinToken> {
  const publicKey = publicKeyPem(createPublicKey(key));
  return enrolWithJoinToken({ contacts, joinToken: parseJoinToken(token), publicKey, node, host });
}

test('any node leads a new machine to the one that signs, which gives it a name and a certificate', async () => {
  const enrolled = await enrol(authority.createJoinToken(HOUR_MS));
  expect(enrolled).toMatchObject({
    node: 'n4',
    clusterName: 'quoin',
    host: '127.0.0.1',
    ca: authority.certificate,
  });
  expect(enrolled.nodes).toEqual([signing, other, '10.0.0.3:9001']);
  const certificate = new X509Certificate(enrolled.certificate);
  expect([...listCertifiedNodes(certificate, 'quoin')]).toEqual(['n4']);
  expect(listCertifiedHosts(certificate)).toContain('127.0.0.1');
  // The name is taken, although the node is not in the map yet.
  expect((await enrol(authority.createJoinToken(HOUR_MS))).node).toBe('n5');
});

test('a token is used up by one machine, which may ask again when the answer was lost', async () => {
  const token = authority.createJoinToken(HOUR_MS);
  const key = newKey();
  const { node } = await enrol(token, { key });
  expect((await enrol(token, { key })).node).toBe(node);
  await expect(enrol(token)).rejects.toThrow(`the token has been used, by node '${node}'`);
  await expect(enrol(authority.createJoinToken(-1))).rejects.toThrow('the token has expired');
});

test('a machine that could not write all its files comes in with the same command once it can', async () => {
  const folder = createTestDirectory();
  const file = join(folder, 'quoin.yaml');
  const joining = { file, contacts: [other], joinToken: authority.createJoinToken(HOUR_MS), overrides: [] };
  mkdirSync(join(folder, 'ca.crt'));
  await expect(joinCluster(joining)).rejects.toThrow('EISDIR');
  rmSync(join(folder, 'ca.crt'), { recursive: true });
  expect(await joinCluster(joining)).toBe(file);
  expect(readdirSync(folder).sort()).toEqual(['ca.crt', 'node.pem', 'quoin.yaml']);
});

test.each([
  [
    'its host takes its ports',
    '10.0.0.3',
    { resp: '0.0.0.0:6379', http: '0.0.0.0:8080', grpc: '0.0.0.0:9001' },
  ],
  ['another host takes the usual ports', '10.0.0.4', { resp: '0.0.0.0:7001' }],
])(
  'a machine that replaces a node on %s, and a mistake does not use its token up',
  async (_name, host, listen) => {
    const folder = createTestDirectory();
    const joining = {
      file: join(folder, 'quoin.yaml'),
      contacts: [signing],
      joinToken: authority.createJoinToken(HOUR_MS, 'n3'),
    };
    await expect(joinCluster({ ...joining, overrides: ['advertise=0.0.0.0'] })).rejects.toThrow(
      'advertise: must be',
    );
    expect(readdirSync(folder)).toEqual([]);
    const file = await joinCluster({ ...joining, overrides: [`advertise=${host}`] });
    expect(loadConfiguration(file, []).configuration).toMatchObject({
      node: { id: 'n3' },
      listen,
      cluster: { join: [signing, other] },
    });
  },
);

test('a join token cannot claim the id or host of an existing node, unless it was issued for it', async () => {
  const token = authority.createJoinToken(HOUR_MS);
  await expect(enrol(token, { node: 'n2' })).rejects.toThrow("there is a node 'n2' already");
  await expect(enrol(token, { host: '10.0.0.3' })).rejects.toThrow("10.0.0.3 is the host of node 'n3'");
  await expect(enrol(token, { host: 'quoin://quoin/n2' })).rejects.toThrow('is not a valid host name');
  expect((await enrol(authority.createJoinToken(HOUR_MS, 'n3'), { node: 'n3', host: '10.0.0.3' })).node).toBe(
    'n3',
  );
});

test('a name that a token promises to one machine is not given to another one', async () => {
  authority.createJoinToken(HOUR_MS, 'n40');
  expect((await enrol(authority.createJoinToken(HOUR_MS))).node).toBe('n41');
});

test('a machine sends its token only to the cluster that has issued it', async () => {
  const foreign = createTestDirectory();
  const token = Authority.create(foreign, 'quoin').createJoinToken(HOUR_MS);
  await expect(enrol(token)).rejects.toMatchObject({ code: 'WRONG_CLUSTER' });
  expect(() => parseJoinToken(`${token.slice(0, -1)}`)).toThrow('not a whole join token');
});

test('a node renews its certificate by showing the current one, and for no other name', async () => {
  const key = newKey();
  const cert = authority.issue('n3', ['db.example'], createPublicKey(key));
  const identity = { cert, key: certificateText(key, ''), ca: authority.certificate };
  const renewed = await renewCertificate([other], identity, publicKeyPem(createPublicKey(newKey())));
  const certificate = new X509Certificate(renewed.certificate);
  expect([...listCertifiedNodes(certificate, 'quoin')]).toEqual(['n3']);
  expect(listCertifiedHosts(certificate)).toContain('db.example');
  const gone = { ...identity, cert: authority.issue('n99', ['db.example'], createPublicKey(key)) };
  await expect(
    renewCertificate([other], gone, publicKeyPem(createPublicKey(newKey()))),
  ).rejects.toMatchObject({
    code: 'NODE_REMOVED',
  });
  // Without a certificate and without a token no node gets one.
  await expect(
    renewCertificate([signing], { ca: authority.certificate }, publicKeyPem(createPublicKey(key))),
  ).rejects.toThrow('does not know the token');
  expect(readFileSync(join(directory, 'ca.crt'), 'utf8')).toBe(authority.certificate);
});

test('a running node has its certificate renewed after two thirds of its time', async () => {
  const files = new TestAuthority();
  onTestFinished(() => files.remove());
  const key = newKey();
  const old = issueCertificate(
    {
      ...{
        name: 'n3',
        publicKey: createPublicKey(key),
        validDays: 90,
        fromMs: Date.now() - 70 * 24 * HOUR_MS,
      },
      names: ['10.0.0.3', 'quoin://quoin/n3'],
    },
    { name: 'Quoin cluster quoin', key: createPrivateKey(readFileSync(join(directory, 'ca.key'))) },
  );
  const cert = files.write('node.pem', certificateText(key, old));
  const ca = files.write('ca.crt', authority.certificate);
  const configuration = tlsConfiguration({ cert, key: cert, ca });
  const options = { configuration, clusterName: 'quoin', node: 'n3', logger: SILENT_LOGGER, pollMs: 10 };
  const tls = new NodeTls(options);
  onTestFinished(() => tls.close());
  tls.nodes = nodes;
  const before = tls.expiresAtMs;
  await until(() => tls.expiresAtMs > before + 300 * 24 * HOUR_MS);
  expect(readFileSync(cert, 'utf8')).not.toContain(old);
  expect(listCertifiedHosts(tls.credentials.certificate)).toContain('10.0.0.3');
});

test('a node warns at once when it cannot write where its certificate will be renewed', () => {
  const files = new TestAuthority();
  const key = newKey();
  const issued = authority.issue('n3', ['10.0.0.3'], createPublicKey(key));
  const cert = files.write('node.pem', certificateText(key, issued));
  const configuration = tlsConfiguration({
    cert,
    key: cert,
    ca: files.write('ca.crt', authority.certificate),
  });
  const tls = new NodeTls({ configuration, clusterName: 'quoin', node: 'n3', logger: SILENT_LOGGER });
  onTestFinished(() => tls.close());
  expect(tls.warnings()).toEqual([]);
  // Permissions would not stop root, which may run this test.
  files.remove();
  expect(tls.warnings()).toEqual([
    `the certificate cannot be renewed, because this node may not write to ${dirname(cert)}`,
  ]);
});
