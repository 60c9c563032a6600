/** What a replica with data needs from its node, in addition to `replica-host.ts`. */

import type { NodeLevel } from '../../base/node-level.js';
import type { KnownMap } from '../../cluster/known-map.js';
import type { EngineHost } from '../../engine/engine-host.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { ClusterTime } from '../../protocol/time/cluster-time.js';
import type { ClientClock } from '../client-clock.js';
import type { ScriptWatch } from '../script-watch.js';
import type { SlotMigratorHost } from './migration/types.js';
import type { ReplicaHost } from './replica/replica-host.js';
import type { SetAsideFiles } from './set-aside/types.js';
import type { SpoolDirectory } from './transfer/spool-directory.js';

/** Receives the results, for the node's log file. */
export interface DivergenceListener {
  /** These slots differ from the majority, and are fetched again. */
  wrongSlots(group: number, slots: readonly number[]): void;
  /** Members differ in these slots, and no majority agrees. */
  undecidedSlots(group: number, slots: readonly number[]): void;
  /** Reports a key that differs in such a slot. Version 0 means that the key does not exist. */
  differingKey(bucketId: number, key: Buffer, version: number, other: NodeId, otherVersion: number): void;
  /** A migration or a change of members waits for a node that may have the last copy of damaged keys. */
  olderCopyAwaited(group: number, node: NodeId): void;
  /** This member gives up acknowledged writes, because its new primary lacks them. */
  writesDiscarded(group: number, writes: number, isEstimate: boolean): void;
}

export interface DataReplicaHost extends ReplicaHost {
  readonly slots: SlotMigratorHost;
  readonly engines: Pick<EngineHost, 'note' | 'withoutDoubts'>;
  readonly spools: SpoolDirectory;
  readonly setAside: SetAsideFiles;
  readonly skippedCommands?: ReadonlySet<string> | undefined;
  readonly time: ClusterTime;
  /** Absent where replicas run without a whole node. */
  readonly clientClock?: ClientClock;
  readonly level: NodeLevel;
  readonly scriptWatch: ScriptWatch;
  /** The interval at which members of a group compare their slots; 0: never. */
  readonly compareIntervalMs: number;
  readonly divergence: DivergenceListener;
  readonly known: Pick<KnownMap, 'bucketsByReplication' | 'nextBucketId'>;
}
