/** Some or all nodes start once with an edited shard file. The other topologies have none, so their configuration is edited. */
import type { NodeConfiguration } from '../../src/config/types.js';
import { groupOfShard, listShardNodes, type ShardDescription } from '../../src/topology/static/shards.js';
import type { ClusterNode } from '../cluster-node.js';
import type { Operator } from './operator.js';
import { findListedId } from './setup.js';
import type { WrittenKey } from './witness.js';

type Shards = readonly ShardDescription[];
/** `shard` is one of `shards`, and has a replica. */
type ShardEdit = (shards: Shards, shard: ShardDescription) => Shards;

function listMembers({ address, replicas }: ShardDescription): string[] {
  return [address, ...replicas];
}

function editMembers(edit: (members: string[]) => string[]): ShardEdit {
  return (shards, shard) => {
    const [address = '', ...replicas] = edit(listMembers(shard));
    return shards.map((one) => (one === shard ? { ...one, address, replicas } : one));
  };
}

const MEMBER_EDITS: Readonly<Record<string, ShardEdit>> = {
  promotedReplicas: editMembers((members) => [members.at(-1)!, ...members.slice(1, -1), members[0]!]),
  omittedPrimaries: editMembers((members) => members.slice(1)),
  omittedReplicas: editMembers((members) => members.slice(0, -1)),
};

/** These need several shards. */
const LIST_EDITS: Readonly<Record<string, ShardEdit>> = {
  omittedShards: (shards) => shards.slice(0, -1),
  reorderedShards: (shards) => [...shards].reverse(),
  swappedShards: (shards) => shards.map(({ name }, index) => ({ ...shards.at(-1 - index)!, name })),
};

const CONFIGURATION_EDITS: Readonly<Record<string, (meant: NodeConfiguration) => NodeConfiguration>> = {
  omittedBuckets: (meant) => ({ ...meant, buckets: meant.buckets.slice(0, 1) }),
  omittedPeers: (meant) => ({ ...meant, cluster: { ...meant.cluster, join: [], replicas: 1 } }),
  renamedClusters: (meant) => ({ ...meant, cluster: { ...meant.cluster, name: 'other' } }),
  changedTopologies: (meant) => ({
    ...meant,
    cluster: { ...meant.cluster, topology: meant.cluster.topology === 'managed' ? 'chord' : 'managed' },
  }),
};

function pickEdit<Edit>({ world }: Operator, edits: Readonly<Record<string, Edit>>): Edit {
  const [name, edit] = world.random.pick(Object.entries(edits));
  world.count(name);
  return edit;
}

/** Hands the shard to its last replica, which may then take writes that the first primary misses. */
async function failOver({ world }: Operator, shard: number): Promise<void> {
  const members = listShardNodes(world.setup.shards).filter((node) => node.shard === shard);
  await world.administer('the failover', ({ admin }) =>
    admin.failovers.order(groupOfShard(shard), members.at(-1)!.id),
  );
  world.count('failovers');
  if (world.random.chance(0.5)) await world.stop(world.nodes.filter(({ id }) => id === members[0]!.id));
  await world.pass(1500);
}

async function editShardFile(operator: Operator, nodes: readonly ClusterNode[]): Promise<void> {
  const { world } = operator;
  const { random, setup } = world;
  const shard = random.pick(setup.shards.filter(({ replicas }) => replicas.length > 0));
  if (random.chance(0.6)) await failOver(operator, setup.shards.indexOf(shard));
  const edits = setup.shards.length > 1 && random.chance(0.3) ? LIST_EDITS : MEMBER_EDITS;
  const shards = pickEdit(operator, edits)(setup.shards, shard);
  const findId = ({ index }: ClusterNode): string | undefined => findListedId(shards, index);
  // A default directory is named after the node's id, so a node whose id changes starts empty.
  const usesDefaultDirectories = random.chance(0.7) && world.nodes.some((node) => findId(node) === node.id);
  await operator.slip({
    nodes,
    restartsAll: random.chance(0.3),
    start: (node) => {
      const id = findId(node);
      if (id === undefined) return;
      if (usesDefaultDirectories && id !== node.id) operator.unmount(node, id);
      world.start(node, {
        configure: (meant) => ({
          ...meant,
          node: { ...meant.node, id },
          cluster: { ...meant.cluster, shards },
        }),
      });
    },
  });
}

export async function editFile(operator: Operator): Promise<WrittenKey[]> {
  const { world, witness } = operator;
  const { random, setup } = world;
  const nodes = random.chance(0.6) ? world.nodes : operator.pickNodes(random.pick([1, 2]));
  if (setup.shards.length > 0 && random.chance(0.85)) await editShardFile(operator, nodes);
  else {
    const configure = pickEdit(operator, CONFIGURATION_EDITS);
    await operator.slip({ nodes, restartsAll: false, start: (node) => world.start(node, { configure }) });
  }
  return await witness.finish();
}
