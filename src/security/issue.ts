/**
 * Makes certificates (RFC 5280) for the authority of a cluster and for its nodes, with keys on the curve P-256. Why by hand:
 * docs/internals/decisions/platform/certificates-by-hand.md.
 */
import {
  createHash,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  sign,
} from 'node:crypto';
import { isIP } from 'node:net';
import {
  bitString,
  context,
  derBoolean,
  derInteger,
  derSequence,
  derSet,
  derTime,
  objectIdentifier,
  octetString,
  utf8String,
} from './der.js';

const OID = {
  commonName: '2.5.4.3',
  ecdsaWithSha256: '1.2.840.10045.4.3.2',
  subjectKeyIdentifier: '2.5.29.14',
  keyUsage: '2.5.29.15',
  subjectAltName: '2.5.29.17',
  basicConstraints: '2.5.29.19',
  authorityKeyIdentifier: '2.5.29.35',
  extendedKeyUsage: '2.5.29.37',
  serverAuthentication: '1.3.6.1.5.5.7.3.1',
  clientAuthentication: '1.3.6.1.5.5.7.3.2',
} as const;

const VERSION_3 = Buffer.from([2]);
const SERIAL_BYTES = 16;
const KEY_ID_BYTES = 20;
/** Bits of the key usage: signing certificates and lists of revoked ones; signing handshakes. */
const SIGNS_CERTIFICATES = bitString(Buffer.from([0b0000_0110]), 1);
const SIGNS_HANDSHAKES = bitString(Buffer.from([0b1000_0000]), 7);
/** Certificates are backdated by this much to allow for clock skew. */
const BACKDATED_MS = 3_600_000;
const DAY_MS = 24 * 3_600_000;

export interface Issuer {
  /** The common name of the issuer, which has no other name attributes. */
  readonly name: string;
  readonly key: KeyObject;
}

export interface CertificateRequest {
  readonly name: string;
  readonly publicKey: KeyObject;
  readonly validDays: number;
  /** Host names, addresses and URIs. Absent: the certificate is a CA certificate. */
  readonly names?: readonly string[];
  /** Restricts the certificate to client authentication. By default it is valid for both clients and servers. */
  readonly isForClientsOnly?: boolean;
  /** Beginning of the validity; default: now. */
  readonly fromMs?: number;
  /** Moves the beginning back to this time, and leaves the end as it is. */
  readonly backdatedToMs?: number | undefined;
}

export function newKey(): KeyObject {
  return generateKeyPairSync('ec', { namedCurve: 'P-256' }).privateKey;
}

export function keyPem(key: KeyObject): string {
  return key.export({ type: 'pkcs8', format: 'pem' }).toString();
}

export function publicKeyPem(key: KeyObject): string {
  return key.export({ type: 'spki', format: 'pem' }).toString();
}

const encodeName = (commonName: string): Buffer =>
  derSequence(derSet(derSequence(objectIdentifier(OID.commonName), utf8String(commonName))));

const encodedKey = (key: KeyObject): Buffer => key.export({ type: 'spki', format: 'der' });

function keyId(publicKey: KeyObject): Buffer {
  return createHash('sha256').update(encodedKey(publicKey)).digest().subarray(0, KEY_ID_BYTES);
}

function extension(id: string, value: Buffer, isCritical = false): Buffer {
  const flag = isCritical ? [derBoolean(true)] : [];
  return derSequence(objectIdentifier(id), ...flag, octetString(value));
}

/** The bytes of an address, in network order. */
function addressBytes(address: string): Buffer {
  if (isIP(address) === 4) return Buffer.from(address.split('.').map(Number));
  // This spelling of an IPv6 address has only hexadecimal groups.
  const [head = '', tail] = new URL(`http://[${address}]`).hostname.slice(1, -1).split('::');
  const parseGroups = (part = ''): number[] =>
    part === '' ? [] : part.split(':').map((group) => Number.parseInt(group, 16));
  const [before, after] = [parseGroups(head), parseGroups(tail)];
  const zeros = new Array<number>(8 - before.length - after.length).fill(0);
  return Buffer.from([...before, ...zeros, ...after].flatMap((group) => [group >> 8, group & 0xff]));
}

function alternativeName(name: string): Buffer {
  if (name.includes('://')) return context(6, Buffer.from(name), false);
  if (isIP(name) > 0) return context(7, addressBytes(name), false);
  return context(2, Buffer.from(name), false);
}

/** A certificate in PEM. */
export function issueCertificate(request: CertificateRequest, issuer: Issuer): string {
  const { name, publicKey, validDays, names, isForClientsOnly = false, fromMs = Date.now() } = request;
  const notBeforeMs = Math.min(fromMs - BACKDATED_MS, request.backdatedToMs ?? fromMs);
  const purposes = [
    ...(isForClientsOnly ? [] : [objectIdentifier(OID.serverAuthentication)]),
    objectIdentifier(OID.clientAuthentication),
  ];
  const extensions = [
    extension(OID.subjectKeyIdentifier, octetString(keyId(publicKey))),
    extension(OID.authorityKeyIdentifier, derSequence(context(0, keyId(createPublicKey(issuer.key)), false))),
    ...(names === undefined
      ? [
          extension(OID.basicConstraints, derSequence(derBoolean(true)), true),
          extension(OID.keyUsage, SIGNS_CERTIFICATES, true),
        ]
      : [
          extension(OID.basicConstraints, derSequence(), true),
          extension(OID.keyUsage, SIGNS_HANDSHAKES, true),
          extension(OID.extendedKeyUsage, derSequence(...purposes)),
          ...(names.length === 0
            ? []
            : [extension(OID.subjectAltName, derSequence(...names.map(alternativeName)))]),
        ]),
  ];
  const algorithm = derSequence(objectIdentifier(OID.ecdsaWithSha256));
  const content = derSequence(
    context(0, derInteger(VERSION_3), true),
    derInteger(randomBytes(SERIAL_BYTES).fill(1, 0, 1)),
    algorithm,
    encodeName(issuer.name),
    derSequence(derTime(notBeforeMs), derTime(fromMs + validDays * DAY_MS)),
    encodeName(name),
    encodedKey(publicKey),
    context(3, derSequence(...extensions), true),
  );
  const certificate = derSequence(content, algorithm, bitString(sign('sha256', content, issuer.key)));
  const lines = certificate.toString('base64').match(/.{1,64}/g) ?? [];
  return `-----BEGIN CERTIFICATE-----\n${lines.join('\n')}\n-----END CERTIFICATE-----\n`;
}
