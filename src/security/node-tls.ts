/**
 * TLS of a node: on its ports for clients, and between nodes, which recognize each other by their certificates.
 *
 * Invariants:
 * - a certificate identifies the nodes that it names (`node-names.ts`), the ephemeral nodes and further processes of these
 *   names, and no others;
 * - only a connection with a certificate of the cluster's authority counts as a node's. Without `security.tls.ca` there are none;
 * - certificates are read again while the node runs. Unusable ones are reported, and the previous ones stay in use.
 */

import { createPublicKey, X509Certificate } from 'node:crypto';
import { accessSync, constants } from 'node:fs';
import type { Socket } from 'node:net';
import { dirname } from 'node:path';
import { type ConnectionOptions, type SecureContextOptions, TLSSocket } from 'node:tls';
import { toCertifiedName } from '../base/ephemeral-ids.js';
import { asError } from '../base/errors.js';
import type { Logger } from '../base/logger.js';
import type {
  AcceptConnection,
  ConnectionSecurity,
  PeerSecurity,
  PortOptions,
} from '../base/network/connection-security.js';
import { Authority, writeSecretInBackground } from './authority.js';
import { type Credentials, readCredentials, type TlsFiles } from './credentials.js';
import { type ClusterNode, ENROLMENT, renewCertificate, serveEnrolment } from './enrolment.js';
import { reissueExpiredCertificate } from './expired-certificate.js';
import { keyPem, newKey, publicKeyPem } from './issue.js';
import { CertificateMaintenance } from './maintenance.js';
import {
  checkNodeCertificate,
  isIssuedByQuoin,
  listCertifiedHosts,
  listCertifiedNodes,
} from './node-names.js';
import { invalidFileError } from './pem.js';
import { ThrottledLogger } from './throttled-logger.js';
import { certificateProblem, getVerifiedCertificate, TlsPort, type TlsPortOptions } from './tls-port.js';

export interface TlsConfiguration extends TlsFiles {
  /** Connections without TLS are accepted too, on the same ports. */
  readonly optional: boolean;
  /** Clients need a certificate of the authority. */
  readonly requireClientCertificate: boolean;
  /** Directory of the cluster's authority; with it this node signs certificates. */
  readonly authority?: string;
}

export interface NodeTlsOptions {
  readonly configuration: TlsConfiguration;
  readonly clusterName: string;
  /** The node that the certificate has to name, in a cluster of several nodes. */
  readonly node: string | undefined;
  readonly logger: Logger;
  /** Prefix of the settings that name the files. Default: `security.tls.` */
  readonly settingPrefix?: string;
  /** Interval between checks of the files; for tests. */
  readonly pollMs?: number;
}

/**
 * How long a node that may not speak TLS is dialled without it: long enough for a few attempts, but short, because it may restart
 * with TLS.
 */
const PLAIN_MS = 2000;
const RENEWED_AT_SHARE = 2 / 3;
/** Expiry warnings begin this long before the expiry, or in the last `NOTICE_SHARE` of the lifetime if that is shorter. */
const MAX_NOTICE_MS = 30 * 24 * 3_600_000;
const NOTICE_SHARE = 1 / 6;
/** The protocol of gRPC clients and of nodes in the handshake (ALPN). */
const HTTP2 = 'h2';
/** An error code in the style of OpenSSL's codes for rejected certificates. */
const FOREIGN = 'CERT_OF_NO_NODE';
const NO_NODES: ReadonlySet<string> = new Set();

/** True for an error of the connection below TLS: ECONNREFUSED, EPIPE, ... */
function isSystemError(error: NodeJS.ErrnoException): boolean {
  return error.syscall !== undefined && error.code !== 'EPROTO';
}

export class NodeTls implements ConnectionSecurity, PeerSecurity {
  readonly #options: NodeTlsOptions;
  readonly #throttledLogger: ThrottledLogger;
  readonly #ports = new Set<TlsPort>();
  readonly #authority: Authority | undefined;
  readonly #maintenance: CertificateMaintenance;
  #credentials: Credentials;
  /** The nodes of the cluster, for joining machines; undefined while they are not known. */
  nodes: () => readonly ClusterNode[] | undefined = () => undefined;
  /** Node ids in the certificate at the other end of a connection. */
  readonly #named = new WeakMap<Socket, ReadonlySet<string>>();
  /**
   * Addresses of nodes that closed the connection during the handshake. They may not speak TLS yet, and are dialled without it
   * until this time.
   */
  readonly #plainUntilMs = new Map<string, number>();

