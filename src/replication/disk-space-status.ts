/** Which nodes have free disk space, as far as this node knows. Replicas and routes check this before they accept a write. */

import { LIMITS } from '../base/limits.js';
import type { CommandDefinition } from '../commands/definition.js';
import type { NodeId } from '../protocol/log-core.js';

export interface DiskSpaceStatus {
  /** Whether any node is short of disk space. Usually none is, and the other members of this interface need not be consulted. */
  readonly isLowAnywhere: boolean;
  /** Whether this node is short of disk space, so that it should free as much as possible. */
  readonly isLowHere: boolean;
  /** Returns false when the disk of that node is full. */
  hasFreeSpace(node: NodeId): boolean;
  /** Returns how much log may be kept for another node, by the free space of both. It is 0 if that node's is unknown. */
  getMaxCatchUpBytes(node: NodeId): number;
  /** Returns whether this node's disk has space for a write of this size. */
  hasSpaceFor(sizeBytes: number): boolean;
}

/** For nodes whose disks never fill up. */
export const UNLIMITED_DISK_SPACE: DiskSpaceStatus = {
  isLowAnywhere: false,
  isLowHere: false,
  hasFreeSpace: () => true,
  getMaxCatchUpBytes: () => LIMITS.keptLogBytes,
  hasSpaceFor: () => true,
};

/** Returns whether a command of an eventual bucket can make stored data grow, which never depends on its arguments. */
export function needsDiskSpace(definition: CommandDefinition): boolean {
  return definition.flags.includes('denyoom');
}

/** Only writes of at least this size are compared with the remaining free space. */
export const LARGE_WRITE_BYTES = 1 << 20;
