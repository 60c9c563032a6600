/**
 * Makes servers listen at a configured address. `localhost` means every address that the system knows by that name: a client may
 * try 127.0.0.1 or ::1 first, and Node.js by itself would listen at only one of them.
 */

import { lookup } from 'node:dns/promises';
import type { AddressInfo, ListenOptions, Server } from 'node:net';
import { isError } from '../errors.js';
import { formatAddress, type HostAndPort } from './address.js';

/** True when this machine does not have the address. The system's tables list ::1 on machines without IPv6 too. */
function isAddressUnavailable(error: unknown): boolean {
  return (
    isError(error) && 'code' in error && (error.code === 'EADDRNOTAVAIL' || error.code === 'EAFNOSUPPORT')
  );
}

/** The addresses at which a configured host is served, IPv4 first. */
export async function resolveHosts(host: string): Promise<readonly string[]> {
  if (host !== 'localhost') return [host];
  const found = await lookup(host, { all: true }).catch(() => []);
  const addresses = found.toSorted((a, b) => a.family - b.family).map(({ address }) => address);
  return addresses.length === 0 ? [host] : [...new Set(addresses)];
}

function listen(server: Server, options: ListenOptions): Promise<AddressInfo> {
  return new Promise((resolve, reject) => {
    server.once('error', reject);
    server.listen(options, () => {
      server.off('error', reject);
      // Accepting fails when the process has too many open files; existing connections continue, and other clients try again.
      server.on('error', () => undefined);
      const bound = server.address();
      if (bound === null || typeof bound === 'string') reject(new Error('the server has no port'));
      else resolve(bound);
    });
  });
}

export interface Listening {
  readonly servers: readonly Server[];
  /** The configured host, and the port that all servers share. */
  readonly address: string;
}

/**
 * Listens with one server for each address of the host. Rejects with the system's error; then no server listens. `hosts` finds
 * the addresses of a host.
 */
export async function listenOnHost(
  { host, port }: HostAndPort,
  createServer: () => Server,
  options: Pick<ListenOptions, 'backlog' | 'exclusive'> = {},
  hosts = resolveHosts,
): Promise<Listening> {
  const servers: Server[] = [];
  let boundPort = port;
  let missing: unknown;
  try {
    for (const one of await hosts(host)) {
      const server = createServer();
      try {
        boundPort = (await listen(server, { ...options, host: one, port: boundPort })).port;
        servers.push(server);
      } catch (error) {
        if (!isAddressUnavailable(error)) throw error;
        missing = error;
      }
    }
    if (servers.length === 0) throw missing;
    return { servers, address: formatAddress(host, boundPort) };
  } catch (error) {
    await closeAll(servers);
    throw error;
  }
}

/**
 * Listens on the remaining addresses of a host, for a server that already listens on the first one and that receives their
 * connections. Used for servers that a framework creates.
 */
export async function listenOnOtherAddresses(
  { host, port }: HostAndPort,
  createServer: () => Server,
  hosts = resolveHosts,
): Promise<readonly Server[]> {
  const others = (await hosts(host)).slice(1);
  if (others.length === 0) return [];
  try {
    return (await listenOnHost({ host, port }, createServer, {}, async () => others)).servers;
  } catch (error) {
    if (isAddressUnavailable(error)) return [];
    throw error;
  }
}

/**
 * Returns a suffix for error messages, such as ' (::1)', that names the address of `localhost` that another process uses. Returns
 * '' if the configured address already identifies it.
 */
export function formatTakenHost(address: string, error: unknown): string {
  if (!(isError(error) && 'address' in error && typeof error.address === 'string')) return '';
  return address.startsWith('localhost:') ? ` (${error.address})` : '';
}

/** Resolves when no server listens and none has an open connection. */
export async function closeAll(servers: readonly Server[]): Promise<void> {
  await Promise.all(servers.map((server) => new Promise<void>((resolve) => server.close(() => resolve()))));
}
