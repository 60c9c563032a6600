/**
 * A TCP proxy that behaves like a bad network between its clients and one server. `quoin faults` runs it, and tests use it
 * directly to change the faults while connections are open.
 */
import { connect, createServer, isIP, type Server, type Socket, type TcpSocketConnectOpts } from 'node:net';
import { asError, QuoinError } from '../../base/errors.js';
import {
  formatAddress,
  type HostAndPort,
  isLoopbackEnd,
  isWildcardHost,
  splitAddress,
} from '../../base/network/address.js';
import { closeAll, formatTakenHost, listenOnHost } from '../../base/network/listening.js';
import type { Faults } from './faults.js';
import { FaultyPipe } from './faulty-pipe.js';

const SOCKET_OPTIONS = { allowHalfOpen: true, noDelay: true };

/**
 * A server in protected mode must not take a remote client for a local one, so the proxy dials it from the address that the client
 * has reached. Returns undefined if there is no such address.
 */
function chooseSource(
  client: Socket,
  host: string,
): Pick<TcpSocketConnectOpts, 'localAddress' | 'family'> | undefined {
  if (isLoopbackEnd(client.remoteAddress) || !(isLoopbackEnd(host) || isWildcardHost(host))) return {};
  const localAddress = client.localAddress?.replace(/^::ffff:/i, '');
  if (localAddress === undefined || isLoopbackEnd(localAddress)) return undefined;
  return { localAddress, family: isIP(localAddress) };
}

/** A client's connection together with the one that the proxy has opened to the server. */
class ProxiedConnection {
  readonly #sockets: readonly Socket[];
  readonly #pipes: readonly FaultyPipe[];
  #ending: NodeJS.Timeout | undefined;

  constructor(client: Socket, server: Socket, faults: Faults, onClose: () => void) {
    this.#sockets = [client, server];
    this.#pipes = [new FaultyPipe(client, server, faults), new FaultyPipe(server, client, faults)];
    for (const socket of this.#sockets) {
      // The event 'close' follows, and reports the error.
      socket.on('error', () => undefined);
      socket.on('close', (hadError) => {
        if (hadError) this.reset();
        if (!this.#sockets.every(({ closed }) => closed)) return;
        this.#stop();
        onClose();
      });
    }
    this.#scheduleClose(faults);
  }

  set faults(faults: Faults) {
    for (const pipe of this.#pipes) pipe.faults = faults;
    this.#scheduleClose(faults);
  }

  reset(): void {
    for (const socket of this.#sockets) if (!socket.destroyed) socket.resetAndDestroy();
  }

  close(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  #scheduleClose({ resetAfterMs, timeoutMs = 0 }: Faults): void {
    clearTimeout(this.#ending);
    if (resetAfterMs !== undefined) this.#ending = setTimeout(() => this.reset(), resetAfterMs);
    else if (timeoutMs > 0) this.#ending = setTimeout(() => this.close(), timeoutMs);
  }

  #stop(): void {
    clearTimeout(this.#ending);
    for (const pipe of this.#pipes) pipe.stop();
  }
}

export interface FaultProxyOptions {
  readonly listen: HostAndPort;
  readonly to: HostAndPort;
  readonly faults?: Faults;
  /**
   * Called with the problem when the server refuses connections, and with undefined when it accepts them again. Meanwhile the
   * connections of clients are reset.
   */
  readonly onReachable?: (problem: Error | undefined) => void;
}

export class FaultProxy {
  readonly #to: HostAndPort;
  readonly #connections = new Set<ProxiedConnection>();
  readonly #onReachable: (problem: Error | undefined) => void;
  #isReachable = true;
  #faults: Faults;
  #servers: readonly Server[] = [];
  /** `host:port` of the listener. */
  address = '';

  private constructor({ to, faults = {}, onReachable = () => undefined }: FaultProxyOptions) {
    this.#to = to;
    this.#faults = faults;
    this.#onReachable = onReachable;
  }

  /** Rejects with ADDRESS_IN_USE or CONFIG_INVALID when the proxy cannot listen. */
  static async open(options: FaultProxyOptions): Promise<FaultProxy> {
    const proxy = new FaultProxy(options);
    const { listen } = options;
    try {
      const { servers, address } = await listenOnHost(listen, () =>
        createServer(SOCKET_OPTIONS, (client) => proxy.#accept(client)),
      );
      proxy.#servers = servers;
      proxy.address = address;
      return proxy;
    } catch (error) {
      throw toListenError(formatAddress(listen.host, listen.port), error);
    }
  }

  get port(): number {
    return splitAddress(this.address).port;
  }

  /** Replaces all faults, also for open connections. */
  set faults(faults: Faults) {
    this.#faults = faults;
    for (const connection of this.#connections) connection.faults = faults;
  }

  /** Closes all connections and stops listening. */
  async close(): Promise<void> {
    const closed = closeAll(this.#servers);
    for (const connection of this.#connections) connection.close();
    await closed;
  }

  #accept(client: Socket): void {
    const source = chooseSource(client, this.#to.host);
    if (source === undefined) {
      client.destroy();
      return;
    }
    const server = connect({ ...this.#to, ...SOCKET_OPTIONS, ...source });
    const refused = (error: Error): void => this.#reportReachability(error);
    server.once('error', refused);
    server.once('connect', () => {
      server.off('error', refused);
      this.#reportReachability(undefined);
    });
    const connection = new ProxiedConnection(client, server, this.#faults, () =>
      this.#connections.delete(connection),
    );
    this.#connections.add(connection);
  }

  #reportReachability(problem: Error | undefined): void {
    const isReachable = problem === undefined;
    if (isReachable === this.#isReachable) return;
    this.#isReachable = isReachable;
    this.#onReachable(problem);
  }
}

function toListenError(address: string, thrown: unknown): QuoinError {
  const error = asError(thrown);
  if ('code' in error && error.code === 'EADDRINUSE')
    return new QuoinError('ADDRESS_IN_USE', `${address} is in use${formatTakenHost(address, error)}`, {
      cause: error,
    });
  return new QuoinError('CONFIG_INVALID', `cannot listen at ${address}: ${error.message}`, {
    cause: error,
    remedy: 'Choose an address of this machine and a port that this user may use.',
  });
}
