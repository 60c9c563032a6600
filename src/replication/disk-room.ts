/** Which nodes have free disk space, as far as this node knows. Replicas and routes check this before they accept a write. */

import type { NodeId } from '../protocol/log-core.js';
import type { CommandDefinition } from '../store/command.js';

export interface DiskRoom {
  /** Whether any node is short of disk space. Usually none is, and the other members of this interface need not be consulted. */
  readonly isScarceAnywhere: boolean;
  /** Whether this node is short of disk space, so that it should free as much as possible. */
  readonly isScarceHere: boolean;
  /** Returns false when the disk of that node is full. */
  hasRoom(node: NodeId): boolean;
  /** Returns whether this node's disk has space for a write of this size. */
  hasRoomFor(sizeBytes: number): boolean;
}

/** For nodes whose disks never fill up. */
export const AMPLE_ROOM: DiskRoom = {
  isScarceAnywhere: false,
  isScarceHere: false,
  hasRoom: () => true,
  hasRoomFor: () => true,
};

/** Returns whether the command can make stored data grow. Redis makes the same distinction for its memory. */
export function needsRoom(definition: CommandDefinition): boolean {
  return definition.flags.includes('denyoom');
}

/** Only writes of at least this size are compared with the remaining free space. */
export const LARGE_WRITE_BYTES = 1 << 20;
