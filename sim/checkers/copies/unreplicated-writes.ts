/**
 * Decides which acknowledged writes `acks: 0` may lose (`docs/designs/shards.md`): those that no replica has applied, if their primary
 * then loses stored data, or is replaced while a fault keeps it from handing over. A restart, a hand-over or resharding loses none.
 *
 * Invariant: it schedules no event and draws no random number, so it does not change a run.
 */

import { findFirstKey } from '../../../src/commands/command-keys.js';
import { replicasAwaited } from '../../../src/keyspace/replication-kinds/primary.js';
import type { LogEntry } from '../../../src/protocol/log-core.js';
import { ReplyGate } from '../../../src/replication/log/primary/reply-gate.js';
import { DataReplica } from '../../../src/replication/log/replica/data-replica.js';
import type { PendingRequest } from '../../../src/replication/log/replica/pending.js';
import { patchHidden, undoAll } from '../../patch.js';
import { type FaultKind, type FaultLog, HALTS } from '../fault-log.js';
import type { OneLeaderPerTerm } from '../one-leader.js';

/** A failover finds a primary silent at most this long before its successor leads (`docs/designs/shards.md`). */
const FAILOVER_MS = 5000;
const SILENCES: readonly FaultKind[] = [...HALTS, 'crash', 'down', 'disk', 'link'];

interface AppliedWrite {
  readonly primary: string;
  readonly logNumber: number;
  readonly index: number;
  readonly term: number;
  readonly atMs: number;
  /** The last entry of this term that each node has applied. */
  readonly applied: ReadonlyMap<string, number>;
}

interface TermProgress {
  readonly primary: DataReplica;
  readonly applied: Map<string, number>;
}

interface WritingCluster {
  readonly nowMs: number;
  readonly faults: FaultLog;
  readonly checkers: { readonly leaders: OneLeaderPerTerm };
}

export class UnreplicatedWrites {
  readonly #cluster: WritingCluster;
  /** The entries that have answered a write of each key. A retry can make several, of which some are rejections. */
  readonly #writes = new Map<string, AppliedWrite[]>();
  /** The terms that have had a primary, by log and number. */
  readonly #terms = new Map<string, TermProgress>();

  constructor(cluster: WritingCluster) {
    this.#cluster = cluster;
  }

  /** Starts observing, and returns a function that stops it. */
  observe(): () => void {
    let applying: readonly [DataReplica, LogEntry] | undefined;
    return undoAll([
      patchHidden(ReplyGate.prototype, 'respond', (_gate, args, next) => {
        if (applying !== undefined) this.#noteAnswer(...applying, args[0] as PendingRequest);
        return next(args);
      }),
      patchHidden(DataReplica.prototype, 'applyEntry', (replica, args, next) => {
        applying = [replica as DataReplica, args[0] as LogEntry];
        this.#notePrimary(...applying);
        next(args);
        this.#noteApplied(...applying);
        applying = undefined;
      }),
    ]);
  }

  /** A primary that has lost the end of its log leads a term again if no replica has heard of it. Its entries are then other ones. */
  #notePrimary(replica: DataReplica, { term }: LogEntry): void {
    const name = `${replica.logNumber}/${term}`;
    if (replica.accepts && replica.term === term && this.#terms.get(name)?.primary !== replica)
      this.#terms.set(name, { primary: replica, applied: new Map() });
  }

  #noteAnswer(
    { host, logNumber, machine }: DataReplica,
    { index, term }: LogEntry,
    { bucketId, definition, args }: PendingRequest,
  ): void {
    const bucket = machine.buckets.get(bucketId);
    if (bucket === undefined || replicasAwaited(bucket) > 0 || !definition.isWrite) return;
    const key = String(findFirstKey(definition, args));
    const applied = this.#terms.get(`${logNumber}/${term}`)?.applied ?? new Map<string, number>();
    const write = { primary: host.self, logNumber, index, term, atMs: this.#cluster.nowMs, applied };
    if (this.#writes.get(key)?.push(write) === undefined) this.#writes.set(key, [write]);
  }

  #noteApplied({ host, logNumber, policy }: DataReplica, { index, term }: LogEntry): void {
    if (!policy.mayDiverge) return;
    const applied = this.#terms.get(`${logNumber}/${term}`)?.applied;
    applied?.set(host.self, Math.max(index, applied.get(host.self) ?? 0));
  }

  /** Returns whether the only write of this key may be lost. */
  mayHaveLost(key: string): boolean {
    return (
      this.#writes.get(key)?.some((write) => !this.#isReplicated(write) && this.#hasLostPrimary(write)) ===
      true
    );
  }

  #isReplicated({ primary, index, applied }: AppliedWrite): boolean {
    return [...applied].some(([node, appliedIndex]) => node !== primary && appliedIndex >= index);
  }

  #hasLostPrimary({ primary, logNumber, term, atMs }: AppliedWrite): boolean {
    const { faults, checkers } = this.#cluster;
    if (faults.has(primary, ['damage'], atMs)) return true;
    const successor = checkers.leaders
      .listElections()
      .find(
        (election) => election.logNumber === logNumber && election.term > term && election.node !== primary,
      );
    return (
      successor !== undefined &&
      faults
        .list(primary, SILENCES, successor.atMs - FAILOVER_MS)
        .some(({ fromMs }) => fromMs <= successor.atMs)
    );
  }
}
