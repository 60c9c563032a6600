/**
 * Reads PEM files in all common variants: with any line ends, a byte order mark, several
 * certificates in any order, the key in the same file, and text around it all.
 *
 * Every error names the configuration's key, the file and the cause.
 */
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto';
import { decodeLoosely } from '../base/encoding/text.js';
import { isError, QuoinError } from '../base/errors.js';
import { readWholeFile } from '../env/real/platform/busy-files.js';

/** A file that the configuration names. */
export interface NamedFile {
  /** Such as `security.tls.cert`. */
  readonly setting: string;
  readonly path: string;
}

interface Block {
  readonly label: string;
  readonly text: string;
}

const BLOCK = /-----BEGIN ([A-Z0-9 ]+)-----[\s\S]*?-----END \1-----/g;
const CERTIFICATE = /^(X509 |TRUSTED )?CERTIFICATE$/;

export function invalidFileError({ setting, path }: NamedFile, problem: string, remedy?: string): QuoinError {
  return new QuoinError('CONFIG_INVALID', `${setting}: ${path} ${problem}`, { remedy });
}

function getErrorMessage(error: unknown): string {
  return isError(error) ? error.message : String(error);
}

function readPemBlocks(file: NamedFile): readonly Block[] {
  let bytes: Buffer;
  try {
    bytes = readWholeFile(file.path);
  } catch (error) {
    throw new QuoinError(
      'CONFIG_INVALID',
      `${file.setting}: cannot read ${file.path}: ${getErrorMessage(error)}`,
      {
        cause: error,
        remedy: 'Check the path, and that the user that runs Quoin may read the file.',
      },
    );
  }
  const text = decodeLoosely(bytes);
  const blocks = [...text.matchAll(BLOCK)].map(([block, label = '']) => ({ label, text: block }));
  if (blocks.length > 0) return blocks;
  if (text.trim() === '') throw invalidFileError(file, 'is empty');
  throw invalidFileError(
    file,
    'is not a PEM file',
    'Convert it with openssl, which reads the forms DER and PKCS#12 too: it must be UTF-8, and have a line -----BEGIN ...-----.',
  );
}

/** All certificates of a file, in its order; at least one. */
export function readCertificates(file: NamedFile): readonly X509Certificate[] {
  const blocks = readPemBlocks(file);
  const certificates = blocks.filter(({ label }) => CERTIFICATE.test(label));
  if (certificates.length === 0) {
    const [first] = blocks;
    const held = first?.label === 'CERTIFICATE REQUEST' ? 'a request for a certificate' : first?.label;
    throw invalidFileError(file, `has no certificate, only ${held?.toLowerCase() ?? 'nothing'}`);
  }
  return certificates.map(({ text }, index) => {
    try {
      return new X509Certificate(text);
    } catch (error) {
      throw invalidFileError(
        file,
        `cannot be read: certificate ${index + 1} is damaged: ${getErrorMessage(error)}`,
      );
    }
  });
}

export interface PrivateKey {
  readonly key: KeyObject;
  readonly pem: string;
}

/** The one private key of a file. */
export function readPrivateKey(file: NamedFile): PrivateKey {
  const keys = readPemBlocks(file).filter(({ label }) => label.endsWith('PRIVATE KEY'));
  const [only] = keys;
  if (only === undefined) throw invalidFileError(file, 'has no private key');
  if (keys.length > 1)
    throw invalidFileError(file, `holds ${keys.length} private keys; keep the one that is meant`);
  if (only.label === 'ENCRYPTED PRIVATE KEY' || only.text.includes('ENCRYPTED'))
    throw invalidFileError(
      file,
      'is encrypted, and a node cannot ask for the password',
      'Write the key without a password (openssl pkey -in KEY -out FILE), in a file that only the user that runs Quoin can read.',
    );
  try {
    return { key: createPrivateKey(only.text), pem: only.text };
  } catch (error) {
    throw invalidFileError(file, `has a private key that cannot be read: ${getErrorMessage(error)}`);
  }
}
