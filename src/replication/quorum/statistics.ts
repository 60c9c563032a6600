import type { AntiEntropyStatistics } from '../../protocol/anti-entropy/types.js';
import type { HandoffStatistics } from '../../protocol/hints/types.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { QuorumStatistics } from '../../protocol/quorum/types.js';
import type { BoundsStatistics } from '../../store/eventual/bucket-bounds.js';
import type { DamageStatistics } from '../damage-statistics.js';

/** Counters of a node's work for eventual buckets since its start. */
export interface EventualStatistics {
  readonly quorum: QuorumStatistics;
  readonly repair: AntiEntropyStatistics;
  readonly handoff: HandoffStatistics;
  /** Size of the keys and values that are kept for absent nodes. */
  readonly hintBytes: number;
  /** Number of batches from peers that were not accepted, because too much data already waited for the disk. */
  readonly batchesShed: number;
  /** Statistics of the buckets that have limits. */
  readonly bounds: BoundsStatistics;
  /** Whether the node has lost its disk, and answers no reads from its own records until it is filled. */
  readonly filling: boolean;
  /** Unreachable nodes that may be the only ones with keys that this node has to take over. */
  readonly waitsFor: readonly NodeId[];
  readonly damage: DamageStatistics;
}
