/**
 * The map and the checkpoint notes with which a recovered cluster begins. One new group owns all slots. The groups of a node
 * share its engines, so no record has to move.
 */

import { FIRST_LEVEL } from '../../../base/levels.js';
import { SLOT_COUNT } from '../../../base/slots.js';
import { getArrangement } from '../../../cluster/arrangement.js';
import { keepsLogsFor } from '../../../cluster/logs.js';
import { type ClusterMap, getGroupSize, getOrdinals, type NodeDescription } from '../../../cluster/map.js';
import { MapState } from '../../../cluster/map-state.js';
import { NO_REPLICA_CHANGES } from '../../../cluster/replica-changes.js';
import { getReplication } from '../../../keyspace/replication-kinds/index.js';
import { type BucketDescription, FIRST_BUILT_IN_ID } from '../../../keyspace/types.js';
import type { LastEntry } from '../../../protocol/log-core.js';
import { encodeGroupNote, groupNoteName } from '../../../replication/group-note.js';
import { toLogNumber } from '../../../replication/log/log-protocol.js';
import { LOG_PROTOCOLS, listGroupLogs } from '../../../replication/log/protocols.js';
import { encodeOpenBucketsEntry } from '../../../replication/log/replica/writes/log-buckets.js';
import type { GroupStateMachine } from '../../../store/machine/group-state-machine.js';
import { nextFirstVersion, SKIPPED_VERSIONS } from '../../../store/machine/log-versions.js';
import { createStateMachine } from '../../../store/machine/state-machine.js';
import { createScratchEngines } from './scratch-engines.js';

/** The new logs begin after this entry, as if a snapshot had brought their state. So every new member gets a snapshot too. */
export const RECOVERED_BASE: LastEntry = { index: 1, term: 1 };

/** Adds the buckets that logs had opened before the node received a map with them. */
export function withLoggedBuckets(map: ClusterMap, machines: readonly GroupStateMachine[]): ClusterMap {
  const newer = machines
    .flatMap(({ buckets }) => [...buckets.values()])
    .filter(({ id }) => id >= map.nextBucketId && id < FIRST_BUILT_IN_ID)
    .sort((left, right) => left.id - right.id);
  // A name is used again only after its bucket was dropped, so the later one counts.
  const byName = new Map([...map.buckets, ...newer].map((bucket) => [bucket.name, bucket]));
  return {
    ...map,
    buckets: [...byName.values()],
    nextBucketId: Math.max(map.nextBucketId, ...newer.map(({ id }) => id + 1)),
  };
}

export function buildRecoveredMap(
  old: ClusterMap,
  self: NodeDescription,
  clusterId: string,
  level: number,
): ClusterMap {
  const { id, resp, http, grpc, roles, zone, weight, incarnation } = self;
  const { nextGroup: group, ...arrangement } = getArrangement(old);
  const epoch = old.epoch + 1;
  const resize = (bucket: BucketDescription): BucketDescription => ({
    ...bucket,
    ...getReplication(bucket).policy?.resize?.(bucket, getGroupSize(old.groups), 1),
  });
  const nextOrdinal = old.nextOrdinal ?? old.nodes.length;
  return {
    epoch,
    clusterName: old.clusterName,
    clusterId,
    ...(level === FIRST_LEVEL ? {} : { level }),
    nodes: [
      {
        id,
        resp,
        http,
        grpc,
        roles,
        zone,
        weight,
        incarnation,
        ordinal: getOrdinals(old).get(id) ?? nextOrdinal,
      },
    ],
    // Ordinals are part of the versions in eventual buckets, so new nodes do not get those of the lost ones.
    nextOrdinal,
    groups: [
      { id: 0, members: [id] },
      { id: group, members: [id] },
    ],
    arrangement: { ...arrangement, nextGroup: group + 1 },
    slotOwners: new Uint16Array(SLOT_COUNT).fill(group),
    buckets: old.buckets.map(resize),
    nextBucketId: old.nextBucketId,
    users: old.users,
    ...(old.applied === undefined ? {} : { applied: old.applied }),
    // On a ring, records may still be stored under former numbers of their buckets.
    ...(old.joined === undefined ? {} : { joined: old.joined }),
    ...(old.ambiguous === undefined ? {} : { ambiguous: old.ambiguous }),
    ...(old.logs === undefined ? {} : { logs: old.logs.map(({ replication }) => ({ replication })) }),
    ...(old.decidedBy === undefined ? {} : { decidedBy: old.decidedBy }),
    ...(old.replicas === undefined ? {} : { replicas: { ...NO_REPLICA_CHANGES, since: epoch } }),
  };
}

/** Returns the notes of the new logs by name. `former` are the states of the old groups. */
export function encodeRecoveredNotes(
  map: ClusterMap,
  former: readonly GroupStateMachine[],
  wallMs: number,
): Map<string, Buffer> {
  const notes = new Map<string, Buffer>();
  const { index, term } = RECOVERED_BASE;
  const configuration = { voters: map.nodes.map(({ id }) => id), outgoing: [], learners: [] };
  const note = {
    appliedIndex: index,
    appliedTerm: term,
    snapshotIndex: index,
    stateMissing: false,
    configuration,
  };
  const add = (logNumber: number, metadata: Buffer): void =>
    void notes.set(groupNoteName(logNumber), encodeGroupNote({ ...note, metadata }));
  for (const logNumber of listGroupLogs(map, 0, LOG_PROTOCOLS)) add(logNumber, new MapState(map).encode());
  const latest = Math.max(0, ...former.map(({ lastChange }) => lastChange.version));
  const timeMs = Math.max(0, ...former.map(({ logTimeMs }) => logTimeMs));
  const group = map.slotOwners[0]!;
  for (const protocol of LOG_PROTOCOLS) {
    if (!keepsLogsFor(map, protocol.replication)) continue;
    const machine = createStateMachine({
      group,
      slots: [{ first: 0, last: SLOT_COUNT - 1 }],
      // A log empties the buckets that it opens, so they are opened here, away from the records.
      engines: createScratchEngines(),
    });
    const buckets = map.buckets.filter(({ replication }) => replication === protocol.replication);
    machine.apply(index, encodeOpenBucketsEntry(buckets), false);
    machine.raise(nextFirstVersion(latest, Math.max(timeMs, wallMs)) + SKIPPED_VERSIONS, timeMs);
    add(toLogNumber(protocol, group), machine.encodeMetadata());
  }
  return notes;
}
