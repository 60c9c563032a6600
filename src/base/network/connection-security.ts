/**
 * The contract between a port, its protocol and TLS. Ports and the network between nodes know only this contract; `src/security`
 * implements it.
 */
import type { Socket } from 'node:net';
import type { ConnectionOptions } from 'node:tls';

/** Takes each connection that a port accepts, before anything has been read from it. */
export type AcceptConnection = (accepted: Socket) => void;

export interface PortOptions {
  /** Gets each connection once its protocol can begin: paused, and with the bytes that were already read put back. */
  readonly serve: (socket: Socket) => void;
  /** Sends the client the reason for its rejection in the port's protocol, and closes the connection. */
  readonly refuse: (socket: Socket, reason: string) => void;
  /** Gets the first bytes of a client that is about to be rejected. Returns a response if they are a health check. */
  readonly respondToProbe?: ((first: Buffer) => string | undefined) | undefined;
  /** Protocols offered in the handshake (ALPN). Absent: none. */
  readonly protocols?: readonly string[];
}

export interface ConnectionSecurity {
  /** When the certificate expires: clients refuse it from then on. */
  readonly expiresAtMs: number;
  /** Whether this node signs the cluster's certificates. It is undefined if the certificate comes from another issuer. */
  readonly hasAuthority?: boolean | undefined;
  protect(options: PortOptions): AcceptConnection;
}

/** TLS between nodes, on the port that they share with gRPC clients. */
export interface PeerSecurity {
  protectPeers(serve: AcceptConnection): AcceptConnection;
  /** TLS options for dialling a node; undefined: dial without TLS, which happens only while a cluster changes over to TLS. */
  dialOptions(address: string): ConnectionOptions | undefined;
  /** Reports that dialling a node failed, or that the node closed the connection before identifying itself. */
  dialFailed(address: string, error: Error): void;
  /** Returns whether the peer's certificate belongs to a node of this cluster. */
  isNode(socket: Socket): boolean;
  /** Returns whether this connection may carry messages from `node`. */
  speaksFor(socket: Socket, node: string): boolean;
}
