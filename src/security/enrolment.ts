/**
 * How a node gets its certificate from the cluster: over an encrypted connection to the port between nodes, marked for this
 * purpose (ALPN), with one line of JSON in each direction.
 *
 * - A new machine presents a join token. Before it sends anything it checks whether the other side has the authority that the token
 *   names.
 * - A node that renews its certificate presents its current one, and gets one for the same names.
 * - A node whose certificate has expired presents a join token for its id. The old certificate only says which hosts it had.
 *
 * A node without the authority's key responds with the addresses of the others, and one of them signs.
 */
import { createPublicKey, type KeyObject, X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';
import {
  type ConnectionOptions,
  connect,
  type DetailedPeerCertificate,
  type SecureContextOptions,
  type TLSSocket,
} from 'node:tls';
import { toCertifiedName } from '../base/ephemeral-ids.js';
import { asError, ERRORS, type ErrorCode, QuoinError } from '../base/errors.js';
import { isLoopbackHost, normalizeHost, parseAddress, splitAddress } from '../base/network/address.js';
import type { Authority } from './authority.js';
import { computeCertificateFingerprint, type JoinToken } from './join-token.js';
import { listCertifiedHosts, listCertifiedNodes } from './node-names.js';
import { getVerifiedCertificate } from './tls-port.js';

/** The protocol's name in the handshake (ALPN). */
export const ENROLMENT = 'quoin-enrolment/1';
const TIMEOUT_MS = 10_000;
const MAX_LINE_BYTES = 64 * 1024;

interface Request {
  /** In PEM. */
  readonly publicKey: string;
  readonly node?: string | undefined;
  readonly hosts?: readonly string[];
  /** The token's secret, in base64url. */
  readonly secret?: string;
  /** The node's expired certificate, in PEM. A node of 0.8 or earlier ignores it. */
  readonly expired?: string | undefined;
}

export interface Enrolled {
  readonly node: string;
  readonly certificate: string;
  readonly clusterName: string;
  /** Addresses at which nodes of the cluster listen for each other. */
  readonly nodes: readonly string[];
  /** The addresses of the member that the machine replaces. Absent for a new node, and from a node of 0.5 or earlier. */
  readonly predecessor?: Omit<ClusterNode, 'id'> | undefined;
}

interface Rejection {
  readonly error: { readonly code: ErrorCode; readonly message: string; readonly remedy: string };
}

/** The response of a node that cannot sign certificates: the addresses of nodes to try instead. */
interface Referral {
  readonly elsewhere: readonly string[];
}

type EnrolmentResponse = Enrolled | Rejection | Referral;

export interface ClusterNode {
  readonly id: string;
  readonly resp: string;
  readonly http: string;
  readonly grpc: string;
}

export interface EnrolmentHost {
  readonly authority: Authority | undefined;
  readonly clusterName: string;
  /** Returns the cluster's nodes, or undefined if this node does not know them yet. */
  readonly nodes: () => readonly ClusterNode[] | undefined;
}

/** The first line from the socket; rejects when it is too long or too late. Any further data is dropped. */
function readLine(socket: Socket): Promise<string> {
  return new Promise((resolve, reject) => {
    let text = '';
    // This is a deadline for the whole line: with only an idle timeout, a line sent byte by byte could take days.
    const deadline = setTimeout(() => socket.destroy(new Error('no answer')), TIMEOUT_MS).unref();
    const take = (chunk: Buffer): void => {
      text += String(chunk);
      const end = text.indexOf('\n');
      if (end >= 0) {
        clearTimeout(deadline);
        socket.off('data', take);
        resolve(text.slice(0, end));
      } else if (text.length > MAX_LINE_BYTES) socket.destroy(new Error('the line is too long'));
    };
    socket.on('error', reject);
    socket.on('close', () => {
      clearTimeout(deadline);
      reject(new Error('the other side has hung up'));
    });
    socket.on('data', take);
  });
}

function parsePublicKey({ publicKey }: Request): KeyObject {
  const key = createPublicKey(String(publicKey));
  if (key.asymmetricKeyDetails?.namedCurve !== 'prime256v1')
    throw new QuoinError('WRONG_ARGUMENTS', 'the key must be on the curve P-256');
  return key;
}

/** Validates a host name or address. Any other text could be a URI that names another node in the certificate. */
function parseHost(text: string): string {
  const host = normalizeHost(text);
  if (host !== undefined) return host;
  throw new QuoinError('WRONG_ARGUMENTS', `'${text}' is not a valid host name or address`);
}

/**
 * Rejects hosts that belong to other nodes, unless the connection also comes from that host, because clients identify a node by
 * its host.
 */
function checkHosts(
  hosts: readonly string[],
  known: readonly ClusterNode[],
  node: string | undefined,
  from: string,
): void {
  const own = from.replace(/^::ffff:/, '');
  for (const host of hosts) {
    const owner = known.find(({ id, grpc }) => id !== node && splitAddress(grpc).host === host);
    if (owner !== undefined && host !== own && !isLoopbackHost(host))
      throw new QuoinError('WRONG_ARGUMENTS', `${host} is the host of node '${owner.id}'`, {
        remedy: 'Set advertise to the host by which others reach this node.',
      });
  }
}

/** Returns the hosts of an expired certificate, except those that have passed to other nodes. */
function listRetainedHosts(expired: X509Certificate, node: string, known: readonly ClusterNode[]): string[] {
  return listCertifiedHosts(expired).filter((host) => {
    const owners = known.filter(({ grpc }) => splitAddress(grpc).host === host);
    return owners.length === 0 || owners.some(({ id }) => id === node);
  });
}

/**
 * Replaces an expired certificate, or returns undefined if the request has none that this authority has issued to the node.
 * It needs no cluster map, because the cluster may be unable to form without that node.
 */
async function replaceExpired(
  request: Request,
  { authority, clusterName, nodes }: EnrolmentHost,
): Promise<Enrolled | undefined> {
  const { node } = request;
  if (authority === undefined || node === undefined || request.expired === undefined) return undefined;
  const expired = new X509Certificate(String(request.expired));
  if (!authority.hasIssued(expired, node)) return undefined;
  const known = nodes() ?? [];
  const hosts = listRetainedHosts(expired, node, known);
  const secret = Buffer.from(String(request.secret), 'base64url');
  // The node counts as known, so a token for a new machine cannot take its id.
  const admitted = await authority.admit(
    secret,
    { node, hosts, publicKey: parsePublicKey(request), expired },
    [node],
  );
  return { ...admitted, clusterName, nodes: known.map(({ grpc }) => grpc) };
}

async function handleRequest(
  request: Request,
  socket: TLSSocket,
  host: EnrolmentHost,
): Promise<EnrolmentResponse> {
  const replaced = await replaceExpired(request, host);
  if (replaced !== undefined) return replaced;
  const { authority, clusterName } = host;
  const known = host.nodes();
  if (known === undefined) throw new QuoinError('STARTING', 'the node does not know its cluster yet');
  const nodes = known.map(({ grpc }) => grpc);
  if (authority === undefined) return { elsewhere: nodes };
  const publicKey = parsePublicKey(request);
  const presented = getVerifiedCertificate(socket);
  const [renewing] = presented === undefined ? [] : listCertifiedNodes(presented, clusterName);
  if (presented !== undefined && renewing !== undefined) {
    if (!known.some(({ id }) => toCertifiedName(id) === renewing))
      throw new QuoinError('NODE_REMOVED', `node '${renewing}' is no longer a member of the cluster`);
    const certificate = authority.issue(renewing, listCertifiedHosts(presented), publicKey);
    return { node: renewing, certificate, clusterName, nodes };
  }
  const secret = Buffer.from(String(request.secret), 'base64url');
  const hosts = (request.hosts ?? []).map((text) => parseHost(String(text)));
  checkHosts(hosts, known, request.node ?? authority.findTokenNode(secret), socket.remoteAddress ?? '');
  const ids = known.map(({ id }) => id);
  const admitted = await authority.admit(secret, { node: request.node, hosts, publicKey }, ids);
  const member = known.find(({ id }) => id === admitted.node);
  const predecessor = member && { resp: member.resp, http: member.http, grpc: member.grpc };
  return { ...admitted, clusterName, nodes, predecessor };
}

/** Serves one connection. */
export async function serveEnrolment(socket: TLSSocket, host: EnrolmentHost): Promise<void> {
  socket.on('error', () => undefined);
  try {
    const line = await readLine(socket);
    let response: EnrolmentResponse;
    try {
      response = await handleRequest(JSON.parse(line) as Request, socket, host);
    } catch (error) {
      const { code, message, remedy } =
        error instanceof QuoinError ? error : new QuoinError('WRONG_ARGUMENTS', asError(error).message);
      response = { error: { code, message, remedy } };
    }
    socket.end(`${JSON.stringify(response)}\n`);
    // The client may continue to send.
    setTimeout(() => socket.destroy(), TIMEOUT_MS).unref();
  } catch {
    socket.destroy();
  }
}

/** Opens an encrypted connection; rejects with UNREACHABLE. */
function open(address: string, options: ConnectionOptions): Promise<TLSSocket> {
  const { host = '', port = 0 } = parseAddress(address) ?? {};
  return new Promise((resolve, reject) => {
    const fail = (error: Error): void => {
      reject(
        new QuoinError('UNREACHABLE', `${address}: ${error.message}`, {
          cause: error,
          remedy: 'Name a running node of the cluster, where it listens for its peers, and which speaks TLS.',
        }),
      );
    };
    const socket = connect({ host, port, ALPNProtocols: [ENROLMENT], ...options }, () => {
      socket.setTimeout(0);
      socket.off('error', fail);
      resolve(socket);
    });
    socket.setTimeout(TIMEOUT_MS, () => socket.destroy(new Error('no answer')));
    socket.once('error', fail);
  });
}

/** The certificate of the authority that a token names, as presented by a node. */
async function fetchAuthorityCertificate(address: string, { fingerprint }: JoinToken): Promise<string> {
  // Nothing is sent on this connection: the other side is not trusted yet.
  const socket = await open(address, { rejectUnauthorized: false });
  let shown: DetailedPeerCertificate | undefined = socket.getPeerCertificate(true);
  socket.destroy();
  for (
    const seen = new Set<object>();
    shown !== undefined && !seen.has(shown);
    shown = shown.issuerCertificate
  ) {
    seen.add(shown);
    if (shown.raw !== undefined && computeCertificateFingerprint(shown.raw).equals(fingerprint))
      return new X509Certificate(shown.raw).toString();
  }
  throw new QuoinError(
    'WRONG_CLUSTER',
    `the node at ${address} does not belong to the cluster of this token`,
    {
      remedy: 'Name a node of that cluster, or use a token of this one.',
    },
  );
}

async function sendRequest(
  address: string,
  options: ConnectionOptions,
  request: Request,
): Promise<EnrolmentResponse> {
  // The authority's signature is sufficient; neither the node's name nor its host matters.
  const socket = await open(address, { ...options, checkServerIdentity: () => undefined });
  try {
    socket.write(`${JSON.stringify(request)}\n`);
    return JSON.parse(await readLine(socket)) as EnrolmentResponse;
  } catch (cause) {
    throw new QuoinError('UNREACHABLE', `${address}: ${asError(cause).message}`, { cause });
  } finally {
    socket.destroy();
  }
}

/** Asks one node after the other until one of them signs. */
async function enrol(
  contacts: readonly string[],
  options: ConnectionOptions,
  request: Request,
): Promise<Enrolled> {
  const addresses = [...contacts];
  let failure: QuoinError | undefined;
  // The list grows by the nodes that earlier responses name.
  for (const address of addresses) {
    const response = await sendRequest(address, options, request).catch((error: unknown) => {
      if (!(error instanceof QuoinError)) throw error;
      failure ??= error;
      return { elsewhere: [] };
    });
    if ('certificate' in response) return response;
    if ('error' in response) {
      const { code, message, remedy } = response.error;
      throw new QuoinError(code in ERRORS ? code : 'WRONG_ARGUMENTS', message, { remedy });
    }
    addresses.push(...response.elsewhere.filter((other) => !addresses.includes(other)));
  }
  throw new QuoinError('UNREACHABLE', 'no node that answers signs certificates', {
    cause: failure,
    remedy: 'Start the node that has the authority of the cluster (security.tls.authority).',
  });
}

export interface JoinTokenEnrolment {
  readonly contacts: readonly string[];
  readonly joinToken: JoinToken;
  readonly publicKey: string;
  /** The requested node id. If undefined, the cluster chooses one. */
  readonly node: string | undefined;
  /** The host to name in the certificate. Undefined: the address from which this machine reaches the cluster. */
  readonly host: string | undefined;
  /** The node's expired certificate, in PEM. The new one then names the same hosts. */
  readonly expired?: string | undefined;
}

/** Gets the certificate of a new node, and the authority's certificate. */
export async function enrolWithJoinToken({
  contacts,
  joinToken,
  publicKey,
  node,
  host,
  expired,
}: JoinTokenEnrolment): Promise<Enrolled & { readonly ca: string; readonly host: string }> {
  const [first = ''] = contacts;
  const ca = await fetchAuthorityCertificate(first, joinToken);
  const own = host ?? (await localAddress(first, ca));
  const secret = joinToken.secret.toString('base64url');
  const request = { publicKey, node, hosts: [own], secret, expired };
  return { ...(await enrol(contacts, { ca }, request)), ca, host: own };
}

/** The local address of a connection from this machine to a node. */
async function localAddress(address: string, ca: string): Promise<string> {
  const socket = await open(address, { ca, checkServerIdentity: () => undefined });
  const { localAddress: own = '127.0.0.1' } = socket;
  socket.destroy();
  return own.replace(/^::ffff:/, '');
}

/** Gets a new certificate for a node that authenticates with its current one (`identity`). */
export function renewCertificate(
  contacts: readonly string[],
  identity: SecureContextOptions,
  publicKey: string,
): Promise<Enrolled> {
  return enrol(contacts, identity, { publicKey });
}
