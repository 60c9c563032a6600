/** Reports the acknowledged writes that a member of a `primary` log gives up, and decides whether they must be set aside. */
import type { PrimaryLog } from '../../../../protocol/log-core.js';
import type { DiscardingReplica, Discards } from '../../policy/revocable-log.js';
import { countDiscardedWrites, type DiscardedWrites } from './discarded-writes.js';

export class DiscardTracker implements Discards {
  readonly #replica: DiscardingReplica;
  readonly #log: PrimaryLog;
  /** The last term of the log whose discarded writes were reported. A dropped state keeps its log until a snapshot arrives. */
  #reportedTerm = 0;
  /** The last term in which this process was the primary. */
  #ledTerm = 0;
  /** The last result of `hasLastWrites` with its inputs, because each message asks for it, and a count reads the log. */
  #last = { inputs: '', hasLastWrites: false };

  constructor(replica: DiscardingReplica, log: PrimaryLog) {
    this.#replica = replica;
    this.#log = log;
  }

  beginLeading(): void {
    this.#ledTerm = this.#replica.core.status().term;
  }

  report(cutIndex?: number): void {
    const { core, host, group, logEnd } = this.#replica;
    if (logEnd.term === this.#reportedTerm) return;
    const { writes, isEstimate } = this.#count(core.status().term, cutIndex ?? this.#log.contradictedIndex);
    if (writes === 0) return;
    this.#reportedTerm = logEnd.term;
    host.divergence.writesDiscarded(group, writes, isEstimate);
  }

  /**
   * Whether the log has acknowledged writes that the primary lacks, beyond the loss that `acks: 0` accepts in any failover. An
   * election loses no other writes. A primary that was replaced while it ran may have acknowledged writes after the failover.
   */
  get hasLastWrites(): boolean {
    const { host, group } = this.#replica;
    if (this.#log.appointment === undefined) return false;
    const { logEnd } = this.#replica;
    const known = host.epochs?.find(group);
    // The first message of a new primary may both raise the term and cut the log.
    const term = Math.max(this.#replica.term, known?.restarts.at(-1)?.epoch ?? known?.epoch ?? 0);
    if (logEnd.term >= term) return false;
    const { contradictedIndex } = this.#log;
    const inputs = JSON.stringify([logEnd, term, contradictedIndex, known]);
    if (inputs !== this.#last.inputs) {
      const { writes, isReplicationLag } = this.#count(term, contradictedIndex);
      const hasLastWrites = writes > 0 && (!isReplicationLag || this.#ledTerm === logEnd.term);
      this.#last = { inputs, hasLastWrites };
    }
    return this.#last.hasLastWrites;
  }

  #count(term: number, contradictedIndex: number): DiscardedWrites {
    const { host, group, groupLog } = this.#replica;
    const buckets = host.known.bucketsByReplication('primary');
    return countDiscardedWrites(groupLog, {
      term,
      contradictedIndex,
      hasManualFailover: this.#log.appointment !== undefined,
      appointment: host.epochs?.find(group),
      acknowledgesAlone: (bucketId) => buckets.get(bucketId)?.primary?.acks === 0,
    });
  }
}
