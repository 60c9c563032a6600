/**
 * Counts connections by address and by logged-in user, over all servers for clients of a node.
 *
 * The addresses of its two ends identify a connection, since not every protocol's library shows the socket. It belongs to the user
 * who logged in last.
 */
import type { Socket } from 'node:net';
import { QuoinError } from '../base/errors.js';
import { formatAddress } from '../base/network/address.js';
import { toOrigin } from './auth/login-throttle.js';

/** Both ends of a connection, as sockets and gRPC calls have them. */
export interface ConnectionEnds {
  readonly remoteAddress?: string | undefined;
  readonly remotePort?: number | undefined;
  readonly localAddress?: string | undefined;
  readonly localPort?: number | undefined;
}

/** Connection limits. An absent limit means unlimited. */
export interface ConnectionLimits {
  readonly maxConnectionsPerAddress?: number | undefined;
  readonly maxConnectionsPerUser?: number | undefined;
}

/** Counts by name; a count of 0 is removed. */
class Counts<Key> {
  readonly #limit: number;
  readonly #counts = new Map<Key, number>();

  constructor(limit = Number.POSITIVE_INFINITY) {
    this.#limit = limit;
  }

  /** Increments the count. Returns false instead if the limit is reached. */
  add(key: Key): boolean {
    const count = this.#counts.get(key) ?? 0;
    if (count >= this.#limit) return false;
    this.#counts.set(key, count + 1);
    return true;
  }

  remove(key: Key): void {
    const left = (this.#counts.get(key) ?? 1) - 1;
    if (left === 0) this.#counts.delete(key);
    else this.#counts.set(key, left);
  }
}

const toConnectionKey = ({ remoteAddress, remotePort, localAddress, localPort }: ConnectionEnds): string =>
  `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`;

export class ConnectionLimiter {
  readonly #byAddress: Counts<string>;
  readonly #byUser: Counts<object>;
  /** Open connections with the user that is logged in on each. */
  readonly #users = new Map<string, object | undefined>();

  constructor({ maxConnectionsPerAddress, maxConnectionsPerUser }: ConnectionLimits) {
    this.#byAddress = new Counts(maxConnectionsPerAddress);
    this.#byUser = new Counts(maxConnectionsPerUser);
  }

  /** Counts a connection until it closes. Returns false if its address already has too many connections. */
  admit(socket: Socket): boolean {
    const { remoteAddress } = socket;
    // The connection has closed already.
    if (remoteAddress === undefined) return true;
    const origin = toOrigin(formatAddress(remoteAddress, 0));
    if (!this.#byAddress.add(origin)) return false;
    const name = toConnectionKey(socket);
    this.#users.set(name, undefined);
    socket.once('close', () => {
      this.#byAddress.remove(origin);
      this.#releaseUser(name);
      this.#users.delete(name);
    });
    return true;
  }

  /**
   * Counts a connection toward the user who logged in on it; `account` is undefined after a logout. Throws OVERLOADED when the
   * user has too many connections.
   */
  logIn(connection: ConnectionEnds, account: object | undefined): void {
    const name = toConnectionKey(connection);
    if (!this.#users.has(name) || this.#users.get(name) === account) return;
    if (account !== undefined && !this.#byUser.add(account))
      throw new QuoinError('OVERLOADED', 'max number of clients of this user reached');
    this.#releaseUser(name);
    this.#users.set(name, account);
  }

  #releaseUser(name: string): void {
    const account = this.#users.get(name);
    if (account !== undefined) this.#byUser.remove(account);
  }
}
