/**
 * `ring` placement: consistent hashing (Karger et al. 1997). Each node has several positions on a ring of the slots, its virtual
 * nodes (Stoica et al. 2001, 'Chord'; DeCandia et al. 2007, 'Dynamo'), in proportion to its weight. They depend only on the
 * node's own description, so a new node takes slots from others, and no other nodes exchange any.
 *
 * A range begins at its node's position; in Chord it ends there. So a heavily used range can be split at a named slot:
 * `positions` adds ranges of a node that begin at these slots, and each ends at the next position.
 *
 * A group's members are the node and its successors, by the first virtual node of each only: then every node is in equally many
 * groups, where zones permit, and pinning a position changes no member.
 */
import { LIMITS } from '../base/limits.js';
import { hash32, mix32, SLOT_COUNT } from '../base/slots.js';
import { successors } from './members.js';
import type { PlacedNode, Placement } from './placement.js';
import { buildGroups, placementError, type Seat, seatNodes } from './seats.js';

/**
 * With this number the shares of equal nodes differ by some 10 % (standard deviation), and three nodes have a table of some 130
 * runs of slots. Four times as many would halve the difference, but make the table, which every client in cluster mode reads,
 * four times as long.
 */
export const DEFAULT_VIRTUAL_NODES = 64;

/** A position has 32 bits: the slot in the upper 14, and the offset within the slot. */
const POSITIONS_PER_SLOT = 2 ** 18;
export const RING_POSITIONS = SLOT_COUNT * POSITIONS_PER_SLOT;
/** Sorts after every hashed position of the same slot. */
const PINNED = POSITIONS_PER_SLOT;

export const ring: Placement = (nodes, replicas, previous) => {
  const { seats, nextGroup } = seatNodes(nodes, previous);
  const positions = new Map(seats.map(({ node }) => [node, createPositionHasher(node.id)]));
  const inOrder = seats
    .map(({ node }) => node)
    .sort((left, right) => positions.get(left)!(0) - positions.get(right)!(0));
  const byFirst = new Map(successors(inOrder, replicas).map((members) => [members[0]!, members]));
  const groups = buildGroups(
    seats,
    seats.map(({ node }) => byFirst.get(node)!),
  );
  return { groups, slotOwners: computeOwners(seats, positions), nextGroup };
};

/** The position of a node's first virtual node, which decides its predecessor and successors. */
export function computeRingPosition(id: string): number {
  return createPositionHasher(id)(0);
}

/** All positions of a node: its virtual nodes, and the beginnings of its pinned slots. */
export function listRingPositions(node: PlacedNode): number[] {
  const positionAt = createPositionHasher(node.id);
  const hashed = Array.from({ length: countVirtualNodes(node) }, (_, number) => positionAt(number));
  const pinned = (node.positions ?? []).map((slot) => slot * POSITIONS_PER_SLOT);
  return [...new Set([...hashed, ...pinned])];
}

/** The hashed positions of a node, by number. */
function createPositionHasher(id: string): (number: number) => number {
  const start = hash32(Buffer.from(id, 'utf8'));
  const step = hash32(Buffer.from(`${id}/`, 'utf8')) | 1;
  return (number) => mix32((start + Math.imul(number, step)) | 0);
}

function computeOwners(
  seats: readonly Seat[],
  positions: ReadonlyMap<PlacedNode, (number: number) => number>,
): Uint16Array {
  checkPositions(seats);
  // Only whole slots have an owner: of all positions in one slot the last one counts.
  const last = new Int32Array(SLOT_COUNT).fill(-1);
  const owners = new Uint16Array(SLOT_COUNT);
  for (const { node, group } of seats) {
    const positionAt = positions.get(node)!;
    const count = countVirtualNodes(node);
    for (let number = 0; number < count; number++) {
      const position = positionAt(number);
      const slot = Math.floor(position / POSITIONS_PER_SLOT);
      const within = position % POSITIONS_PER_SLOT;
      if (within <= last[slot]!) continue;
      last[slot] = within;
      owners[slot] = group;
    }
  }
  for (const { node, group } of seats)
    for (const slot of node.positions ?? []) {
      last[slot] = PINNED;
      owners[slot] = group;
    }
  let owner = owners[last.findLastIndex((within) => within >= 0)]!;
  for (let slot = 0; slot < SLOT_COUNT; slot++) {
    if (last[slot]! >= 0) owner = owners[slot]!;
    owners[slot] = owner;
  }
  return owners;
}

function countVirtualNodes({ weight, virtualNodes = DEFAULT_VIRTUAL_NODES }: PlacedNode): number {
  return Math.max(1, Math.round(weight * virtualNodes));
}

function checkPositions(seats: readonly Seat[]): void {
  const pinned = new Map<number, string>();
  let total = 0;
  for (const { node } of seats) {
    const { id, virtualNodes = DEFAULT_VIRTUAL_NODES } = node;
    if (!Number.isInteger(virtualNodes) || virtualNodes < 1 || virtualNodes > LIMITS.maxVirtualNodes)
      throw placementError(
        `node '${id}' has ${virtualNodes} virtual nodes; it must be a whole number from 1 to ${LIMITS.maxVirtualNodes}`,
      );
    total += countVirtualNodes(node);
    for (const slot of node.positions ?? []) {
      if (!Number.isInteger(slot) || slot < 0 || slot >= SLOT_COUNT)
        throw placementError(
          `node '${id}' has the position ${slot}; it must be a slot, a whole number from 0 to ${SLOT_COUNT - 1}`,
        );
      const other = pinned.get(slot);
      if (other === id) throw placementError(`node '${id}' has the position ${slot} twice`);
      if (other !== undefined)
        throw placementError(
          `nodes '${other}' and '${id}' both have the position ${slot}; a range has one owner`,
        );
      pinned.set(slot, id);
    }
  }
  if (total > LIMITS.maxRingPositions)
    throw placementError(
      `weights and virtual nodes make ${total} positions on the ring, more than ${LIMITS.maxRingPositions}; divide all weights by the same number`,
    );
}
