/** `--route`: chooses the node and the keys of each client from the slot map, as Redis Cluster clients do. */

import { QuoinError } from '../../src/base/errors.js';
import { formatAddress, isLoopbackHost } from '../../src/base/network/address.js';
import { SLOT_COUNT } from '../../src/base/slots.js';
import { createOtherClusterError } from '../../src/client/discovery/node-identity.js';
import { checkClusterId, fetchNodeInfo } from '../../src/client/discovery/seeds.js';
import { detectTunnel } from '../../src/client/discovery/tunnels.js';
import { ANONYMOUS_LOGIN, authenticateConnection, type Login } from '../../src/client/transport/login.js';
import { RespClient } from '../../src/client/transport/resp-client.js';
import { RespError, type RespValue } from '../../src/client/transport/resp-reader.js';

/** `leaders`: the leader of each group. `members`: every member, which answers reads itself. */
export const ROUTES = ['leaders', 'members'] as const;
export type Route = (typeof ROUTES)[number];

export interface Target {
  readonly host: string;
  readonly port: number;
}

export interface RoutedTarget extends Target {
  /** Nonzero for each slot whose keys are sent to this node. Absent: all keys are. */
  readonly slots?: Uint8Array;
}

const TIMEOUT_MS = 10_000;

export const unknownBucket = (bucket: string | undefined): QuoinError =>
  new QuoinError('UNKNOWN_BUCKET', `the server has no bucket '${bucket}'`);

async function connectAndLogIn({ host, port }: Target, login: Login): Promise<RespClient> {
  const client = await RespClient.connect({ host, port, timeoutMs: TIMEOUT_MS });
  try {
    await authenticateConnection(client, login);
    return client;
  } catch (error) {
    client.close();
    throw error;
  }
}

/** From here, the addresses in a slot map may lead to another cluster, whose keys the load would overwrite. */
async function checkTargets(
  seed: RespClient,
  seedNode: Target,
  targets: readonly Target[],
  login: Login,
): Promise<void> {
  // A Redis Cluster rejects the command, and has no id.
  const known = await fetchNodeInfo(seed).catch((error: unknown) => {
    if (error instanceof RespError) return { clusterId: undefined, http: undefined };
    throw error;
  });
  const isBehindTunnel = await detectTunnel(known, login);
  for (const { host, port } of targets) {
    if (host === seedNode.host && port === seedNode.port) continue;
    const address = formatAddress(host, port);
    if (isBehindTunnel && isLoopbackHost(host)) throw createOtherClusterError(address);
    const client = await connectAndLogIn({ host, port }, login);
    await checkClusterId(client, address, known.clusterId).finally(() => client.close());
  }
}

/** Fetches the slot map of a bucket from one node and returns the targets for the route. */
export async function fetchRoutedTargets(
  seedNode: Target,
  route: Route,
  bucket?: string,
  login = ANONYMOUS_LOGIN,
): Promise<readonly RoutedTarget[]> {
  const client = await connectAndLogIn(seedNode, login);
  try {
    if (bucket !== undefined)
      await client.command('SELECT', bucket).catch((error: unknown) => {
        throw error instanceof RespError ? unknownBucket(bucket) : error;
      });
    const response = (await client.command('CLUSTER', 'SLOTS')) as readonly (readonly RespValue[])[];
    const targets = new Map<string, Required<RoutedTarget>>();
    for (const [first, last, ...members] of response)
      for (const member of route === 'leaders' ? members.slice(0, 1) : members) {
        const [host, port] = member as readonly RespValue[];
        const name = `${String(host)}:${String(port)}`;
        const target = targets.get(name) ?? {
          host: String(host),
          port: Number(port),
          slots: new Uint8Array(SLOT_COUNT),
        };
        target.slots.fill(1, Number(first), Number(last) + 1);
        targets.set(name, target);
      }
    await checkTargets(client, seedNode, [...targets.values()], login);
    return [...targets.values()];
  } finally {
    client.close();
  }
}
