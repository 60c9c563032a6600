/** The section `quorum` of a node's configuration. */
export interface QuorumConfiguration {
  /** A read or write without its quorum fails after this time. */
  readonly timeoutMs: number;
  /** Versions that are further ahead of cluster time than this are rejected. */
  readonly maxClockDriftMs: number;
  /** Fraction of reads, 0 to 1, that also check the replicas beyond r. */
  readonly readRepairChance: number;
  /** The shortest time for which the tombstone of a deleted key is kept. */
  readonly tombstoneGraceMs: number;
  /** Hints older than this are dropped. At most `tombstoneGraceMs`. */
  readonly maxHintAgeMs: number;
  /** Limit of the hints that are kept for one node. */
  readonly maxHintBytes: number;
  /** Limit of the rate at which hints are handed over to one node. */
  readonly hintBytesPerSecond: number;
  /** How often two replicas compare their records. */
  readonly repairIntervalMs: number;
  /** Limit of the rate at which anti-entropy transfers data. */
  readonly repairBytesPerSecond: number;
}
