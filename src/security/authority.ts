/**
 * The certificate authority of a cluster: a directory with its certificate, its key, and a file for each join token. The node
 * with this directory signs the certificates of joining nodes, and renews all others.
 *
 * Invariants:
 * - a token is valid for one node, until it expires. The same node may use it again for the same key, because a response may be
 *   lost;
 * - a token that names no node admits a new one, and never one that the cluster knows.
 */
import { createHash, createPrivateKey, createPublicKey, type KeyObject, X509Certificate } from 'node:crypto';
import { existsSync, readdirSync, writeFileSync } from 'node:fs';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { isError, QuoinError } from '../base/errors.js';
import { normalizeHost } from '../base/network/address.js';
import {
  makeOwnedDirectory,
  replaceWithDraft,
  replaceWithDraftInBackground,
  writeDurableFile,
} from '../env/real/permissions.js';
import { readWholeFile } from '../env/real/platform/busy-files.js';
import { type Issuer, issueCertificate, keyPem, newKey } from './issue.js';
import { formatJoinToken, newJoinToken } from './join-token.js';
import { checkNameForCertificates, listCertifiedNodes, nodeUri } from './node-names.js';

const AUTHORITY_DAYS = 3650;
/** Validity of a node's certificate. It is renewed long before it expires. */
const NODE_DAYS = 365;
/** The authority's name is this prefix followed by the cluster's name. */
const AUTHORITY_NAME = 'Quoin cluster ';
const LOOPBACK: readonly string[] = ['localhost', '127.0.0.1', '::1'];

interface StoredJoinToken {
  readonly expiresAtMs: number;
  /** The only node that may use the token. If absent, any new node may. */
  readonly node?: string | undefined;
  /** The node that has used the token, and for which key. */
  readonly usedBy?: { readonly node: string; readonly key: string } | undefined;
}

export interface NodeCertificateRequest {
  /** The requested node id. If undefined, the authority chooses one. */
  readonly node: string | undefined;
  /** Names and addresses by which clients reach the node. */
  readonly hosts: readonly string[];
  readonly publicKey: KeyObject;
  /** The certificate that the new one replaces. */
  readonly expired?: X509Certificate | undefined;
}

const sha256Hex = (bytes: Uint8Array): string => createHash('sha256').update(bytes).digest('hex');

/** Writes a file that only its owner can read. After a crash, also of the machine, the old file or the new one is there. */
export function writeSecret(path: string, text: string | Buffer): void {
  // The nodes of `quoin start --processes` share a certificate, and may renew it at the same time.
  const draft = `${path}.${process.pid}.new`;
  writeFileSync(draft, text, { mode: 0o600, flush: true });
  replaceWithDraft(path, draft);
}

/** Like `writeSecret`, for a node that serves. Only one call per path may be in flight. */
export async function writeSecretInBackground(path: string, text: string): Promise<void> {
  const draft = `${path}.${process.pid}.new`;
  await writeFile(draft, text, { mode: 0o600, flush: true });
  await replaceWithDraftInBackground(path, draft);
}

function joinTokenError(message: string): QuoinError {
  return new QuoinError('WRONG_ARGUMENTS', message, {
    remedy:
      'Make a new token with `quoin init token` where the authority of the cluster is. For a member, add `--node ID`.',
  });
}

export class Authority {
  readonly certificate: string;
  readonly #joinTokensDirectory: string;
  readonly #clusterName: string;
  readonly #issuer: Issuer;
  #lastAdmission: Promise<unknown> = Promise.resolve();

  /** Throws CONFIG_INVALID when the directory is not an authority's. */
  constructor(directory: string) {
    this.#joinTokensDirectory = join(directory, 'tokens');
    try {
      this.certificate = readWholeFile(join(directory, 'ca.crt')).toString();
      const key = createPrivateKey(readWholeFile(join(directory, 'ca.key')));
      const { subject } = new X509Certificate(this.certificate);
      const name = subject.replace(/^CN=/, '');
      this.#issuer = { name, key };
      this.#clusterName = name.slice(AUTHORITY_NAME.length);
    } catch (cause) {
      const reason = isError(cause) ? cause.message : String(cause);
      throw new QuoinError('CONFIG_INVALID', `${directory} is not the directory of an authority: ${reason}`, {
        cause,
        remedy: 'Name the directory `authority` that quoin init has made.',
      });
    }
  }

  static create(directory: string, clusterName: string): Authority {
    checkNameForCertificates(clusterName);
    const key = newKey();
    const name = `${AUTHORITY_NAME}${clusterName}`;
    const request = { name, publicKey: createPublicKey(key), validDays: AUTHORITY_DAYS };
    makeOwnedDirectory(join(directory, 'tokens'), 0o700);
    writeSecret(join(directory, 'ca.key'), keyPem(key));
    writeDurableFile(join(directory, 'ca.crt'), issueCertificate(request, { name, key }));
    return new Authority(directory);
  }

