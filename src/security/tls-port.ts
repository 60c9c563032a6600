/**
 * One port that speaks TLS, and also plain text while a cluster changes over to TLS (`security.tls.optional`).
 *
 * The client speaks first in every protocol here, and a TLS client begins with a byte that no other protocol begins with. So both
 * can share a port, and a client that uses the wrong one gets an explanation.
 *
 * Invariants:
 * - a connection that sends nothing, or does not finish its handshake, ends after ten seconds. If TLS is optional, a silent
 *   connection is served instead, because connection pools connect long before they send;
 * - new certificates apply to new connections, and existing ones continue.
 */
import type { X509Certificate } from 'node:crypto';
import type { Socket } from 'node:net';
import { createServer, type SecureContextOptions, type Server, type TLSSocket } from 'node:tls';
import type { PortOptions } from '../base/network/connection-security.js';

/** The first byte of a TLS record with a handshake (RFC 8446, 5.1). */
const HANDSHAKE = 0x16;
const TIMEOUT_MS = 10_000;

/** Returns a key that is the same for an accepted connection and for the TLS connection on top of it. */
const toConnectionKey = ({ remoteAddress, remotePort }: Socket): string => `${remoteAddress} ${remotePort}`;

export interface TlsPortOptions extends PortOptions {
  readonly context: SecureContextOptions;
  /** Whether clients are asked for a certificate, and whether they need a valid one from the authority. */
  readonly clientCertificates: 'ignored' | 'wanted' | 'required';
  /** Connections without TLS are served too. */
  readonly isOptional: boolean;
  /** Called when a client was rejected. */
  readonly refused: (socket: Socket, reason: string) => void;
}

/**
 * The certificate at the other end, if the authority has issued it. `authorized` alone does not prove that there is one: Node.js
 * sets it for each resumed session of TLS 1.3, also when the client has never shown a certificate.
 */
export function getVerifiedCertificate(socket: TLSSocket): X509Certificate | undefined {
  return socket.authorized ? socket.getPeerX509Certificate() : undefined;
}

/** Describes the problem with a client's certificate. */
export function certificateProblem(socket: TLSSocket): string {
  if (socket.getPeerX509Certificate() === undefined) return 'there is none';
  // OpenSSL's names: CERT_HAS_EXPIRED, UNABLE_TO_VERIFY_LEAF_SIGNATURE, ...
  return String(socket.authorizationError).toLowerCase().replaceAll('_', ' ');
}

export class TlsPort {
  readonly #options: TlsPortOptions;
  /** This server does not listen: accepted connections are passed to it. */
  readonly #server: Server;
  /** Connections that are not passed on to their protocol yet; by name. */
  readonly #arriving = new Map<string, Socket>();
  /** The names of clients that may half-close their connection and still get their responses. */
  readonly #halfOpen = new Set<string>();
  #isClosed = false;

  constructor(options: TlsPortOptions) {
    const { context, clientCertificates, protocols, refused } = options;
    this.#options = options;
    this.#server = createServer({
      ...context,
      requestCert: clientCertificates !== 'ignored',
      // The connection is accepted first, so that a rejected client can be told the reason.
      rejectUnauthorized: false,
      handshakeTimeout: TIMEOUT_MS,
      ...(protocols === undefined ? {} : { ALPNProtocols: [...protocols] }),
    });
    this.#server.on('secureConnection', (socket) => {
      const name = toConnectionKey(socket);
      this.#arriving.delete(name);
      socket.allowHalfOpen = this.#halfOpen.delete(name);
      if (clientCertificates !== 'required' || getVerifiedCertificate(socket) !== undefined)
        options.serve(socket);
      else
        this.#refuse(
          socket,
          `this port needs a valid certificate of the client, and ${certificateProblem(socket)}`,
        );
    });
    this.#server.on('tlsClientError', (error: NodeJS.ErrnoException, socket) => {
      if (error.code !== 'ECONNRESET') refused(socket, error.message);
    });
  }

  /** Uses these certificates for new connections. */
  renew(context: SecureContextOptions): void {
    this.#server.setSecureContext(context);
  }

  /** Ends connections that are not passed on yet; all others belong to their protocol. */
  close(): void {
    this.#isClosed = true;
    for (const socket of [...this.#arriving.values()]) socket.destroy();
  }

  accept(accepted: Socket): void {
    if (this.#isClosed) {
      accepted.destroy();
      return;
    }
    const { isOptional, serve } = this.#options;
    const name = toConnectionKey(accepted);
    const leave = (): void => {
      if (this.#arriving.get(name) !== accepted) return;
      this.#arriving.delete(name);
      this.#halfOpen.delete(name);
    };
    // A client that connects and closes without sending, like the health check of a load balancer.
    const gone = (): void => void accepted.destroy();
    const onFirstBytes = (first: Buffer): void => {
      clearTimeout(timer);
      accepted.off('end', gone);
      accepted.pause();
      accepted.unshift(first);
      if (first[0] === HANDSHAKE) {
        // Node.js never closes a half-open connection below an encrypted one. The encrypted one may itself be half open.
        if (accepted.allowHalfOpen) this.#halfOpen.add(name);
        accepted.allowHalfOpen = false;
        this.#server.emit('connection', accepted);
        return;
      }
      leave();
      if (isOptional) serve(accepted);
      else this.#refuse(accepted, 'this port needs TLS: connect with rediss:// or https://');
    };
    const timer = setTimeout(() => {
      accepted.off('data', onFirstBytes);
      accepted.off('end', gone);
      leave();
      accepted.pause();
      if (isOptional) serve(accepted);
      else accepted.destroy();
    }, TIMEOUT_MS).unref();
    this.#arriving.set(name, accepted);
    accepted.on('close', () => {
      clearTimeout(timer);
      leave();
    });
    // The `close` event follows.
    accepted.on('error', () => undefined);
    accepted.once('end', gone);
    accepted.once('data', onFirstBytes);
    accepted.resume();
  }

  #refuse(socket: Socket, reason: string): void {
    socket.on('error', () => undefined);
    const { refuse, refused, respondToProbe } = this.#options;
    const reject = (): void => {
      refused(socket, reason);
      refuse(socket, reason);
    };
    if (respondToProbe === undefined) {
      reject();
      return;
    }
    const name = toConnectionKey(socket);
    const timer = setTimeout(() => socket.destroy(), TIMEOUT_MS).unref();
    this.#arriving.set(name, socket);
    socket.once('close', () => {
      clearTimeout(timer);
      if (this.#arriving.get(name) === socket) this.#arriving.delete(name);
    });
    socket.once('data', (first: Buffer) => {
      const response = respondToProbe(first);
      if (response === undefined) reject();
      else socket.end(response);
    });
    socket.resume();
  }
}
