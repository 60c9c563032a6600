/** Changes of the cluster map's nodes. */

import { isEphemeralId } from '../base/ephemeral-ids.js';
import { ignoresEphemeralNodes } from '../base/legacy/entry-rules.js';
import { getLevel } from '../base/levels.js';
import type { NodeId } from '../protocol/log-core.js';
import { MAX_ORDINALS } from '../protocol/time/hybrid-clock.js';
import {
  arrangeGroups,
  pruneMap,
  storesData,
  votesWithoutData,
  withSubstitute,
  withUpdatedVoters,
} from './arrangement.js';
import { getMaxNodes } from './cluster-size.js';
import { isLogNode, keepsLogs } from './log-replicas.js';
import { type ClusterMap, getOrdinals, type NodeDescription } from './map.js';
import { type ChangeResult, refused } from './map-change.js';
import { ownedRanges } from './map-codec.js';
import { asAgreed, asConfigured, isConfiguredAs } from './node-settings.js';
import { planSlots } from './slot-changes.js';

export function applyRenewNode(
  map: ClusterMap,
  node: NodeDescription,
  replaces: string | undefined,
): ChangeResult {
  const known = map.nodes.find((candidate) => candidate.id === node.id);
  if (known === undefined) return refused('NOT_FOUND', `there is no node '${node.id}'`);
  if (node.incarnation === '' || node.incarnation === known.incarnation)
    return refused('WRONG_ARGUMENTS', `node '${node.id}' is known by this incarnation; nothing is renewed`);
  // Changes in logs of earlier versions do not have `replaces`.
  if (replaces !== undefined && replaces !== known.incarnation)
    return refused('WRONG_ARGUMENTS', `node '${node.id}' has been renewed by another incarnation already`);
  const { resp, http, grpc, incarnation } = node;
  return withNode(map, known, { ...known, resp, http, grpc, incarnation, forgot: true });
}

export function applyMoveNode(map: ClusterMap, node: NodeDescription): ChangeResult {
  const { id, incarnation, resp, http, grpc } = node;
  const known = map.nodes.find((candidate) => candidate.id === id);
  if (known === undefined) return refused('NOT_FOUND', `there is no node '${id}'`);
  if (incarnation !== known.incarnation)
    return refused('WRONG_ARGUMENTS', `node '${id}' is known by another incarnation; it has not moved`);
  if (resp === known.resp && http === known.http && grpc === known.grpc)
    return { answer: { ok: true, node: known } };
  return withNode(map, known, { ...known, resp, http, grpc });
}

/** Applies a node's new configuration. Data is rebalanced in the same way as when nodes join or leave. */
export function applyConfigureNode(map: ClusterMap, own: NodeDescription): ChangeResult {
  const { id, incarnation } = own;
  const known = map.nodes.find((candidate) => candidate.id === id);
  if (known === undefined) return refused('NOT_FOUND', `there is no node '${id}'`);
  if (incarnation !== known.incarnation)
    return refused('WRONG_ARGUMENTS', `node '${id}' is known by another incarnation`);
  if (isLogNode(known) !== isLogNode(own))
    return refused(
      'WRONG_ARGUMENTS',
      `node '${id}' has joined ${isLogNode(known) ? 'with' : 'without'} the role log, and keeps that; to change it remove the node with \`quoin cluster remove ${id}\`, and start it with --join and an empty data directory`,
    );
  if (isConfiguredAs(map, known, own)) return { answer: { ok: true, node: known } };
  const node = asConfigured(known, own);
  const nodes = map.nodes.map((candidate) => (candidate === known ? node : candidate));
  return (
    checkNotLastNode(map, nodes, id) ?? { answer: { ok: true, node }, changed: rearrangeGroups(map, nodes) }
  );
}

function withNode(map: ClusterMap, before: NodeDescription, after: NodeDescription): ChangeResult {
  return {
    answer: { ok: true, node: after },
    changed: { nodes: map.nodes.map((candidate) => (candidate === before ? after : candidate)) },
  };
}

/**
 * Returns the first unused ordinal at or after `from`, wrapping around, or -1. Versions in eventual buckets can encode only
 * `count` ordinals.
 */
function freeOrdinal(taken: ReadonlySet<number>, from: number, count: number): number {
  for (let step = 0; step < count; step++) {
    const ordinal = (from + step) % count;
    if (!taken.has(ordinal)) return ordinal;
  }
  return -1;
}

export function applyAddNode(map: ClusterMap, node: NodeDescription): ChangeResult {
  const known = map.nodes.find(({ id }) => id === node.id);
  if (known !== undefined) {
    if (known.incarnation === node.incarnation) return { answer: { ok: true, node: known } };
    return refused('NODE_EXISTS', `the cluster has a node '${node.id}' already; give this one another id`);
  }
  const neighbour = map.nodes.find(({ grpc }) => grpc === node.grpc);
  if (neighbour !== undefined)
    return refused('NODE_EXISTS', `${node.grpc} is the address of node '${neighbour.id}'`);
  const ordinals = getOrdinals(map);
  const wanted = node.ordinal ?? map.nextOrdinal ?? map.nodes.length;
  // Wide ordinals are used only when the others may run out, and never on a ring, whose nodes bring their own.
  const count =
    map.nodes.length < MAX_ORDINALS || node.ordinal !== undefined ? MAX_ORDINALS : getMaxNodes(map);
  const ordinal = freeOrdinal(new Set(ordinals.values()), wanted, count);
  if (ordinal < 0) return refused('OVERLOADED', `a cluster has at most ${count} nodes`);
  const added = { ...node, ordinal };
  const nodes = [...map.nodes.map((other) => ({ ...other, ordinal: ordinals.get(other.id)! })), added];
  return {
    answer: { ok: true, node: added },
    changed: { ...rearrangeGroups(map, nodes), nextOrdinal: (ordinal + 1) % count },
  };
}

