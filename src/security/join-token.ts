/**
 * A join token admits a new machine to a cluster. Its 64 characters hold the fingerprint of the cluster's authority, by which the
 * machine recognizes the cluster, and a secret, by which the cluster recognizes the machine.
 */
import { createHash, randomBytes, X509Certificate } from 'node:crypto';
import { QuoinError } from '../base/errors.js';

const FINGERPRINT_BYTES = 32;
const SECRET_BYTES = 16;

export interface JoinToken {
  /** SHA-256 of the authority's certificate. */
  readonly fingerprint: Buffer;
  readonly secret: Buffer;
}

export function computeCertificateFingerprint(certificate: string | Uint8Array): Buffer {
  return createHash('sha256').update(new X509Certificate(certificate).raw).digest();
}

export function newJoinToken(authority: string): JoinToken {
  return { fingerprint: computeCertificateFingerprint(authority), secret: randomBytes(SECRET_BYTES) };
}

export function formatJoinToken({ fingerprint, secret }: JoinToken): string {
  return Buffer.concat([fingerprint, secret]).toString('base64url');
}

/** Parses the text of a join token. Throws USAGE if it is invalid. */
export function parseJoinToken(text: string): JoinToken {
  const bytes = Buffer.from(text.trim(), 'base64url');
  if (bytes.length !== FINGERPRINT_BYTES + SECRET_BYTES || bytes.toString('base64url') !== text.trim())
    throw new QuoinError('USAGE', '--token: this is not a whole join token, which has 64 characters', {
      remedy: 'Copy it again, or make a new one with `quoin init token`.',
    });
  return {
    fingerprint: bytes.subarray(0, FINGERPRINT_BYTES),
    secret: bytes.subarray(FINGERPRINT_BYTES),
  };
}
