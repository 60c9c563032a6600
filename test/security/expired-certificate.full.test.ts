/** Only the authority or a join token replaces an expired certificate, and the old files stay. */
import { createPublicKey } from 'node:crypto';
import { copyFileSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { findAuthorityWarning } from '../../src/api/status/authority-warning.js';
import { SILENT_LOGGER } from '../../src/base/logger.js';
import { loadConfiguration } from '../../src/cli/start/configuration.js';
import { joinCluster, joinsOnlyForCertificate } from '../../src/cli/start/joining.js';
import { realEnv } from '../../src/env/real/index.js';
import { Authority } from '../../src/security/authority.js';
import { readCredentials } from '../../src/security/credentials.js';
import { renewCertificate } from '../../src/security/enrolment.js';
import { newKey, publicKeyPem } from '../../src/security/issue.js';
import { listCertifiedHosts } from '../../src/security/node-names.js';
import { NodeTls } from '../../src/security/node-tls.js';
import { createTestDirectory } from '../support/test-directory.js';
import { DAY_MS, initInThePast } from './expired-cluster.js';

async function createCluster(ageDays?: number) {
  const { dir, nodes } = await initInThePast(['--hosts', 'one.example,two.example'], ageDays);
  const [first, second] = nodes.map(({ id, configuration: file }) => {
    const files = loadConfiguration(file, []).configuration.security!.tls!;
    const start = (): NodeTls => {
      const tls = new NodeTls({
        configuration: files,
        clusterName: 'quoin',
        node: id,
        logger: SILENT_LOGGER,
      });
      onTestFinished(() => tls.close());
      return tls;
    };
    return { file, files, start, original: readFileSync(files.cert, 'utf8') };
  });
  return { first: first!, second: second!, authority: new Authority(join(dir, 'n1/authority')) };
}

/** Starts the node with the authority. `fetchWith` asks it for the certificate of the second node. */
async function startAuthority({ first, second }: Awaited<ReturnType<typeof createCluster>>) {
  const tls = first.start();
  const listener = await realEnv(undefined, tls).network.listen('127.0.0.1:0', () => ({
    onFrame: vi.fn(),
    onDrain: vi.fn(),
    onClose: vi.fn(),
  }));
  onTestFinished(() => listener.close());
  const contacts = [listener.address];
  const fetchWith = (joinToken: string) =>
    joinCluster({ file: second.file, contacts, joinToken, overrides: [] });
  return { tls, contacts, fetchWith };
}

const describeNode = (id: string, address: string) => ({ id, resp: address, http: address, grpc: address });

test('new certificates have the same hosts and outlast a corrected clock, and the old files stay', async () => {
  const cluster = await createCluster();
  const { first, second, authority } = cluster;
  const earlierMs = Date.now() - 300 * DAY_MS;
  const before = [first, second].map((node) => ({
    ...node,
    old: readCredentials(node.files, earlierMs).certificate,
  }));
  expect(second.start).toThrow(
    expect.objectContaining({ remedy: expect.stringContaining('quoin init token --node') }),
  );
  expect(joinsOnlyForCertificate(second.file, [])).toBe(false);
  const { fetchWith } = await startAuthority(cluster);
  await fetchWith(authority.createJoinToken(DAY_MS, 'n2'));
  expect(joinsOnlyForCertificate(second.file, [])).toBe(true);
  for (const { files, start, original, old } of before) {
    expect(start().expiresAtMs).toBeGreaterThan(Date.now() + 364 * DAY_MS);
    expect(readCredentials(files, earlierMs).certificate.subjectAltName?.split(', ')).toEqual(
      old.subjectAltName?.split(', '),
    );
    expect(readFileSync(`${files.cert}.expired-${old.serialNumber}`, 'utf8')).toBe(original);
  }
});

test("an expired certificate is replaced only with a valid token for its node, and without another node's host", async () => {
  const cluster = await createCluster();
  const { second, authority } = cluster;
  const { tls, contacts, fetchWith } = await startAuthority(cluster);
  const stranger = Authority.create(createTestDirectory(), 'quoin');
  for (const [token, reason] of [
    [authority.createJoinToken(DAY_MS), 'the token is for a new one'],
    [authority.createJoinToken(DAY_MS, 'n3'), "the token is for node 'n3'"],
    [authority.createJoinToken(-1, 'n2'), 'the token has expired'],
    [stranger.createJoinToken(DAY_MS, 'n2'), 'the token is not from the authority'],
  ] as const)
    await expect(fetchWith(token)).rejects.toThrow(reason);
  tls.nodes = () => [describeNode('n2', '127.0.0.1:9001'), describeNode('n3', 'two.example:9001')];
  const identity = { cert: second.original, key: second.original, ca: authority.certificate };
  await expect(renewCertificate(contacts, identity, publicKeyPem(createPublicKey(newKey())))).rejects.toThrow(
    'does not know the token',
  );
  expect(readFileSync(second.files.cert, 'utf8')).toBe(second.original);
  await fetchWith(authority.createJoinToken(DAY_MS, 'n2'));
  expect(listCertifiedHosts(second.start().credentials.certificate)).not.toContain('two.example');
});

test('a node does not reissue a certificate of an expired authority, or of another one', async () => {
  const { first: old } = await createCluster(3651);
  expect(old.start).toThrow(
    expect.objectContaining({ remedy: expect.stringContaining('replace the authority') }),
  );
  const { first } = await createCluster();
  copyFileSync(old.files.cert, first.files.cert);
  expect(first.start).toThrow('has expired');
  expect(readFileSync(first.files.cert, 'utf8')).toBe(old.original);
});

test.each([
  ['the only node with the authority warns', true, false, 'n1 is'],
  ['a silent node warns if no other has the authority', undefined, false, 'n1 may be'],
  ['one of two nodes with the authority does not warn', true, true, undefined],
  ['a node without the authority does not warn', false, undefined, undefined],
  ['a node of a cluster with another issuer does not warn', undefined, undefined, undefined],
])('removing %s', (_, removed, other, beginning) => {
  const nodes = [removed, other].map((hasAuthority, index) => ({
    id: `n${index + 1}`,
    leaving: false,
    ...(hasAuthority === undefined ? {} : { hasAuthority }),
  }));
  expect(findAuthorityWarning(nodes, 'n1')?.split(' the only')[0]).toBe(beginning);
});