/**
 * Updates groups and slots for a new node list. Coordinators and spares change no group, and nodes with only the role `log` or
 * `map` move no data.
 */
function rearrangeGroups(before: ClusterMap, nodes: readonly NodeDescription[]): Partial<ClusterMap> {
  const map = asAgreed(before, nodes);
  const isSame = (takesPart: (node: NodeDescription) => boolean): boolean => {
    const [known, next] = [before.nodes, nodes].map((all) => all.filter(takesPart).map(placementKey));
    return map === before && known!.join() === next!.join();
  };
  if (isSame(storesData))
    return pruneMap(
      isSame(votesWithoutData) ? { ...map, nodes } : { ...map, nodes, groups: withUpdatedVoters(map, nodes) },
    );
  const { map: changed, wantedOwners } = arrangeGroups(map, nodes);
  return pruneMap({ ...changed, ...planSlots(changed, ownedRanges(wantedOwners)).changed });
}

/** Serializes all node properties that a placement uses, so that they can be compared. */
function placementKey({ id, zone, weight, virtualNodes, positions }: NodeDescription): string {
  return JSON.stringify([id, zone, weight, virtualNodes, positions]);
}

/** Rejects a change that would leave the cluster without a storage node or without a coordinator. */
function checkNotLastNode(
  map: ClusterMap,
  all: readonly NodeDescription[],
  id: NodeId,
): ChangeResult | undefined {
  // Ephemeral nodes can vanish at any time, so from level 2 on they do not count.
  const nodes = ignoresEphemeralNodes(getLevel(map)) ? all.filter((node) => !isEphemeralId(node.id)) : all;
  if (ignoresEphemeralNodes(getLevel(map)) && isEphemeralId(id)) return undefined;
  if (!nodes.some(storesData)) {
    const others = nodes.some(keepsLogs) ? '; nodes with the role log hold no data' : '';
    return refused('LAST_NODE', `node '${id}' is the last one that stores data${others}`);
  }
  if (!nodes.some(({ roles, leaving }) => roles.includes('coordinator') && leaving !== true))
    return refused('LAST_NODE', `node '${id}' is the last one that answers clients`);
  return undefined;
}

export function applyRemoveNode(map: ClusterMap, id: NodeId): ChangeResult {
  const node = map.nodes.find((candidate) => candidate.id === id);
  if (node === undefined) return refused('NOT_FOUND', `there is no node '${id}'`);
  if (node.leaving === true) return { answer: { ok: true, node } };
  const left = { ...node, leaving: true };
  const nodes = map.nodes.map((candidate) => (candidate === node ? left : candidate));
  return (
    checkNotLastNode(map, nodes, id) ?? {
      answer: { ok: true, node: left },
      changed: rearrangeGroups(map, nodes),
    }
  );
}

export function applyGiveUpNode(map: ClusterMap, id: NodeId): ChangeResult {
  const node = map.nodes.find((candidate) => candidate.id === id);
  if (node === undefined) return refused('NOT_FOUND', `there is no node '${id}'`);
  if (node.leaving !== true) return refused('WRONG_ARGUMENTS', `node '${id}' is not leaving`);
  return withNode(map, node, { ...node, givenUp: true });
}

export function applyReplaceNode(map: ClusterMap, id: NodeId, by: NodeId): ChangeResult {
  const [node, spare] = [id, by].map((wanted) => map.nodes.find((candidate) => candidate.id === wanted));
  if (node === undefined || spare === undefined)
    return refused('NOT_FOUND', `there is no node '${node === undefined ? id : by}'`);
  if (spare.spare !== true)
    return refused(
      'WRONG_ARGUMENTS',
      `node '${by}' has data of its own; only a spare takes the place of another`,
    );
  if (node.leaving === true) return refused('WRONG_ARGUMENTS', `node '${id}' is leaving already`);
  if (isLogNode(node) !== isLogNode(spare)) {
    const [kept, other] = isLogNode(node) ? ['only the log', 'data'] : ['data', 'only the log'];
    return refused(
      'WRONG_ARGUMENTS',
      `node '${id}' keeps ${kept} and the spare '${by}' ${other}; a spare can only replace a node with the same role`,
    );
  }
  const { spare: _, ...taking } = spare;
  const left = { ...node, leaving: true };
  const nodes = map.nodes.map((candidate) =>
    candidate === node ? left : candidate === spare ? taking : candidate,
  );
  return {
    answer: { ok: true, node: taking },
    changed: pruneMap({ ...map, nodes, groups: map.groups.map((group) => withSubstitute(group, id, by)) }),
  };
}

export function applySettleGroup(map: ClusterMap, group: number, epoch: number): ChangeResult {
  const known = map.groups.find(({ id }) => id === group);
  if (known === undefined) return refused('NOT_FOUND', `there is no group ${group}`);
  const { departing, ...settled } = known;
  // A delayed retry may arrive after the members have changed back. Ignore it: the departing nodes of the current change may
  // still vote.
  if (departing === undefined || epoch !== map.epoch) return { answer: { ok: true, group: known } };
  const groups = map.groups.map((candidate) => (candidate === known ? settled : candidate));
  return { answer: { ok: true, group: settled }, changed: pruneMap({ ...map, groups }) };
}
