/**
 * Counts connections by address and by logged-in user, over all servers for clients of a node.
 *
 * The addresses of its two ends identify a connection, since not every protocol's library shows the socket. It belongs to the user who logged in
 * last.
 */
import type { Socket } from 'node:net';
import { formatAddress } from '../base/address.js';
import { QuoinError } from '../base/errors.js';
import { placeOf } from './access/login-pace.js';

/** Both ends of a connection, as sockets and gRPC calls have them. */
export interface ConnectionEnds {
  readonly remoteAddress?: string | undefined;
  readonly remotePort?: number | undefined;
  readonly localAddress?: string | undefined;
  readonly localPort?: number | undefined;
}

/** Connection limits. An absent limit means unlimited. */
export interface PlaceLimits {
  readonly maxConnectionsPerAddress?: number | undefined;
  readonly maxConnectionsPerUser?: number | undefined;
}

/** Counts by name; a count of 0 is removed. */
class Counts<Key> {
  readonly #most: number;
  readonly #counts = new Map<Key, number>();

  constructor(most = Number.POSITIVE_INFINITY) {
    this.#most = most;
  }

  /** Increments the count. Returns false instead if the limit is reached. */
  add(key: Key): boolean {
    const count = this.#counts.get(key) ?? 0;
    if (count >= this.#most) return false;
    this.#counts.set(key, count + 1);
    return true;
  }

  remove(key: Key): void {
    const left = (this.#counts.get(key) ?? 1) - 1;
    if (left === 0) this.#counts.delete(key);
    else this.#counts.set(key, left);
  }
}

const nameOf = ({ remoteAddress, remotePort, localAddress, localPort }: ConnectionEnds): string =>
  `${remoteAddress} ${remotePort} ${localAddress} ${localPort}`;

export class ConnectionPlaces {
  readonly #ofAddresses: Counts<string>;
  readonly #ofUsers: Counts<object>;
  /** Open connections with the user that is logged in on each. */
  readonly #users = new Map<string, object | undefined>();

  constructor({ maxConnectionsPerAddress, maxConnectionsPerUser }: PlaceLimits) {
    this.#ofAddresses = new Counts(maxConnectionsPerAddress);
    this.#ofUsers = new Counts(maxConnectionsPerUser);
  }

  /** Counts a connection until it closes. Returns false if its address already has too many connections. */
  enter(socket: Socket): boolean {
    const { remoteAddress } = socket;
    // The connection has closed already.
    if (remoteAddress === undefined) return true;
    const place = placeOf(formatAddress(remoteAddress, 0));
    if (!this.#ofAddresses.add(place)) return false;
    const name = nameOf(socket);
    this.#users.set(name, undefined);
    socket.once('close', () => {
      this.#ofAddresses.remove(place);
      this.#leaveUser(name);
      this.#users.delete(name);
    });
    return true;
  }

  /**
   * Counts a connection toward the user who logged in on it; `account` is undefined after a logout. Throws OVERLOADED when the
   * user has too many connections.
   */
  logIn(connection: ConnectionEnds, account: object | undefined): void {
    const name = nameOf(connection);
    if (!this.#users.has(name) || this.#users.get(name) === account) return;
    if (account !== undefined && !this.#ofUsers.add(account))
      throw new QuoinError('OVERLOADED', 'max number of clients of this user reached');
    this.#leaveUser(name);
    this.#users.set(name, account);
  }

  #leaveUser(name: string): void {
    const account = this.#users.get(name);
    if (account !== undefined) this.#ofUsers.remove(account);
  }
}