  /** Throws CONFIG_INVALID when the files cannot be used. */
  constructor(options: NodeTlsOptions) {
    this.#options = options;
    this.#throttledLogger = new ThrottledLogger(options.logger);
    reissueExpiredCertificate(options.configuration, options.clusterName, options.logger);
    this.#credentials = this.#read();
    const { authority } = options.configuration;
    this.#authority = authority === undefined ? undefined : new Authority(authority);
    const { cert, key, ca } = options.configuration;
    this.#maintenance = new CertificateMaintenance({
      files: [cert, key, ...(ca === undefined ? [] : [ca])],
      reload: () => this.reload(),
      renew: () => this.#renew(),
      warnings: () => [...this.#expiryWarnings(), ...this.#renewalWarnings()],
      logger: options.logger,
      ...(options.pollMs === undefined ? {} : { pollMs: options.pollMs }),
    });
  }

  /** When the certificate expires. Others reject it from then on. */
  get expiresAtMs(): number {
    return this.#credentials.expiresAtMs;
  }

  get hasAuthority(): boolean | undefined {
    if (this.#authority !== undefined) return true;
    return this.#findRenewedName() === undefined ? undefined : false;
  }

  /** Warnings for the operator of the node. */
  warnings(): readonly string[] {
    const { optional } = this.#options.configuration;
    return [
      ...(optional
        ? ['connections without TLS are accepted: remove security.tls.optional when all clients use TLS']
        : []),
      ...this.#expiryWarnings(),
      ...this.#renewalWarnings(),
    ];
  }

  /** Warns if renewal would fail for lack of write access. Renewal may be months away, so the operator is told in advance. */
  #renewalWarnings(): readonly string[] {
    if (this.#findRenewedName() === undefined) return [];
    const directory = dirname(this.#options.configuration.cert);
    try {
      accessSync(directory, constants.W_OK);
      return [];
    } catch {
      return [`the certificate cannot be renewed, because this node may not write to ${directory}`];
    }
  }

  /**
   * Returns the node that the certificate names, if Quoin renews the certificate. Returns undefined for one from elsewhere, which
   * its issuer renews.
   */
  #findRenewedName(): string | undefined {
    const { configuration, clusterName } = this.#options;
    const { certificate } = this.#credentials;
    const isOwn = isIssuedByQuoin(certificate) && configuration.key === configuration.cert;
    return isOwn ? [...listCertifiedNodes(certificate, clusterName)][0] : undefined;
  }

  #expiryWarnings(): readonly string[] {
    const { certificate, expiresAtMs } = this.#credentials;
    const lifetimeMs = expiresAtMs - Date.parse(certificate.validFrom);
    const leftMs = expiresAtMs - Date.now();
    if (leftMs > Math.min(MAX_NOTICE_MS, lifetimeMs * NOTICE_SHARE)) return [];
    const when = new Date(expiresAtMs).toISOString().slice(0, 16).replace('T', ' ');
    const { cert } = this.#options.configuration;
    return [`the certificate in ${cert} expires at ${when} UTC: renew it, or TLS connections will fail`];
  }

  /** Renews a certificate made by Quoin after two thirds of its lifetime, through the node that has the authority. */
  async #renew(): Promise<void> {
    const { configuration, node, logger } = this.#options;
    const { certificate } = this.#credentials;
    const [fromMs, toMs] = [certificate.validFrom, certificate.validTo].map((date) => Date.parse(date));
    const isDue = Date.now() > fromMs! + (toMs! - fromMs!) * RENEWED_AT_SHARE;
    const own = this.#findRenewedName();
    if (!isDue || own === undefined) return;
    const key = newKey();
    const publicKey = createPublicKey(key);
    const renewed =
      this.#authority?.issue(own, listCertifiedHosts(certificate), publicKey) ??
      (await renewCertificate(this.#contacts(node), this.#context(), publicKeyPem(publicKey))).certificate;
    await writeSecretInBackground(configuration.cert, keyPem(key) + renewed);
    logger.info({ name: own }, 'the certificate has been renewed');
    this.reload();
  }

  /** Addresses at which the other nodes listen. */
  #contacts(self: string | undefined): readonly string[] {
    return (this.nodes() ?? []).filter(({ id }) => id !== self).map(({ grpc }) => grpc);
  }

  get credentials(): Credentials {
    return this.#credentials;
  }

  /** Reads the files again. Returns false if they cannot be used; the previous certificate then stays in use. */
  reload(): boolean {
    const { logger } = this.#options;
    try {
      this.#credentials = this.#read();
    } catch (error) {
      logger.error(
        { reason: asError(error).message },
        'the new certificate cannot be used, and the previous one stays: correct the files of security.tls',
      );
      return false;
    }
    for (const port of this.#ports) port.renew(this.#context());
    const { expiresAtMs } = this.#credentials;
    logger.info({ expires: new Date(expiresAtMs).toISOString() }, 'the certificate has been read again');
    return true;
  }

  /** Called when the node stops: no new connections are accepted. */
  close(): void {
    this.#maintenance.stop();
    for (const port of this.#ports) port.close();
  }

  protect(options: PortOptions): AcceptConnection {
    return this.#open(options, this.#options.configuration.requireClientCertificate ? 'required' : 'ignored');
  }

  /**
   * Secures the port between nodes. Nodes present their certificates here. Clients need none unless it is required, and neither
   * does a machine that asks for its first one.
   */
  protectPeers(serve: AcceptConnection): AcceptConnection {
    const refuse = (socket: Socket): void => void socket.destroy();
    const { configuration, clusterName } = this.#options;
    const enrolment = { authority: this.#authority, clusterName, nodes: () => this.nodes() };
    const admit = (socket: Socket): void => {
      if (!(socket instanceof TLSSocket)) serve(socket);
      else if (socket.alpnProtocol === ENROLMENT) void serveEnrolment(socket, enrolment);
      else if (!configuration.requireClientCertificate || getVerifiedCertificate(socket) !== undefined)
        serve(socket);
      else {
        this.#refused(socket, `this port needs a valid certificate, and ${certificateProblem(socket)}`);
        socket.destroy();
      }
    };
    return this.#open({ serve: admit, refuse, protocols: [HTTP2, ENROLMENT] }, 'wanted');
  }

  dialOptions(address: string): ConnectionOptions | undefined {
    if (performance.now() < (this.#plainUntilMs.get(address) ?? 0)) return undefined;
    return {
      ...this.#context(),
      ALPNProtocols: [HTTP2],
      // Nodes are identified by their names, whatever their host.
      checkServerIdentity: (_host, { raw }) =>
        listCertifiedNodes(new X509Certificate(raw), this.#options.clusterName).size > 0
          ? undefined
          : Object.assign(new Error('its certificate names no node of this cluster'), { code: FOREIGN }),
    };
  }

  dialFailed(address: string, error: NodeJS.ErrnoException): void {
    if (this.#options.configuration.optional && error.code === 'ECONNRESET')
      this.#plainUntilMs.set(address, performance.now() + PLAIN_MS);
    // The dialling side already reports that the address does not answer or that the connection has closed.
    else if (!isSystemError(error))
      this.#throttledLogger.warn(
        { address, reason: error.message },
        'the TLS connection to a peer has failed: check security.tls on both nodes',
      );
  }

  isNode(socket: Socket): boolean {
    if (!(socket instanceof TLSSocket) || this.#getCertifiedNodes(socket).size > 0) return true;
    const reason = getVerifiedCertificate(socket)
      ? 'its certificate names no node of this cluster'
      : `a node needs a valid certificate of this cluster, and ${certificateProblem(socket)}`;
    this.#refused(socket, reason);
    return false;
  }

  speaksFor(socket: Socket, node: string): boolean {
    return !(socket instanceof TLSSocket) || this.#getCertifiedNodes(socket).has(toCertifiedName(node));
  }

  #read(): Credentials {
    const { configuration, node, clusterName, settingPrefix } = this.#options;
    const credentials = readCredentials(configuration, Date.now(), settingPrefix);
    const { certificate } = credentials;
    const problem =
      node === undefined ? undefined : checkNodeCertificate(toCertifiedName(node), clusterName, certificate);
    if (problem === undefined) return credentials;
    throw invalidFileError(
      { setting: 'security.tls.cert', path: configuration.cert },
      problem,
      "Have it issued for clients and servers, with the node's id (node.id) among its DNS names.",
    );
  }

  #getCertifiedNodes(socket: TLSSocket): ReadonlySet<string> {
    let names = this.#named.get(socket);
    if (names === undefined) {
      const certificate = getVerifiedCertificate(socket);
      names =
        certificate === undefined ? NO_NODES : listCertifiedNodes(certificate, this.#options.clusterName);
      this.#named.set(socket, names);
    }
    return names;
  }

  #context(): SecureContextOptions {
    const { chain: cert, key, authorities = [] } = this.#credentials;
    return { cert, key, ca: [...authorities], minVersion: 'TLSv1.2' };
  }

  #open(options: PortOptions, clientCertificates: TlsPortOptions['clientCertificates']): AcceptConnection {
    const port = new TlsPort({
      ...options,
      clientCertificates,
      context: this.#context(),
      isOptional: this.#options.configuration.optional,
      refused: (socket, reason) => this.#refused(socket, reason),
    });
    this.#ports.add(port);
    return (accepted) => port.accept(accepted);
  }

  #refused({ remoteAddress: from }: Socket, reason: string): void {
    this.#throttledLogger.warn(
      { from, reason },
      'a connection was refused: check the TLS settings of that client or peer',
    );
  }
}
