/** Proves from their files alone that killed nodes are in the state that a recording promises. */
import { deepEqual, equal, ok } from 'node:assert/strict';
import type { Fleet } from '../processes/fleet.js';
import { toMark } from './keys.js';
import { isPushed } from './pending-writes.js';
import { hasFeature, type Manifest, PENDING_BUCKET } from './recording.js';
import { findHolders, hasText, isMigratedInPart, NODES, readStoredMap } from './stored-cluster.js';

/** The early phase must be read from a checkpoint, and the late one replayed from a log. */
function assertCheckpointBetweenPhases(fleet: Fleet): void {
  ok(findHolders(fleet, 'store', toMark('end', 'early')).length > 0, 'no node has a checkpoint');
  const replaying = findHolders(fleet, 'log', toMark('start', 'late')).filter(
    (id) => !hasText(fleet, id, 'store', toMark('start', 'late')),
  );
  ok(replaying.length > 0, 'every node has a checkpoint with writes of the late phase');
}

/** An unacknowledged write in one log cannot have been committed. In a managed cluster, others are in two logs of three. */
function assertUncommittedWrites(fleet: Fleet, manifest: Manifest): void {
  const { topology, buckets, pending } = manifest;
  for (const { bucket, value, holders } of pending) {
    deepEqual(findHolders(fleet, 'log', value), holders, `other logs have '${value}'`);
    // The other protocols may apply a write before its leader knows that it is committed.
    if (bucket.startsWith('raft'))
      deepEqual(findHolders(fleet, 'store', value), [], `a store has '${value}'`);
  }
  for (const { name } of buckets) {
    const unacknowledged = pending.filter(({ bucket, isAcknowledged }) => bucket === name && !isAcknowledged);
    for (const copies of topology === 'managed' && isPushed(name) ? [1, 2] : [1])
      ok(
        unacknowledged.some(({ holders }) => holders.length === copies),
        `${name} has no pending write in ${copies} logs`,
      );
  }
}

function assertUncommittedMapChange(fleet: Fleet): void {
  equal(findHolders(fleet, 'log', PENDING_BUCKET).length, 2, 'two logs must have the new bucket');
  for (const id of NODES)
    ok(
      !JSON.stringify(readStoredMap(fleet, id)).includes(PENDING_BUCKET),
      `${id} has applied the new bucket`,
    );
}

/** One node of a managed cluster was paused before the migration began. */
function assertUnfinishedMigration(fleet: Fleet, { topology }: Manifest): void {
  const knowing = NODES.filter((id) => isMigratedInPart({ fleet, topology }, id));
  ok(
    knowing.length >= (topology === 'managed' ? 2 : 3),
    `only the maps of [${knowing.join()}] have an unfinished migration`,
  );
}

export function assertKilledState(fleet: Fleet, manifest: Manifest): void {
  assertCheckpointBetweenPhases(fleet);
  assertUncommittedWrites(fleet, manifest);
  if (manifest.topology === 'managed') assertUncommittedMapChange(fleet);
  if (hasFeature(manifest.version, 'migrations')) assertUnfinishedMigration(fleet, manifest);
}