  /**
   * Returns a certificate for a node, in PEM. One that replaces an `expired` certificate begins when that did, so it stays valid
   * when a clock that was ahead is corrected.
   */
  issue(node: string, hosts: readonly string[], publicKey: KeyObject, expired?: X509Certificate): string {
    const names = [
      ...new Set([...hosts.map((host) => normalizeHost(host) ?? host), ...LOOPBACK]),
      nodeUri(this.#clusterName, node),
    ];
    const backdatedToMs = expired && Date.parse(expired.validFrom);
    return issueCertificate(
      { name: node, publicKey, validDays: NODE_DAYS, names, backdatedToMs },
      this.#issuer,
    );
  }

  /** Returns whether this authority has issued the certificate to the node, however long ago. */
  hasIssued(certificate: X509Certificate, node: string): boolean {
    return (
      certificate.verify(createPublicKey(this.#issuer.key)) &&
      listCertifiedNodes(certificate, this.#clusterName).has(node)
    );
  }

  /** Creates a join token. If `node` is given, only that node may use the token, and it may be one that the cluster already knows. */
  createJoinToken(validMs: number, node?: string): string {
    const joinToken = newJoinToken(this.certificate);
    this.#store(sha256Hex(joinToken.secret), { expiresAtMs: Date.now() + validMs, node });
    return formatJoinToken(joinToken);
  }

  /** Returns the only node that may use the token with this secret, if it names one. */
  findTokenNode(secret: Buffer): string | undefined {
    return this.#read(sha256Hex(secret))?.node;
  }

  /** Admits a new node, or throws an error with the reason for rejecting it. `known` lists the ids of the cluster's nodes. */
  admit(
    secret: Buffer,
    request: NodeCertificateRequest,
    known: readonly string[],
  ): Promise<{ node: string; certificate: string }> {
    // Each admission must see the tokens and ids that the earlier ones have used.
    const admitted = this.#lastAdmission.then(() => this.#admit(secret, request, known));
    this.#lastAdmission = admitted.catch(() => {});
    return admitted;
  }

  async #admit(
    secret: Buffer,
    request: NodeCertificateRequest,
    known: readonly string[],
  ): Promise<{ node: string; certificate: string }> {
    const id = sha256Hex(secret);
    const joinToken = this.#read(id);
    if (joinToken === undefined) throw joinTokenError('this cluster does not know the token');
    if (joinToken.expiresAtMs <= Date.now())
      throw joinTokenError(`the token has expired, at ${new Date(joinToken.expiresAtMs).toISOString()}`);
    const key = sha256Hex(request.publicKey.export({ type: 'spki', format: 'der' }));
    if (joinToken.usedBy !== undefined && joinToken.usedBy.key !== key)
      throw joinTokenError(`the token has been used, by node '${joinToken.usedBy.node}'`);
    const node = joinToken.usedBy?.node ?? joinToken.node ?? request.node ?? this.#freeId(known);
    if (request.node !== undefined && request.node !== node)
      throw joinTokenError(`the token is for node '${node}', not for '${request.node}'`);
    if (joinToken.node === undefined && joinToken.usedBy === undefined && known.includes(node))
      throw joinTokenError(`there is a node '${node}' already, and the token is for a new one`);
    const certificate = this.issue(node, request.hosts, request.publicKey, request.expired);
    await writeSecretInBackground(
      join(this.#joinTokensDirectory, `${id}.json`),
      JSON.stringify({ ...joinToken, usedBy: { node, key } }),
    );
    return { node, certificate };
  }

  /** Returns the next id of the form n1, n2, ... after all that belong to a node or are reserved by a join token. */
  #freeId(known: readonly string[]): string {
    const promised = this.#all().flatMap(({ node = '', usedBy }) => [node, usedBy?.node ?? '']);
    const numbers = [...known, ...promised].map((id) => Number(/^n(\d{1,6})$/.exec(id)?.[1] ?? 0));
    return `n${Math.max(0, ...numbers) + 1}`;
  }

  #all(): readonly StoredJoinToken[] {
    return readdirSync(this.#joinTokensDirectory)
      .filter((name) => name.endsWith('.json'))
      .flatMap((name) => this.#read(name.slice(0, -'.json'.length)) ?? []);
  }

  #read(id: string): StoredJoinToken | undefined {
    const path = join(this.#joinTokensDirectory, `${id}.json`);
    return existsSync(path) ? (JSON.parse(readWholeFile(path).toString()) as StoredJoinToken) : undefined;
  }

  #store(id: string, joinToken: StoredJoinToken): void {
    writeSecret(join(this.#joinTokensDirectory, `${id}.json`), JSON.stringify(joinToken));
  }
}
