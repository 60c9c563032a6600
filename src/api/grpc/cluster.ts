/** The `Cluster` service: the operations of `quoin cluster` over gRPC. */
import { QuoinError } from '../../base/errors.js';
import type { NodeDescription, SlotMigration } from '../../cluster/map.js';
import { ownedRanges } from '../../cluster/map-codec.js';
import { type PlannedNode, planMembership } from '../../cluster/membership-plan.js';
import type { NodeServer } from '../../node/types.js';
import type { PlannedTransfer } from '../../placement/moves.js';
import { MEASURES } from '../../services/rebalance/types.js';
import { ANY_USER } from '../auth/requirements.js';
import { computeFollowerLag } from '../http/routes/cluster.js';
import { getShardsView, reshard, type ShardsView } from '../http/routes/shards.js';
import { toPhaseErrorCode } from '../operations/gateway.js';

import { type GrpcMethods, unary } from './method.js';

type Message = Readonly<Record<string, unknown>>;

interface SlotRange {
  readonly first: number;
  readonly last: number;
}

interface PlanRequest {
  readonly add: readonly PlannedNode[];
  readonly addLog: readonly PlannedNode[];
  readonly remove: readonly string[];
}

interface ReplaceRequest {
  readonly id: string;
  readonly by: string;
  readonly down: boolean;
}

interface AdmitRequest {
  readonly id: string;
  readonly acceptLoss: boolean;
}

interface MoveRequest {
  readonly slots?: SlotRange;
  readonly toGroup: number;
}

interface RebalanceRequest {
  readonly by: number;
  readonly dryRun: boolean;
}

function moveMessage({ first, last, from, to }: SlotMigration): Message {
  return { fromGroup: from, toGroup: to, slots: [{ first, last }] };
}

function transferMessage({ from, to, ranges }: PlannedTransfer): Message {
  return { fromGroup: from, toGroup: to, slots: ranges };
}

function nodeMessage(node: NodeServer, description: NodeDescription): Message {
  const { id, resp, http, grpc, roles, zone, weight, leaving = false, spare = false } = description;
  const isSelf = id === node.id;
  return {
    ...{ id, resp, http, grpc, roles, zone, weight, leaving, spare },
    version: node.status.level.getRelease(id)?.version ?? '',
    connected: isSelf || node.status.peerConnected(id),
    problem: isSelf ? '' : (node.status.peers.getProblem(id) ?? ''),
  };
}

function groupMessages(node: NodeServer): Message[] {
  const map = node.status.map();
  const owned = map === undefined ? [] : ownedRanges(map.slotOwners);
  return node.status.groupStatus().map((status) => {
    const { group: id, members, leader = '' } = status;
    const { loggers = [], departing = [] } = map?.groups.find((described) => described.id === id) ?? {};
    const slots = owned.filter(({ group }) => group === id).map(({ first, last }) => ({ first, last }));
    const primary = node.admin.failovers.getPrimary(id) ?? '';
    return { id, leader, members, loggers, departing, slots, lag: computeFollowerLag(status) ?? {}, primary };
  });
}

function statusMessage(node: NodeServer): Message {
  const map = node.status.map();
  const { phase, reason } = node.status.state();
  return {
    clusterName: map?.clusterName ?? '',
    epoch: map?.epoch ?? 0,
    self: node.id,
    version: node.version,
    level: map === undefined ? 0 : node.status.level.inUse,
    phase,
    reason,
    ready: node.status.ready(),
    nodes: (map?.nodes ?? [node.status.self()]).map((description) => nodeMessage(node, description)),
    groups: groupMessages(node),
    moves: (map?.moves ?? []).map(moveMessage),
    progress: node.admin.rebalancer.progress,
  };
}

/** Validates a planned node. Protobuf decodes an omitted weight as 0, which here means the default of 1. */
function withWeight({ id, zone, weight }: PlannedNode): PlannedNode {
  if (id === '') throw new QuoinError('WRONG_ARGUMENTS', 'a planned node needs an id');
  if (!(weight >= 0)) throw new QuoinError('WRONG_ARGUMENTS', 'weight must not be negative');
  return { id, zone, weight: weight === 0 ? 1 : weight };
}

const shardsMessage = ({ shards, isResharding }: ShardsView): Message => ({
  shards,
  resharding: isResharding,
});

function planMessage(node: NodeServer, { add, addLog, remove }: PlanRequest): Message {
  const map = node.status.map();
  const { phase, reason } = node.status.state();
  if (map === undefined) throw new QuoinError(toPhaseErrorCode(phase), reason);
  const plan = planMembership(map, { add: add.map(withWeight), addLog: addLog.map(withWeight), remove });
  const { slots, movedSlotCount, members, loggers } = plan;
  return { moves: slots.map(transferMessage), movedSlots: movedSlotCount, members, loggers };
}

export const CLUSTER_METHODS: GrpcMethods = {
  Status: unary(ANY_USER, ({ node }) => statusMessage(node)),
  Plan: unary(ANY_USER, ({ node }, request: PlanRequest) => planMessage(node, request)),
  Remove: unary(
    'quoin.cluster|remove',
    async ({ node }, { id, down }: { readonly id: string; readonly down: boolean }) => {
      await node.admin.nodes.remove(id, down);
      return {};
    },
  ),
  Replace: unary('quoin.cluster|replace', async ({ node }, { id, by, down }: ReplaceRequest) => {
    await node.admin.nodes.replace(id, by, down);
    return {};
  }),
  Admit: unary('quoin.cluster|replace', async ({ node }, { id, acceptLoss }: AdmitRequest) => ({
    warnings: await node.admin.nodes.admit(id, acceptLoss),
  })),
  MoveSlots: unary('quoin.cluster|move', async ({ node }, { slots, toGroup }: MoveRequest) => {
    if (slots === undefined) throw new QuoinError('WRONG_ARGUMENTS', 'slots must say which slots move');
    const { first, last } = slots;
    const moves = await node.admin.slots.plan([{ first, last, group: toGroup }]);
    return { moves: moves.map(moveMessage) };
  }),
  Rebalance: unary('quoin.cluster|rebalance', async ({ node }, { by, dryRun }: RebalanceRequest) => {
    const measure = MEASURES[by];
    if (measure === undefined) throw new QuoinError('WRONG_ARGUMENTS', `by has no value ${by}`);
    const { moves, movedSlotCount, movedBytes } = await node.admin.rebalancer.rebalance(measure, dryRun);
    return { moves: moves.map(transferMessage), movedSlots: movedSlotCount, movedBytes };
  }),
  RaiseLevel: unary('quoin.cluster|raise-level', async ({ node }) => ({
    ...(await node.admin.level.raise()),
  })),
  PauseMoves: unary('quoin.cluster|pause', async ({ node }, { paused }: { readonly paused: boolean }) => {
    await node.admin.slots.pause(paused);
    return {};
  }),
  Failover: unary(
    'quoin.cluster|failover',
    async (
      { node },
      { group, to, force }: { readonly group: number; readonly to: string; readonly force: boolean },
    ) => ({
      primary: await node.admin.failovers.order(group, to === '' ? undefined : to, { force }),
    }),
  ),
  Shards: unary(ANY_USER, ({ node }) => shardsMessage(getShardsView(node))),
  Reshard: unary('quoin.cluster|reshard', async ({ node }, { shards }: Pick<ShardsView, 'shards'>) => {
    // Copy to plain objects, dropping what protobuf messages inherit from their prototype.
    const plain = shards.map(({ name, address, replicas }) => ({ name, address, replicas }));
    return shardsMessage(await reshard(node, { shards: plain }));
  }),
};
