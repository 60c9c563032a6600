/**
 * The network between nodes: gRPC (`proto/quoin/v1/peer.proto`), one HTTP/2 connection with one stream for each dialled link.
 * Nodes recognize each other by the first bytes of a connection; a library serves all other gRPC clients.
 *
 * Invariants: one `dial` is one attempt; every dialled link ends in exactly one `onClose`, or in its owner's `close()`. When a
 * process dies the kernel closes its sockets, which is reported as `reset` at once. A silent process whose connection still
 * exists (stopped, paging, in a long event loop iteration) gets the keepalive time of `grpc-stream.ts` before it counts as
 * gone.
 */
import { createServer, type LookupFunction, type Server, type Socket } from 'node:net';
import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { PeerSecurity } from '../../base/network/connection-security.js';
import { isBeyond } from '../../base/network/descriptors.js';
import { closeAll, formatTakenHost, listenOnHost } from '../../base/network/listening.js';
import { SharedReads } from '../../base/network/shared-reads.js';
import type { Link, LinkEvents, Listener, Network } from '../env.js';
import type { AddServices, GrpcClientServer } from './grpc-clients.js';
import { DIAL_TIMEOUT_MS, dialLink, parseHostAndPort } from './grpc-dial.js';
import { type FrameStream, GrpcLink } from './grpc-link.js';
import { GrpcStream, type GrpcStreamEvents } from './grpc-stream.js';
import { CLIENT_OPENING } from './http2-wire.js';
import { descriptorBounds } from './open-files.js';

/** The first byte of an encrypted connection, and of no other. */
const TLS_HANDSHAKE = 0x16;
/** How long the connections of a closed listener may take to send their remaining data. */
const LINGER_MS = 1_000;

function listenError(address: string, error: NodeJS.ErrnoException): QuoinError {
  if (error.code === 'EADDRINUSE')
    return new QuoinError(
      'ADDRESS_IN_USE',
      `cannot listen on ${address}: the port is in use${formatTakenHost(address, error)}`,
      {
        cause: error,
      },
    );
  return new QuoinError('CONFIG_INVALID', `cannot listen on ${address}: ${error.message}`, { cause: error });
}

class GrpcListener implements Listener {
  readonly #reads: SharedReads;
  #servers: readonly Server[] = [];
  readonly #accept: (link: Link) => LinkEvents;
  readonly #links = new Set<GrpcLink>();
  readonly #sockets = new Set<Socket>();
  readonly #offer: ClientServices | undefined;
  readonly #security: PeerSecurity | undefined;
  /** The server for clients other than nodes, loaded when the first such client connects. */
  #clientServer: Promise<GrpcClientServer> | undefined;
  /** Open connections of clients other than nodes. */
  #clients = 0;
  #takesClients = true;
  #address = '';

  constructor(
    reads: SharedReads,
    accept: (link: Link) => LinkEvents,
    offer: ClientServices | undefined,
    security: PeerSecurity | undefined,
  ) {
    this.#reads = reads;
    this.#accept = accept;
    this.#offer = offer;
    this.#security = security;
  }

  get address(): string {
    return this.#address;
  }

  async listen(address: string): Promise<void> {
    const greet = (accepted: Socket): void => this.#greet(accepted);
    const accept = this.#security?.protectPeers(greet) ?? greet;
    const create = (): Server =>
      createServer({ pauseOnConnect: true }, (accepted) => {
        if (isBeyond(accepted, descriptorBounds().peers)) accepted.destroy();
        else accept(accepted);
      });
    try {
      const listening = await listenOnHost(parseHostAndPort(address), create);
      this.#servers = listening.servers;
      this.#address = listening.address;
    } catch (error) {
      throw listenError(address, error as NodeJS.ErrnoException);
    }
  }

  async drainClients(): Promise<void> {
    this.#takesClients = false;
    const server = await this.#clientServer?.catch(() => undefined);
    await server?.drain();
  }

