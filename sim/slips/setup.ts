/** What a seed of `quoin sim --slips` draws: the slip, the cluster, and the configuration that the operator meant to use. */
import { splitAddress } from '../../src/base/network/address.js';
import type { BucketSpecification } from '../../src/cluster/map.js';
import { DEFAULT_BUCKETS, defaultConfiguration, type NodeConfiguration } from '../../src/config/types.js';
import type { TopologyName } from '../../src/topology/names.js';
import { listShardNodes, type ShardDescription } from '../../src/topology/static/shards.js';
import { drawSwarm } from '../draws/base.js';
import { focusSwarm } from '../draws/focus.js';
import { addressOfNode } from '../env/addresses.js';
import { SeededRandom } from '../env/random.js';
import { IDLE } from '../mutations/focus.js';
import { SECOND_BUCKET } from '../node.js';
import type { Swarm } from '../swarm.js';
import { SLIP_NAMES, type SlipChoice, type SlipName } from './choice.js';

const TOPOLOGIES = ['managed', 'static', 'chord'] as const;
/** The sizes of the shards into which three or five nodes may be divided. */
const SMALL_LAYOUTS = [[3], [2, 1]];
const LARGE_LAYOUTS = [[3, 2], [3, 2], [2, 2, 1], [5]];

export interface SlipSetup {
  readonly slip: SlipName;
  readonly nodes: number;
  /** Whether the cluster begins as one node, which a sharded store cannot. */
  readonly grows: boolean;
  readonly swarm: Swarm;
  /** `default` as shipped, unless shards wait for a replica, and one bucket with keys in every group. */
  readonly buckets: readonly BucketSpecification[];
  /** It is empty in the other topologies. */
  readonly shards: readonly ShardDescription[];
}

function toHttpAddress(machine: number): string {
  return `${splitAddress(addressOfNode(machine)).host}:8001`;
}

/** Returns the id that a shard file gives the node on a machine, if it lists one. */
export function findListedId(shards: readonly ShardDescription[], machine: number): string | undefined {
  return listShardNodes(shards).find(({ http }) => http === toHttpAddress(machine))?.id;
}

function drawShards(nodes: number, random: SeededRandom): ShardDescription[] {
  const addresses = Array.from({ length: nodes }, (_, machine) => toHttpAddress(machine));
  return random.pick(nodes === 3 ? SMALL_LAYOUTS : LARGE_LAYOUTS).map((size, index) => {
    const [address = '', ...replicas] = addresses.splice(0, size);
    return { name: `shard${index}`, address, replicas };
  });
}

function drawBuckets(
  topology: TopologyName,
  shards: readonly ShardDescription[],
  random: SeededRandom,
): BucketSpecification[] {
  const shipped = DEFAULT_BUCKETS[topology] ?? defaultConfiguration().buckets[0]!;
  const second = { name: SECOND_BUCKET, engine: random.pick(['lmdb', 'memory'] as const), ttlMs: 0 };
  const eventual = { ...second, replication: 'quorum', quorum: { n: 3, r: 2, w: 2 } } as const;
  if (topology === 'chord') return [shipped, eventual];
  if (topology === 'static') {
    const awaitsReplica = random.chance(0.5) && shards.every(({ replicas }) => replicas.length > 0);
    const primary = { acks: awaitsReplica ? 1 : 0 } as const;
    return [shipped, { ...shipped, ...second }].map((bucket) => ({ ...bucket, primary }));
  }
  return [
    shipped,
    random.pick<BucketSpecification>([
      { ...second, replication: 'raft' },
      { ...second, replication: 'mencius' },
      { ...second, replication: 'primary', primary: { acks: 1 } },
      eventual,
    ]),
  ];
}

/** The choices of the caller win over the draws. */
export function drawSlipSetup(seed: string, choice: SlipChoice): SlipSetup {
  const random = new SeededRandom(`slips/${seed}`);
  const {
    slip = random.fork('slip').pick(SLIP_NAMES),
    topology = random.fork('topology').pick(TOPOLOGIES),
    nodes = random.fork('nodes').pick([3, 5]),
  } = choice;
  const shards = topology === 'static' ? drawShards(nodes, random.fork('shards')) : [];
  const { electionTimeoutMs, heartbeatIntervalMs } = defaultConfiguration().cluster;
  const swarm = focusSwarm(drawSwarm(random.fork('swarm')), {
    ...IDLE,
    ...{ topology, electionTimeoutMs, heartbeatIntervalMs },
    clientTimeoutMs: 2000,
    applicationTimeoutMs: 10_000,
  });
  const grows = slip === 'first-disk' && topology !== 'static';
  // A single node cannot have three replicas, so there the counts of an eventual bucket follow the cluster's size.
  const buckets = drawBuckets(topology, shards, random.fork('buckets')).map((bucket) =>
    grows && bucket.quorum?.n !== undefined ? { ...bucket, quorum: {} } : bucket,
  );
  return { slip, nodes, grows, swarm, shards, buckets };
}

/** Returns the configuration of the node on a machine. */
export function configureNode(
  { buckets, shards }: SlipSetup,
  machine: number,
  usual: NodeConfiguration,
): NodeConfiguration {
  return {
    ...usual,
    node: { ...usual.node, id: findListedId(shards, machine) ?? usual.node.id },
    cluster: {
      ...usual.cluster,
      founding: defaultConfiguration().cluster.founding,
      ...(shards.length > 0 && { shards }),
    },
    quorum: defaultConfiguration().quorum,
    buckets,
  };
}
