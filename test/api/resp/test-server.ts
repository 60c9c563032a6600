/** Opens Redis-protocol servers over fake nodes for one test, and closes everything after it. */

import { onTestFinished } from 'vitest';
import {
  type RespServerOptions,
  type RunningRespServer,
  startRespServer,
} from '../../../src/api/resp/server.js';
import { formatAddress } from '../../../src/base/network/address.js';
import { FakeStore } from '../../support/fake-store.js';
import { createFakeCluster, FakeNode, setAddresses } from '../../support/fakes/fake-node.js';
import { RespSocket } from '../../support/resp-socket.js';

export interface TestServer {
  readonly node: FakeNode;
  readonly address: string;
  readonly running: RunningRespServer;
  readonly connect: () => Promise<RespSocket>;
}

export async function openServer(
  options: Partial<Omit<RespServerOptions, 'node'>> = {},
  node: FakeNode = new FakeNode(),
): Promise<TestServer> {
  const server = await startRespServer({ address: '127.0.0.1:0', ...options, node });
  const sockets: RespSocket[] = [];
  onTestFinished(async () => {
    for (const socket of sockets) socket.close();
    await server.close();
  });
  return {
    node,
    running: server,
    address: server.address,
    connect: async () => {
      const socket = await RespSocket.connect(server.address);
      sockets.push(socket);
      return socket;
    },
  };
}

/** Opens a server whose bucket `default` spreads its keys over all slots. */
export function openSpreadServer(): Promise<TestServer> {
  return openServer({}, new FakeNode({ store: new FakeStore({ keys: 'spread' }) }));
}

/** Three nodes, each with its own server, each leading a third of the slots. The keys of `default` are spread over them. */
export async function openCluster(host = '127.0.0.1'): Promise<TestServer[]> {
  const nodes = createFakeCluster(3, new FakeStore({ keys: 'spread' }));
  const servers: TestServer[] = [];
  for (const node of nodes) servers.push(await openServer({ address: formatAddress(host, 0) }, node));
  setAddresses(
    nodes,
    servers.map((server) => server.address),
  );
  return servers;
}

/** Waits until a condition holds. */
export async function until(condition: () => boolean, what: string): Promise<void> {
  const deadline = performance.now() + 120_000;
  while (!condition()) {
    if (performance.now() > deadline) throw new Error(`timed out waiting for ${what}`);
    await new Promise((resolve) => setImmediate(resolve));
  }
}
