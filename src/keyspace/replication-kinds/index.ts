/** The registry of replication kinds. Configuration, help, errors and codecs follow from it. */
import { InvariantViolation } from '../../base/errors.js';
import type { BucketDescription } from '../types.js';
import type { ReplicationKind } from './kind.js';
import { mencius } from './mencius.js';
import type { ReplicationName } from './names.js';
import { primary } from './primary.js';
import { quorum } from './quorum.js';
import { raft } from './raft.js';

export type { ReplicationName } from './names.js';

export const REPLICATIONS = [
  raft,
  quorum,
  primary,
  mencius,
] as const satisfies readonly ReplicationKind<ReplicationName>[];

const NAMES = REPLICATIONS.map(({ name }) => name);

/** The names of all kinds as text for messages: `raft, quorum, primary or mencius`. */
export const REPLICATION_CHOICE = `${NAMES.slice(0, -1).join(', ')} or ${NAMES.at(-1)}`;

/** Looks up a kind by a name that may come from outside. Returns undefined if this version has no such kind. */
export function findReplication(name: string): ReplicationKind<ReplicationName> | undefined {
  return REPLICATIONS.find((kind) => kind.name === name);
}

/** The replication of a bucket in the map. */
export function getReplication({ replication }: Pick<BucketDescription, 'replication'>): ReplicationKind {
  const kind = findReplication(replication);
  // Each request comes here, so the message is built only for a failure.
  if (kind === undefined)
    throw new InvariantViolation(`the map has a bucket with an unknown replication, ${replication}`);
  return kind;
}
