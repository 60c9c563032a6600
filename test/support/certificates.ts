/** Authorities and certificates for tests, in files of a temporary directory. */
import { createPublicKey, type KeyObject } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  type CertificateRequest,
  type Issuer,
  issueCertificate,
  keyPem,
  newKey,
} from '../../src/security/issue.js';
import type { TlsConfiguration } from '../../src/security/node-tls.js';

const DAY_MS = 24 * 3_600_000;

export interface IssuedFiles {
  readonly cert: string;
  readonly key: string;
  readonly ca: string;
}

export class TestAuthority {
  readonly directory = mkdtempSync(join(tmpdir(), 'quoin-tls-'));
  readonly issuer: Issuer;
  readonly certificate: string;
  readonly ca: string;

  constructor(name = 'Test authority') {
    this.issuer = { name, key: newKey() };
    const own = { name, publicKey: createPublicKey(this.issuer.key), validDays: 3650 };
    this.certificate = issueCertificate(own, this.issuer);
    this.ca = this.write('ca.crt', this.certificate);
  }

  /** A certificate in PEM, by default of a server on this machine. */
  issue(request: Partial<CertificateRequest>, key: KeyObject): string {
    const local = { name: 'server', validDays: 30, names: ['localhost', '127.0.0.1', '::1'] };
    return issueCertificate({ ...local, publicKey: createPublicKey(key), ...request }, this.issuer);
  }

  /** Files of a certificate and its key. */
  files(name: string, request: Partial<CertificateRequest> = {}): IssuedFiles {
    const key = newKey();
    return {
      cert: this.write(`${name}.crt`, this.issue({ name, ...request }, key)),
      key: this.write(`${name}.key`, keyPem(key)),
      ca: this.ca,
    };
  }

  /** Returns a node's files, with a certificate named after its id, as other tools issue them. */
  node(id: string): IssuedFiles {
    return this.files(id, { names: [id, 'localhost', '127.0.0.1', '::1'] });
  }

  expired(name: string, request: Partial<CertificateRequest> = {}): IssuedFiles {
    return this.files(name, { ...request, fromMs: Date.now() - 60 * DAY_MS });
  }

  write(name: string, text: string | Uint8Array): string {
    const path = join(this.directory, name);
    writeFileSync(path, text);
    return path;
  }

  remove(): void {
    rmSync(this.directory, { recursive: true, force: true });
  }
}

/** As the configuration file has it, with its defaults. */
export function tlsConfiguration(
  files: IssuedFiles,
  changes: Partial<TlsConfiguration> = {},
): TlsConfiguration {
  return { ...files, optional: false, requireClientCertificate: false, ...changes };
}
