/**
 * The TLS identity of a node: certificate, private key and trusted authorities, from the files that the configuration names.
 * Mismatches are rejected here, with file and cause: otherwise clients and other nodes would only see closed connections.
 */
import type { X509Certificate } from 'node:crypto';
import { isIssuedByQuoin } from './node-names.js';
import { invalidFileError, type NamedFile, readCertificates, readPrivateKey } from './pem.js';

export interface TlsFiles {
  readonly cert: string;
  readonly key: string;
  readonly ca?: string | undefined;
}

export interface Credentials {
  readonly certificate: X509Certificate;
  /** In PEM: the certificate, and the intermediate ones up to the authority's own. */
  readonly chain: string;
  readonly key: string;
  /** The trusted authorities, in PEM. Undefined: no certificates are accepted. */
  readonly authorities: readonly string[] | undefined;
  /** When the certificate, or one that it depends on, expires. Others reject it from then on. */
  readonly expiresAtMs: number;
}

const isSelfIssued = (certificate: X509Certificate): boolean =>
  certificate.checkIssued(certificate) && certificate.verify(certificate.publicKey);

/** The certificate and its issuers, as far as they are known. */
function buildChain(certificate: X509Certificate, known: readonly X509Certificate[]): X509Certificate[] {
  const chain = [certificate];
  for (let last = certificate; !isSelfIssued(last);) {
    const issuer = known.find(
      (one) => !chain.includes(one) && last.checkIssued(one) && last.verify(one.publicKey),
    );
    if (issuer === undefined) return chain;
    chain.push(issuer);
    last = issuer;
  }
  return chain;
}

/** `CN=n1, O=Example`, on one line. */
function formatSubject({ subject }: X509Certificate): string {
  return subject.split('\n').join(', ') || 'a certificate without a name';
}

const formatTimestamp = (date: string): string => new Date(date).toISOString().slice(0, 19).replace('T', ' ');

function describeExpiryRemedy([own, ...issuers]: readonly X509Certificate[], nowMs: number): string {
  if (!isIssuedByQuoin(own!)) return 'Have a new certificate issued, or correct the clock of this machine.';
  if (issuers.some(({ validTo }) => Date.parse(validTo) <= nowMs))
    return 'Correct the clock of this machine, or replace the authority of the cluster, which has expired.';
  return 'If the clock is right, start the node that has the authority, and run `quoin init token --node ID` there with the id of this node. Then start this node with --join HOST:PORT --token TOKEN.';
}

function checkValidity(file: NamedFile, chain: readonly X509Certificate[], nowMs: number): void {
  for (const certificate of chain) {
    const { validFrom, validTo } = certificate;
    const whose = certificate === chain[0] ? '' : ` because of its CA (${formatSubject(certificate)})`;
    const now = `; this machine's clock reads ${formatTimestamp(new Date(nowMs).toISOString())} UTC`;
    if (Date.parse(validTo) <= nowMs)
      throw invalidFileError(
        file,
        `has expired${whose}: it was valid until ${formatTimestamp(validTo)} UTC${now}`,
        describeExpiryRemedy(chain, nowMs),
      );
    if (Date.parse(validFrom) > nowMs)
      throw invalidFileError(
        file,
        `is not valid yet${whose}: it is valid from ${formatTimestamp(validFrom)} UTC${now}`,
        'Correct the clock of this machine, or wait.',
      );
  }
}

/**
 * Reads and validates the TLS files; throws CONFIG_INVALID. `prefix` is the prefix of the settings that name the files, for error
 * messages.
 */
export function readCredentials(files: TlsFiles, nowMs: number, prefix = 'security.tls.'): Credentials {
  const certFile: NamedFile = { setting: `${prefix}cert`, path: files.cert };
  const keyFile: NamedFile = { setting: `${prefix}key`, path: files.key };
  const certificates = readCertificates(certFile);
  const { key, pem } = readPrivateKey(keyFile);
  const certificate = certificates.find((one) => one.checkPrivateKey(key));
  if (certificate === undefined)
    throw invalidFileError(
      keyFile,
      `does not belong to the certificate in ${files.cert} (${formatSubject(certificates[0]!)})`,
      'Name the key that the certificate was requested with.',
    );
  const caFile: NamedFile | undefined =
    files.ca === undefined ? undefined : { setting: `${prefix}ca`, path: files.ca };
  const authorities = caFile === undefined ? [] : readCertificates(caFile);
  const chain = buildChain(certificate, [...certificates, ...authorities]);
  checkValidity(certFile, chain, nowMs);
  const root = chain.at(-1)!;
  if (caFile !== undefined && !authorities.some((one) => one.fingerprint256 === root.fingerprint256))
    throw invalidFileError(
      caFile,
      `is not the authority of the certificate in ${files.cert}, which was issued by ${root.issuer.split('\n').join(', ')}`,
      'Name the file with the root certificate of the authority that issued the certificates of all nodes.',
    );
  if (caFile !== undefined && !isSelfIssued(root))
    throw invalidFileError(
      caFile,
      `has no root certificate: ${formatSubject(root)} was issued by another authority`,
      'Add the certificate of that authority to the file.',
    );
  const shown = chain.filter((one) => one === certificate || !isSelfIssued(one));
  return {
    certificate,
    chain: shown.map((one) => one.toString()).join(''),
    key: pem,
    authorities: caFile === undefined ? undefined : authorities.map((one) => one.toString()),
    expiresAtMs: Math.min(...chain.map(({ validTo }) => Date.parse(validTo))),
  };
}