  async close(): Promise<void> {
    const closed = closeAll(this.#servers);
    for (const link of [...this.#links]) link.shutDown();
    this.#clientServer?.then(
      (server) => server.close(),
      () => undefined,
    );
    const timer = setTimeout(() => {
      for (const socket of this.#sockets) socket.destroy();
    }, LINGER_MS);
    await closed;
    clearTimeout(timer);
  }

  /** Reads until the kind of client is clear: a node opens with bytes that are always the same. */
  #greet(accepted: Socket): void {
    let read: Buffer = Buffer.alloc(0);
    let stream: GrpcStream | undefined;
    const socket = this.#reads.attach(accepted, (bytes) => {
      if (stream !== undefined) {
        stream.read(bytes);
        return;
      }
      read = read.length === 0 ? bytes : Buffer.concat([read, bytes]);
      if (read[0] === TLS_HANDSHAKE) {
        // A client that tries TLS first falls back to plain text when the connection closes at once.
        socket.destroy();
        return;
      }
      const known = Math.min(read.length, CLIENT_OPENING.length);
      const isNode = read.subarray(0, known).equals(CLIENT_OPENING.subarray(0, known));
      if (isNode && known < CLIENT_OPENING.length) return;
      clearTimeout(timer);
      if (isNode) {
        if (this.#security?.isNode(socket) === false) {
          socket.destroy();
          return;
        }
        stream = this.#acceptNode(socket);
        stream.read(read.subarray(known));
      } else {
        socket.removeAllListeners('data');
        socket.pause();
        socket.unshift(read);
        this.#acceptClient(socket);
      }
    });
    this.#sockets.add(socket);
    const timer = setTimeout(() => socket.destroy(), DIAL_TIMEOUT_MS).unref();
    socket.on('close', () => {
      clearTimeout(timer);
      this.#sockets.delete(socket);
    });
    // `close`, which follows, reports the failure.
    socket.on('error', () => {});
  }

  #acceptNode(socket: Socket): GrpcStream {
    const stream = new GrpcStream(socket, false, {
      onOpen: () => {},
      onFrame: (frame) => events.onFrame(frame),
      onEnd: (reason) => events.onEnd(reason),
    });
    const events = this.#acceptStream(
      `${socket.remoteAddress}:${socket.remotePort}`,
      stream,
      (node) => this.#security?.speaksFor(socket, node) ?? true,
      // `isNode` has checked the certificate of an encrypted connection.
      this.#security !== undefined && 'encrypted' in socket,
    );
    return stream;
  }

  #acceptClient(socket: Socket): void {
    const { maxConnections = LIMITS.maxConnections } = this.#offer ?? {};
    const isFull = this.#clients >= maxConnections || isBeyond(socket, descriptorBounds().clients);
    if (!this.#takesClients || isFull || this.#offer?.enter?.(socket) === false) {
      socket.destroy();
      return;
    }
    this.#clients++;
    socket.on('close', () => {
      this.#clients--;
    });
    this.#clientServer ??= this.#loadClientServer();
    this.#clientServer.then(
      (server) => server.enter(socket),
      () => socket.destroy(),
    );
  }

  async #loadClientServer(): Promise<GrpcClientServer> {
    const [{ GrpcClientServer }, addServices] = await Promise.all([
      import('./grpc-clients.js'),
      this.#offer?.loadServices(),
    ]);
    // The library does not show which certificate a call comes with.
    const isAnyNode = (): boolean => this.#security === undefined;
    return new GrpcClientServer(
      (address, stream) => this.#acceptStream(address, stream, isAnyNode, false),
      addServices,
      this.#offer?.idleTimeoutMs,
    );
  }

  #acceptStream(
    remoteAddress: string,
    stream: FrameStream,
    mayBe: (node: string) => boolean,
    hasCertificate: boolean,
  ): GrpcStreamEvents {
    const link = new GrpcLink(remoteAddress, stream, mayBe, hasCertificate);
    this.#links.add(link);
    link.attach(this.#accept(link));
    return {
      onOpen: () => {},
      onFrame: (frame) => link.received(frame),
      onEnd: (reason) => {
        this.#links.delete(link);
        link.ended(reason);
      },
    };
  }
}

/** The services for clients other than nodes. */
export interface ClientServices {
  /** Called when the first such client connects. */
  readonly loadServices: () => Promise<AddServices>;
  /** Connections beyond this number are rejected. */
  readonly maxConnections: number;
  /** Connections without a call for this long are closed. Absent: never. */
  readonly idleTimeoutMs?: number | undefined;
  /** Counts a new connection, and returns false if its address has too many. If absent, connections are not counted per address. */
  readonly enter?: ((socket: Socket) => boolean) | undefined;
}

export class GrpcNetwork implements Network {
  readonly #reads = new SharedReads();
  #listener: GrpcListener | undefined;
  readonly #offer: ClientServices | undefined;
  readonly #security: PeerSecurity | undefined;
  readonly #lookup: LookupFunction | undefined;

  constructor(offer?: ClientServices, security?: PeerSecurity, lookup?: LookupFunction) {
    this.#lookup = lookup;
    this.#offer = offer;
    this.#security = security;
  }

  async listen(address: string, accept: (link: Link) => LinkEvents): Promise<Listener> {
    const listener = new GrpcListener(this.#reads, accept, this.#offer, this.#security);
    await listener.listen(address);
    this.#listener = listener;
    return listener;
  }

  /**
   * Sends GOAWAY to clients other than nodes, and lets their calls finish. Links between nodes stay open, because the calls need
   * them.
   */
  async drainClients(): Promise<void> {
    await this.#listener?.drainClients();
  }

  dial(address: string, events: LinkEvents): Link {
    return dialLink(this.#reads, this.#security, address, events, this.#lookup);
  }
}
