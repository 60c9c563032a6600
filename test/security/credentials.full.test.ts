/** Certificate files in common forms, and the startup errors for unusable ones. */
import { execFileSync } from 'node:child_process';
import { createPublicKey, X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { QuoinError } from '../../src/base/errors.js';
import { SILENT_LOGGER } from '../../src/base/logger.js';
import { readCredentials, type TlsFiles } from '../../src/security/credentials.js';
import { issueCertificate, keyPem, newKey } from '../../src/security/issue.js';
import { NodeTls } from '../../src/security/node-tls.js';
import { type IssuedFiles, TestAuthority, tlsConfiguration } from '../support/certificates.js';
import { requireTools } from '../support/tools.js';

requireTools('openssl');

const DAY_MS = 24 * 3_600_000;

let authority: TestAuthority;
let good: IssuedFiles;
let cert: string;
let key: string;

beforeAll(() => {
  authority = new TestAuthority();
  good = authority.files('good');
  cert = readFileSync(good.cert, 'utf8');
  key = readFileSync(good.key, 'utf8');
});

afterAll(() => authority.remove());

function foreign(): string {
  const issuer = { name: 'Foreign', key: newKey() };
  const publicKey = createPublicKey(issuer.key);
  return issueCertificate({ name: issuer.name, publicKey, validDays: 1 }, issuer);
}

const read = (files: Partial<TlsFiles>) => readCredentials({ ...good, ...files }, Date.now());

function issue(files: Partial<TlsFiles>): string {
  try {
    read(files);
  } catch (error) {
    expect(error).toBeInstanceOf(QuoinError);
    return error instanceof QuoinError ? error.message : '';
  }
  return 'none';
}

test('files are read however they were saved', () => {
  const windows = (text: string): string => `\ufeff${text.replaceAll('\n', '\r\n')}`;
  const other = authority.issue({ name: 'other' }, newKey());
  const forms = {
    'windows.pem': windows(cert),
    'utf16.pem': Buffer.from(`\ufeff${cert}`, 'utf16le'),
    'commented.pem': `subject=CN = good\n\n${cert}\n# end`,
    'unordered.pem': authority.certificate + other + cert,
  };
  for (const [name, text] of Object.entries(forms))
    expect(read({ cert: authority.write(name, text) }).certificate.subject).toBe('CN=good');
  const both = authority.write('both.pem', key + cert);
  expect(read({ cert: both, key: both }).certificate.subject).toBe('CN=good');
});

test('intermediate certificates are put in chain order, and bound the expiry of the chain', () => {
  const middle = { name: 'Middle', key: newKey() };
  const publicKey = createPublicKey(middle.key);
  const between = issueCertificate({ name: middle.name, publicKey, validDays: 1 }, authority.issuer);
  const leaf = newKey();
  const request = { name: 'leaf', publicKey: createPublicKey(leaf), validDays: 30, names: ['localhost'] };
  const own = issueCertificate(request, middle);
  const files = {
    cert: authority.write('chain.pem', between + own),
    key: authority.write('leaf.key', keyPem(leaf)),
  };
  const { chain, expiresAtMs } = read(files);
  expect(chain).toBe(own + between);
  // The whole chain lasts as long as its shortest part.
  expect(expiresAtMs).toBeLessThan(Date.now() + 2 * DAY_MS);
});

test.each([
  [
    'a file that is not there',
    () => ({ cert: '/nowhere/n1.crt' }),
    /tls\.cert: cannot read \/nowhere\/n1\.crt/,
  ],
  ['a directory', () => ({ key: authority.directory }), /tls\.key: cannot read .*EISDIR/],
  ['an empty file', () => ({ cert: authority.write('empty', '\n') }), /empty is empty/],
  [
    'a key for a certificate',
    () => ({ cert: good.key }),
    /tls\.cert: .*has no certificate, only private key/,
  ],
  ['a certificate for a key', () => ({ key: good.cert }), /tls\.key: .*has no private key/],
  [
    'another key',
    () => ({ key: authority.files('x').key }),
    /x\.key does not belong to the certificate in .*good/,
  ],
  [
    'a damaged certificate',
    () => ({ cert: authority.write('cut', cert.replace(/MII/, 'MIJ')) }),
    /certificate 1 is/,
  ],
  [
    'binary form',
    () => ({ cert: authority.write('der', Buffer.from([0x30, 0x82, 1])) }),
    /der is not a PEM file/,
  ],
  [
    'an expired certificate',
    () => authority.expired('old'),
    /old\.crt has expired: it was valid until \d{4}-/,
  ],
  [
    'one that is not valid yet',
    () => authority.files('new', { fromMs: Date.now() + 2 * DAY_MS }),
    /new\.crt is not valid yet: it is valid from/,
  ],
  [
    'a foreign authority',
    () => ({ ca: authority.write('foreign', foreign()) }),
    /foreign is not the authority of/,
  ],
])('the start names file and cause: %s', (_, files, message) => {
  expect(issue(files())).toMatch(message);
});

test('an encrypted key is refused with what to do', () => {
  const sealed = execFileSync('openssl', ['pkcs8', '-topk8', '-passout', 'pass:secret'], { input: key });
  expect(issue({ key: authority.write('sealed.key', sealed) })).toContain('sealed.key is encrypted');
});

test('in a cluster the certificate names the node', () => {
  const open = (files: IssuedFiles): NodeTls =>
    new NodeTls({
      configuration: tlsConfiguration(files),
      clusterName: 'quoin',
      node: 'n1',
      logger: SILENT_LOGGER,
    });
  expect(() => open(good)).toThrow(/good\.crt does not name this node, 'n1', but localhost, good/);
  expect(() => open(authority.files('c', { names: ['n1'], isForClientsOnly: true }))).toThrow(
    /needs both serverAuth/,
  );
  expect(open(authority.node('n1')).credentials.certificate.subject).toBe('CN=n1');
});

test('certificates that Quoin makes pass the strict checks of OpenSSL', () => {
  const names = ['localhost', '10.0.0.1', 'fe80::a:1', 'quoin://quoin/n1'];
  const { cert: made, ca } = authority.files('strict', { names });
  const verdict = execFileSync('openssl', ['verify', '-x509_strict', '-CAfile', ca, made], {
    encoding: 'utf8',
  });
  expect(verdict).toContain('OK');
  expect(new X509Certificate(readFileSync(made)).checkIP('fe80::a:1')).toBe('fe80::a:1');
});
