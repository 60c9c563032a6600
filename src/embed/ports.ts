/**
 * Addresses on loopback for nodes without configured ones. Another program may take a port between the check and the start; then
 * the start fails with ADDRESS_IN_USE, and the caller tries other ports.
 */
import { createServer } from 'node:net';
import type { NodeAddresses } from '../api/serve.js';
import { QuoinError } from '../base/errors.js';

/** Below the range from which systems choose ports for outgoing connections, so that the ports are still free after a restart. */
const LOWEST_PORT = 10_000;
const HIGHEST_PORT = 29_999;
const ATTEMPTS = 1000;
/** How often a start tries other ports. */
export const START_ATTEMPTS = 5;

/** Returns whether this port of 127.0.0.1 is currently unused. */
export function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer();
    server.once('error', () => resolve(false));
    server.listen({ port, host: '127.0.0.1', exclusive: true }, () => server.close(() => resolve(true)));
  });
}

/** Returns distinct ports that are currently unused. */
export async function freePorts(count: number): Promise<number[]> {
  const ports = new Set<number>();
  for (let attempt = 0; attempt < ATTEMPTS && ports.size < count; attempt++) {
    const port = LOWEST_PORT + Math.floor(Math.random() * (HIGHEST_PORT - LOWEST_PORT + 1));
    if (!ports.has(port) && (await isFree(port))) ports.add(port);
  }
  if (ports.size < count)
    throw new QuoinError('ADDRESS_IN_USE', `no ${count} free ports were found on 127.0.0.1`);
  return [...ports];
}

const local = (port: number): string => `127.0.0.1:${port}`;

/** Addresses for `nodes` nodes, on ports that are free now. */
export async function freeAddresses(nodes: number): Promise<NodeAddresses[]> {
  const ports = await freePorts(3 * nodes);
  return Array.from({ length: nodes }, (_, index) => ({
    resp: local(ports[3 * index]!),
    http: local(ports[3 * index + 1]!),
    grpc: local(ports[3 * index + 2]!),
  }));
}

/** The same addresses as `quoin up --base-port` gives its nodes. */
export function addressesFrom(basePort: number, nodes: number): NodeAddresses[] {
  if (!Number.isInteger(basePort) || basePort < 1 || basePort + 2000 + nodes > 65_536)
    throw new QuoinError(
      'CONFIG_INVALID',
      `basePort must be a whole number from 1 to ${65_536 - 2000 - nodes}`,
    );
  return Array.from({ length: nodes }, (_, index) => ({
    resp: local(basePort + index),
    http: local(basePort + 1000 + index),
    grpc: local(basePort + 2000 + index),
  }));
}
