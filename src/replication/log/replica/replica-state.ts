/**
 * The state of a replica as the log sees it: the entries that it reflects, whether it is complete, and how another member's state
 * replaces it.
 *
 * A whole state is *suspended* while its successor is spooled, or after it has diverged from the primary's log. It counts as
 * missing then, but stays in the engines and in checkpoints, and is resumed if no successor arrives.
 *
 * Invariants:
 * - while the state is missing, or a new one is being made durable, nothing is applied or read (`isPaused`);
 * - a checkpoint never records an incomplete state as a complete one;
 * - from the decision for a spool until the end of its replay, every checkpoint names the spool.
 */

import { invariant } from '../../../base/errors.js';
import { EMPTY_CONFIGURATION } from '../../../protocol/configuration-codec.js';
import type { LastEntry, LogCore } from '../../../protocol/log-core.js';
import type { GroupLog } from '../../../wal/types.js';
import type { Driven } from '../../driver.js';
import type { DecidedSpool, GroupNote } from '../../group-note.js';
import type { SnapshotMetadata } from '../transfer/snapshot-codec.js';
import { CommittedEntries } from './committed-entries.js';
import type { ReplicaHost, ReplicaStart } from './replica-host.js';

/** A replica as its state uses it. */
export interface StatefulReplica extends Driven {
  readonly logNumber: number;
  readonly host: ReplicaHost;
  readonly core: LogCore;
  readonly groupLog: GroupLog;
  readonly failed: boolean;
  getTerm(index: number): number;
  /** Called before the state is dropped or replaced. */
  onStateDiscarded(): void;
  guard(work: () => void): void;
}

export class ReplicaState {
  readonly #replica: StatefulReplica;
  /** Committed entries that are not applied yet. */
  readonly committed: CommittedEntries;
  appliedIndex: number;
  /** Index up to which the state is durable in the engines. */
  durableIndex: number;
  #isMissing: boolean;
  /** The last entry of an old state that the engines hold until the new one arrives. Other members may lack some of that state. */
  #old: LastEntry | undefined;
  /** Whether the engines hold records of a state from which this log continues, or of a later one. */
  #hasFormerRecords: boolean;
  /**
   * Whether a new member still has to record that it belongs to the group. Without that record it would find nothing after a
   * restart, and mistake itself for a founder with an empty state.
   */
  #unrecorded: 'yes' | 'being-recorded' | 'no';
  /** A complete snapshot in the engines that is being made durable. */
  #installing: SnapshotMetadata | undefined;
  /** The entry as of which the last snapshot replaced the state. */
  #snapshotIndex: number;
  #isDropping = false;
  #isSpooling = false;
  /** The term of the primary that has contradicted the state. */
  #divergedInTerm: number | undefined;
  #spool: DecidedSpool | undefined;

  constructor(replica: StatefulReplica, start: ReplicaStart) {
    this.#replica = replica;
    this.committed = new CommittedEntries(replica.groupLog);
    this.appliedIndex = start.appliedIndex;
    this.durableIndex = start.appliedIndex;
    this.#isMissing = start.stateMissing;
    this.#old = start.oldState;
    this.#spool = start.spool;
    this.#hasFormerRecords = start.oldState !== undefined;
    this.#unrecorded = start.isNewcomer ? 'yes' : 'no';
    this.#snapshotIndex = start.snapshotIndex ?? 0;
  }

  /** Whether the state is being replaced, or was when the node stopped. */
  get isMissing(): boolean {
    return this.#isMissing || this.isSuspended;
  }

  get isSuspended(): boolean {
    return this.#isSpooling || this.hasDiverged;
  }

  get hasDiverged(): boolean {
    return this.#divergedInTerm !== undefined;
  }

  /** Whether the engines hold a whole state from which the log continues. It may be suspended. */
  get isWhole(): boolean {
    return !this.#isMissing && this.#installing === undefined;
  }

  /** Whether this member has a state, or can complete one without a peer. */
  get hasCopy(): boolean {
    return !this.#isMissing || this.#spool !== undefined;
  }

  get hasFormerRecords(): boolean {
    return this.isSuspended ? !this.hasDiverged : this.#hasFormerRecords;
  }

