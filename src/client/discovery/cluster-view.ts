/** What `GET /v1/cluster` tells a client: where the nodes are, and which of them leads each slot. */
import { isLoopbackHost, parseAddress } from '../../base/network/address.js';
import { SLOT_COUNT } from '../../base/slots.js';
import { isRedisAddress, type NodeAddress, parseNodeUrl } from './node-selector.js';

export interface NodeView {
  readonly id: string;
  /** Candidate addresses of the node's Redis port, most likely first. */
  readonly resp: readonly { readonly host: string; readonly port: number }[];
  /** Undefined if the node reports no usable HTTP address. */
  readonly http: NodeAddress | undefined;
}

export interface ClusterView {
  readonly clusterId: string;
  /** Nodes that serve clients and are not leaving the cluster. */
  readonly nodes: readonly NodeView[];
  /** For each slot, the index of its leader in `nodes`, or -1 if no leader is known. */
  readonly leaders: Int16Array;
  /** The slots of buckets whose keys live together, by the buckets' names. */
  readonly bucketSlots: ReadonlyMap<string, number>;
  /** Whether every slot currently has a leader. */
  readonly hasAllLeaders: boolean;
}

type Json = Readonly<Record<string, unknown>>;

function objects(value: unknown): readonly Json[] {
  const all: readonly unknown[] = Array.isArray(value) ? value : [];
  return all.filter((one): one is Json => typeof one === 'object' && one !== null);
}

function parseNodeView(json: Json, responder: NodeAddress, isBehindTunnel: boolean): NodeView | undefined {
  const { id, resp, http, roles, self, leaving } = json;
  if (typeof id !== 'string' || !Array.isArray(roles) || !roles.includes('coordinator') || leaving === true)
    return undefined;
  const reported = typeof resp === 'string' ? parseAddress(resp) : undefined;
  const isUsable = ({ host }: { readonly host: string }): boolean =>
    !(isBehindTunnel && isLoopbackHost(host));
  const addresses = reported === undefined || reported.port === 0 ? [] : [reported].filter(isUsable);
  // The address that a node reports may be unreachable from here (a tunnel, a container), but the host that just responded is
  // reachable. A typed Redis address has its own link instead, since a load balancer may lead it to any node.
  const isOtherHost = self === true && !isRedisAddress(responder) && responder.host !== addresses[0]?.host;
  if (isOtherHost && reported !== undefined && isUsable(responder))
    addresses.push({ host: responder.host, port: reported.port });
  // Assume that all nodes use TLS if the responding node does.
  const url = `${/^(https|rediss):/.test(responder.url) ? 'https' : 'http'}://${String(http)}`;
  const server = URL.canParse(url) ? parseNodeUrl(url) : undefined;
  return { id, resp: addresses, http: server !== undefined && isUsable(server) ? server : undefined };
}

/** Returns undefined if the JSON does not describe a cluster. `responder` is the node that responded. */
export function parseClusterView(
  json: Json | undefined,
  responder: NodeAddress,
  isBehindTunnel = false,
): ClusterView | undefined {
  if (typeof json?.id !== 'string') return undefined;
  const nodes = objects(json.nodes).flatMap((node) => parseNodeView(node, responder, isBehindTunnel) ?? []);
  const leaders = new Int16Array(SLOT_COUNT).fill(-1);
  let hasAllLeaders = true;
  for (const { leader, slots } of objects(json.groups)) {
    const leaderIndex = nodes.findIndex(({ id }) => id === leader);
    for (const { from, to } of objects(slots)) {
      if (typeof leader !== 'string') hasAllLeaders = false;
      if (typeof from === 'number' && typeof to === 'number') leaders.fill(leaderIndex, from, to + 1);
    }
  }
  const bucketSlots = new Map<string, number>();
  for (const { name, slot } of objects(json.buckets))
    if (typeof name === 'string' && typeof slot === 'number') bucketSlots.set(name, slot);
  return { clusterId: json.id, nodes, leaders, bucketSlots, hasAllLeaders };
}
