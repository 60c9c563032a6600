/** Connects a replica to the parts of this folder, and to the calls that only the core of a primary has. */

import type { Clock } from '../../../env/env.js';
import type { LogEntry, PrimaryLog } from '../../../protocol/log-core.js';
import type { TermSpan } from '../../../protocol/raft/log-summary.js';
import type { MemberId } from '../leadership/member-ids.js';
import type {
  CopyingReplica,
  DiscardingReplica,
  Discards,
  EntryFetch,
  ImportedCopies,
  RetainedLog,
  RevocableLog,
} from '../policy/revocable-log.js';
import type { Replies } from '../replica/replies.js';
import { DiscardTracker } from './failover/discard-tracker.js';
import { ReplyGate } from './reply-gate.js';
import { SlotCopies } from './slot-copies.js';
import { SnapshotEntries } from './snapshot-entries.js';
import { UnreplicatedEntries } from './unreplicated-entries.js';

export class RevocablePrimaryLog implements RevocableLog {
  readonly #log: PrimaryLog;
  readonly #isElected: boolean;
  readonly #unreplicated = new UnreplicatedEntries();

  constructor(log: PrimaryLog, isElected: boolean) {
    this.#log = log;
    this.#isElected = isElected;
  }

  get waitsForMajority(): boolean {
    return this.#log.waitsForMajority;
  }

  get areRestoredEntriesDurable(): boolean {
    return this.#log.isPersisted;
  }

  appoint(member: MemberId, nowMs: number): boolean {
    return this.#log.appoint(member, nowMs);
  }

  clearContradiction(): void {
    this.#log.clearContradiction();
  }

  setReflectedIndex(index: number): void {
    this.#log.setReflectedIndex(index);
  }

  keepUnreplicated(log: RetainedLog): number {
    return this.#unreplicated.keep(log, this.#log.storedIndex(1));
  }

  /** A member that discarded its log may have been the only other one with the inherited entries. */
  maySendState(appliedIndex: number, inheritedIndex: number): boolean {
    return appliedIndex >= inheritedIndex;
  }

  fetchEntries(
    span: TermSpan,
    clock: Pick<Clock, 'monotonicMs'>,
    send: (request: Buffer) => void,
  ): EntryFetch {
    return new SnapshotEntries(span, clock, send);
  }

  restoreEntries(entries: readonly LogEntry[]): void {
    this.#log.restoreEntries(entries);
  }

  createReplies(replicasAwaited: (bucketId: number) => number): Replies {
    // An operator who appoints a primary accepts that it lacks entries that only the previous one had.
    const replicasToRead = this.#isElected ? 1 : 0;
    return new ReplyGate({ log: this.#log, replicasToRead, replicasAwaited });
  }

  createDiscards(replica: DiscardingReplica): Discards {
    return new DiscardTracker(replica, this.#log);
  }

  createImportedCopies(replica: CopyingReplica): ImportedCopies | undefined {
    return this.#isElected ? new SlotCopies(replica, this.#log) : undefined;
  }
}