  /** Whether a snapshot is decided and not yet installed. */
  get isInstalling(): boolean {
    return this.#installing !== undefined || this.#spool !== undefined;
  }

  get spool(): DecidedSpool | undefined {
    return this.#spool;
  }

  /** The decided spool, once the decision is durable and the log continues from it. */
  get spoolToReplay(): DecidedSpool | undefined {
    return this.#installing === undefined ? this.#spool : undefined;
  }

  /** The last entry of the log with which this member would lead, or undefined if it has no copy. */
  get copyEnd(): LastEntry | undefined {
    if (!this.hasCopy) return undefined;
    const index = this.#replica.groupLog.lastIndex();
    const term = this.#replica.getTerm(index);
    if (this.#spool === undefined || term > this.#appliedTerm) return { index, term };
    // The entries of a spool have the term of its base.
    return {
      index: Math.max(this.#spool.lastIndex, term === this.#appliedTerm ? index : 0),
      term: this.#appliedTerm,
    };
  }

  get #appliedTerm(): number {
    return this.#installing?.baseTerm ?? this.#replica.getTerm(this.appliedIndex);
  }

  /** Whether the complete state of an earlier entry is still here. */
  get isOld(): boolean {
    return this.#old !== undefined;
  }

  get isPaused(): boolean {
    return this.isMissing || this.#installing !== undefined;
  }

  /** Whether the state is being dropped, because the leader lacks entries that it reflects. */
  get isDropping(): boolean {
    return this.#isDropping;
  }

  /** Whether committed entries wait to be applied. */
  get hasBacklog(): boolean {
    return this.committed.isWaiting(this.appliedIndex);
  }

  /**
   * Returns whether a new member has recorded durably that it belongs to the group, and that its state is missing. Until then it
   * neither votes nor acknowledges entries.
   */
  isRecorded(): boolean {
    if (this.#unrecorded === 'yes') {
      this.#unrecorded = 'being-recorded';
      this.#replica.host.checkpointer.request(() => {
        this.#unrecorded = 'no';
      });
    }
    return this.#unrecorded === 'no';
  }

  beginSpooling(): void {
    this.#suspend();
    this.#isSpooling = true;
  }

  endSpooling(): void {
    this.#isSpooling = false;
    this.#replica.host.driver.markDirty(this.#replica);
  }

  /** Suspends the state, because the primary lacks entries that it reflects. */
  diverge(): void {
    if (this.hasDiverged) return;
    this.#suspend();
    this.#divergedInTerm = this.#replica.core.status().term;
  }

  /** Ends a divergence when the primary that has caused it is gone, since this may be the last copy. */
  followPrimary(): void {
    if (!this.hasDiverged) return;
    const { leader, term } = this.#replica.core.status();
    if (leader === undefined || term !== this.#divergedInTerm) this.endDivergence();
  }

  endDivergence(): void {
    if (!this.hasDiverged) return;
    this.#divergedInTerm = undefined;
    this.#replica.core.primary?.clearContradiction();
    this.#replica.host.driver.markDirty(this.#replica);
  }

  #suspend(): void {
    invariant(this.isWhole, 'only a whole state is suspended');
    this.#replica.onStateDiscarded();
  }

  /** Marks the state as missing, because another member's state begins to replace it. */
  replace(): void {
    invariant(!this.isInstalling, 'a decided snapshot is not replaced');
    this.#replica.onStateDiscarded();
    if (!this.#isMissing) this.#hasFormerRecords = !this.hasDiverged;
    this.#isSpooling = false;
    this.#divergedInTerm = undefined;
    this.#isMissing = true;
    this.#old = undefined;
  }

  /**
   * Decides for a snapshot by a checkpoint, and then continues the log from there. Without a spool the engines hold all of it, and
   * `done` gets whether it was installed. With one the state stays missing until `endReplay`.
   */
  install(snapshot: SnapshotMetadata, spool: DecidedSpool | undefined, done: (ok: boolean) => void): void {
    const replica = this.#replica;
    const { host, core, logNumber } = replica;
    const { baseIndex: index, baseTerm: term } = snapshot;
    invariant(
      this.#isMissing && !this.isInstalling,
      'a snapshot is decided once, for a state that was given up',
    );
    this.#isMissing = spool !== undefined;
    this.#spool = spool;
    // A primary can be appointed with any log, and would then lead with a state that is ahead of it.
    const isRestoring = spool !== undefined || core.primary !== undefined;
    if (isRestoring) core.setRestoring?.(true);
    this.#installing = snapshot;
    this.appliedIndex = index;
    host.checkpointer.request(() => {
      if (replica.failed) return;
      replica.guard(() => {
        this.#installing = undefined;
        const plan = core.planRestore(index, term);
        if (plan === 'ignore') {
          invariant(!isRestoring, 'the log of a restoring member continues from its snapshot');
          // This log begins after the snapshot, or this node leads by now. So the state still has to arrive.
          this.#isMissing = true;
          done(false);
          return;
        }
        this.#snapshotIndex = index;
        if (plan === 'reset-log') {
          host.log.resetTo(logNumber, index, term);
          this.committed.clear();
        }
        core.restore(index, term, snapshot.configuration);
        this.durableIndex = index;
        if (spool === undefined) {
          if (isRestoring) core.setRestoring?.(false);
          done(true);
        }
        host.driver.markDirty(replica);
      });
    });
  }

  endReplay(isInstalled: boolean): void {
    invariant(this.spoolToReplay !== undefined, 'a replay follows the decision for its spool');
    this.#spool = undefined;
    this.#isMissing = !isInstalled;
  }

  /** Marks the state as missing, because it reflects entries that the group has lost. The log stays as it is. */
  discard(): void {
    invariant(
      !this.isSuspended && this.#spool === undefined,
      'a state that a spool rests on is not discarded',
    );
    this.#replica.onStateDiscarded();
    this.#isMissing = true;
    this.#old = undefined;
    this.#hasFormerRecords = false;
  }

  /**
   * Drops the state, because the leader lacks entries that it reflects: most members have lost them in a power failure. The
   * leader's state must replace it.
   */
  drop(): void {
    const replica = this.#replica;
    const { host, core, groupLog } = replica;
    this.discard();
    this.#isDropping = true;
    host.checkpointer.request(() => {
      if (replica.failed) return;
      replica.guard(() => {
        this.#isDropping = false;
        this.committed.clear();
        if (core.losses?.isLogVoid === true) host.log.resetTo(replica.logNumber, 0, 0);
        core.losses?.forgetState();
        this.appliedIndex = groupLog.firstIndex() - 1;
        this.durableIndex = this.appliedIndex;
        host.driver.markDirty(replica);
      });
    });
  }

  /** Returns the note that a checkpoint records. `metadata` is the state's metadata: everything except keys and values. */
  note(metadata: Buffer): GroupNote {
    const { core } = this.#replica;
    // The engines still hold this state, and a later start must know it.
    if (this.#old !== undefined)
      return {
        appliedIndex: this.#old.index,
        appliedTerm: this.#old.term,
        snapshotIndex: this.#snapshotIndex,
        configuration: core.configurationAt(this.appliedIndex),
        stateMissing: false,
        metadata,
      };
    invariant(
      this.#spool === undefined || this.#isMissing,
      'a state that needs its spool is not recorded as whole',
    );
    invariant(!this.isSuspended || this.isWhole, 'a suspended state is recorded as whole');
    const installed = this.#installing;
    return {
      appliedIndex: this.appliedIndex,
      appliedTerm: this.#appliedTerm,
      configuration: installed?.configuration ?? core.configurationAt(this.appliedIndex),
      stateMissing: this.#isMissing,
      metadata,
      snapshotIndex: installed?.baseIndex ?? this.#snapshotIndex,
      spool: this.#spool,
    };
  }

  /** Called when a checkpoint with this note is durable. Returns whether the log continues from it. */
  checkpointed(note: GroupNote): boolean {
    if (note.stateMissing || this.isPaused) return false;
    this.durableIndex = Math.max(this.durableIndex, note.appliedIndex);
    return true;
  }
}

/** The note of a node that was never a member. */
export function noteWithoutMembership(metadata: Buffer): GroupNote {
  return {
    appliedIndex: 0,
    appliedTerm: 0,
    configuration: EMPTY_CONFIGURATION,
    stateMissing: true,
    metadata,
  };
}
