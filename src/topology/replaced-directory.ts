/** The error of a node that starts in a data directory which another one has replaced since. */
import { QuoinError } from '../base/errors.js';
import type { NodeId } from '../protocol/log-core.js';

/** `witness` is the node that has reported the other directory. */
export function createReplacedDirectoryError(directory: string, witness?: NodeId): QuoinError {
  const message = `this node has come back with another data directory since it ran in ${directory}`;
  return new QuoinError('LOST_DISK', witness === undefined ? message : `${witness} says: ${message}`, {
    remedy:
      'Start the node with that other directory, or with an empty one if it is gone: the cluster refills it. Nothing is lost, unless the node was admitted with --accept-loss. In that case keep this directory, which `quoin recover` can read (docs/operate/disaster-recovery.md).',
  });
}
