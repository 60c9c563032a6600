/**
 * The state of a replica as the log sees it: the entries that it reflects, and its row in the tables of `replica-states.ts`.
 *
 * Invariants:
 * - the state changes only by a transition of those tables;
 * - a checkpoint never records an incomplete state as a complete one;
 * - from the decision for a spool until the end of its replay, every checkpoint names the spool.
 */

import { invariant } from '../../../../base/errors.js';
import { EMPTY_CONFIGURATION } from '../../../../protocol/configuration-codec.js';
import type { LastEntry, LogCore } from '../../../../protocol/log-core.js';
import type { GroupLog } from '../../../../wal/types.js';
import type { Driven } from '../../../driver.js';
import type { DecidedSpool, GroupNote } from '../../../group-note.js';
import type { ReplicaPolicy } from '../../policy/replica-policy.js';
import type { SnapshotMetadata } from '../../transfer/snapshot-codec.js';
import type { SpaceWait } from '../../transfer/space-wait.js';
import { CommittedEntries } from '../committed-entries.js';
import type { ReplicaHost, ReplicaStart } from '../replica-host.js';
import {
  findNextState,
  type IncomingSnapshot,
  REPLICA_RULES,
  REPLICA_TRANSITIONS,
  type ReplicaCondition,
  type ReplicaEvent,
  type ReplicaRules,
} from './replica-states.js';

/** A replica as its state uses it. */
export interface StatefulReplica extends Driven {
  readonly logNumber: number;
  readonly host: ReplicaHost;
  readonly core: LogCore;
  readonly policy: ReplicaPolicy;
  readonly groupLog: GroupLog;
  readonly failed: boolean;
  getTerm(index: number): number;
  /** Ends the work that rests on the state, before that is suspended, dropped or replaced. */
  onStateDiscarded(): void;
  /** Reports the acknowledged writes that the leader lacks, before the log is given up. */
  reportDiscardedWrites(): void;
  guard(work: () => void): void;
}

function toFirstCondition({ stateMissing, oldState, spool }: ReplicaStart): ReplicaCondition {
  if (!stateMissing) return { name: 'whole' };
  if (oldState !== undefined) return { name: 'old', last: oldState };
  if (spool !== undefined) return { name: 'replaying', spool, incoming: undefined, hasFormerRecords: false };
  return { name: 'missing', hasFormerRecords: false };
}

export class ReplicaState {
  readonly #replica: StatefulReplica;
  /** Committed entries that are not applied yet. */
  readonly committed: CommittedEntries;
  appliedIndex: number;
  /** Index up to which the state is durable in the engines. */
  checkpointIndex: number;
  /** The wait lasts until a snapshot is decided, so that the status and the log do not change with each attempt. */
  spaceWait: SpaceWait | undefined;
  #current: ReplicaCondition;
  #rules: ReplicaRules;
  /**
   * Whether a new member still has to record that it belongs to the group. Without that record it would find nothing after a
   * restart, and mistake itself for a founder with an empty state.
   */
  #unrecorded: 'yes' | 'being-recorded' | 'no';
  /** The entry as of which the last snapshot replaced the state. */
  #snapshotIndex: number;
  #checked: { readonly condition: ReplicaCondition; readonly appliedIndex: number } | undefined;

  constructor(replica: StatefulReplica, start: ReplicaStart) {
    this.#replica = replica;
    this.committed = new CommittedEntries(replica.groupLog);
    this.appliedIndex = start.appliedIndex;
    this.checkpointIndex = start.appliedIndex;
    this.#current = toFirstCondition(start);
    this.#rules = REPLICA_RULES[this.#current.name];
    this.#unrecorded = start.isNewcomer ? 'yes' : 'no';
    this.#snapshotIndex = start.snapshotIndex ?? 0;
  }

  get current(): ReplicaCondition {
    return this.#current;
  }

  /** What the replica may do now. */
  get rules(): ReplicaRules {
    return this.#rules;
  }

  #transition(event: ReplicaEvent, next: ReplicaCondition): void {
    const { name } = this.#current;
    invariant(
      findNextState(event, name) === next.name,
      `'${event}' takes a replica from ${name} to ${next.name}`,
    );
    if (REPLICA_TRANSITIONS[event].endsWork) this.#replica.onStateDiscarded();
    this.#current = next;
    this.#rules = REPLICA_RULES[next.name];
    if (this.#rules.snapshot === 'decided') this.spaceWait = undefined;
  }

  get incoming(): IncomingSnapshot | undefined {
    return 'incoming' in this.#current ? this.#current.incoming : undefined;
  }

  get spool(): DecidedSpool | undefined {
    return 'spool' in this.#current ? this.#current.spool : undefined;
  }

  get hasDiverged(): boolean {
    return this.#current.name === 'diverged' || this.#current.name === 'converging';
  }

  get isDropping(): boolean {
    return this.#current.name === 'dropping' || this.#current.name === 'aborting';
  }

  /** Whether the engines hold records of a state from which this log continues, or of a later one. */
  get hasFormerRecords(): boolean {
    const current = this.#current;
    return 'hasFormerRecords' in current ? current.hasFormerRecords : !this.hasDiverged && !this.isDropping;
  }

  /** The decided snapshot, until the log continues from it. */
  get #pendingSnapshot(): SnapshotMetadata | undefined {
    const isPending = this.#rules.snapshot === 'decided' && this.#current.name !== 'replaying';
    return isPending ? this.incoming?.snapshot : undefined;
  }

  /** The last entry of the log with which this member would lead, or undefined if it has no copy. */
  get copyEnd(): LastEntry | undefined {
    if (!this.#rules.hasCopy) return undefined;
    const index = this.#replica.groupLog.lastIndex();
    const term = this.#replica.getTerm(index);
    if (this.spool === undefined || term > this.#appliedTerm) return { index, term };
    // The entries of a spool have the term of its base.
    return {
      index: Math.max(this.spool.lastIndex, term === this.#appliedTerm ? index : 0),
      term: this.#appliedTerm,
    };
  }

  get #appliedTerm(): number {
    return this.#pendingSnapshot?.baseTerm ?? this.#replica.getTerm(this.appliedIndex);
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

  /** Suspends a whole state while this snapshot is spooled. */
  beginSpooling(incoming: IncomingSnapshot): void {
    const current = this.#current;
    if (current.name === 'diverged') this.#transition('spool', { ...current, name: 'converging', incoming });
    else this.#transition('spool', { name: 'spooling', incoming });
  }

  /** Gives up what the engines hold, because this snapshot is about to replace it. */
  overwrite(incoming: IncomingSnapshot): void {
    this.#transition('overwrite', { name: 'overwriting', incoming, hasFormerRecords: this.hasFormerRecords });
  }

  /** Drops a snapshot that is not decided. A state that was suspended for it is resumed. */
  cancelSnapshot(): void {
    if (this.#rules.snapshot !== 'fetching') return;
    const current = this.#current;
    this.incoming?.download?.cancel();
    if (current.name === 'spooling') this.#transition('cancel', { name: 'whole' });
    else if (current.name === 'converging')
      this.#transition('cancel', { name: 'diverged', term: current.term });
    else this.#transition('cancel', { name: 'missing', hasFormerRecords: this.hasFormerRecords });
    this.#replica.host.driver.markDirty(this.#replica);
  }

  /** Suspends the state, because the primary lacks entries that it reflects. */
  diverge(): void {
    if (this.hasDiverged) return;
    const { incoming } = this;
    const { term } = this.#replica.core.status();
    this.#transition(
      'diverge',
      incoming ? { name: 'converging', term, incoming } : { name: 'diverged', term },
    );
  }

  /** Ends a divergence when the primary that has caused it is gone, since this may be the last copy. */
  followPrimary(): void {
    if (!('term' in this.#current)) return;
    const { leader, term } = this.#replica.core.status();
    if (leader === undefined || term !== this.#current.term) this.endDivergence();
  }

  endDivergence(): void {
    if (!this.hasDiverged) return;
    const { incoming } = this;
    this.#transition('resume', incoming ? { name: 'spooling', incoming } : { name: 'whole' });
    this.#replica.policy.revocable?.clearContradiction();
    this.#replica.host.driver.markDirty(this.#replica);
  }

  /**
   * Decides for the incoming snapshot by a checkpoint, and then continues the log from there. Without a spool the engines hold all
   * of it, and `onInstalled` is called unless the log cannot continue. With a spool the replay follows.
   */
  install(
    { from, snapshot }: IncomingSnapshot,
    spool: DecidedSpool | undefined,
    onInstalled: () => void,
  ): void {
    const replica = this.#replica;
    const { host, core, policy, logNumber } = replica;
    const { baseIndex: index, baseTerm: term } = snapshot;
    replica.reportDiscardedWrites();
    const decision = { incoming: { from, snapshot }, hasFormerRecords: this.hasFormerRecords };
    if (spool === undefined) this.#transition('install', { name: 'installing', ...decision });
    else this.#transition('decide', { name: 'deciding', spool, ...decision });
    // A primary can be appointed with any log, and would then lead with a state that is ahead of it.
    const isRestoring = spool !== undefined || policy.mayDiverge;
    if (isRestoring) policy.setRestoring(true);
    this.appliedIndex = index;
    const continueLog = (): void => {
      const plan = core.planRestore(index, term);
      // The entry may have arrived in this turn. Until the core has written it, a checkpoint would not find its term.
      if (plan === 'keep-log' && core.hasEffects() && replica.groupLog.term(index) !== term) {
        this.#afterCheckpoint(continueLog);
        return;
      }
      if (plan === 'ignore') {
        invariant(!isRestoring, 'the log of a restoring member continues from its snapshot');
        // This log begins after the snapshot, or this node leads by now. So the state still has to arrive.
        this.endSnapshot('fail');
        return;
      }
      if (spool === undefined) this.endSnapshot('complete');
      else this.#transition('complete', { name: 'replaying', spool, ...decision });
      this.#snapshotIndex = index;
      if (plan === 'reset-log') host.log.resetTo(logNumber, index, term);
      // After a primary's early snapshot the rest of a kept log is no longer committed.
      if (plan === 'reset-log' || (policy.mayDiverge && term < snapshot.term)) this.committed.clear();
      core.restore(index, term, snapshot.configuration);
      this.checkpointIndex = index;
      if (spool === undefined) {
        if (isRestoring) policy.setRestoring(false);
        onInstalled();
      }
      host.driver.markDirty(replica);
    };
    this.#afterCheckpoint(continueLog);
  }

  /** Ends the installation or the replay of a decided snapshot. */
  endSnapshot(event: 'complete' | 'fail'): void {
    if (event === 'complete') this.#replica.host.checkpointer.renewMirror();
    if (this.#current.name === 'aborting') this.#transition(event, { name: 'dropping' });
    else if (event === 'complete') this.#transition(event, { name: 'whole' });
    else this.#transition(event, { name: 'missing', hasFormerRecords: this.hasFormerRecords });
  }

  /** Marks the state as missing, because it reflects entries that the group has lost. The log stays as it is. */
  discard(): void {
    this.#transition('discard', { name: 'missing', hasFormerRecords: false });
  }

  /**
   * Drops the state, because the leader lacks entries that it reflects: most members have lost them in a power failure. The
   * leader's state must replace it.
   */
  drop(): void {
    const replica = this.#replica;
    const { host, policy, groupLog } = replica;
    replica.reportDiscardedWrites();
    this.cancelSnapshot();
    const { incoming } = this;
    this.#transition('drop', incoming ? { name: 'aborting', incoming } : { name: 'dropping' });
    this.#afterCheckpoint(() => {
      this.#transition('complete', { name: 'missing', hasFormerRecords: false });
      this.committed.clear();
      if (policy.losses.isLogVoid) host.log.resetTo(replica.logNumber, 0, 0);
      policy.losses.forgetState();
      this.appliedIndex = groupLog.firstIndex() - 1;
      this.checkpointIndex = this.appliedIndex;
      host.driver.markDirty(replica);
    });
  }

  #afterCheckpoint(work: () => void): void {
    const replica = this.#replica;
    replica.host.checkpointer.request(() => {
      if (!replica.failed) replica.guard(work);
    });
  }

  /** Returns the note that a checkpoint records. `metadata` is the state's metadata: everything except keys and values. */
  note(metadata: Buffer): GroupNote {
    const { core } = this.#replica;
    // The engines still hold this state, and a later start must know it.
    if (this.#current.name === 'old')
      return {
        appliedIndex: this.#current.last.index,
        appliedTerm: this.#current.last.term,
        snapshotIndex: this.#snapshotIndex,
        configuration: core.configurationAt(this.appliedIndex),
        stateMissing: false,
        metadata,
      };
    const pending = this.#pendingSnapshot;
    return {
      appliedIndex: this.appliedIndex,
      appliedTerm: this.#appliedTerm,
      configuration: pending?.configuration ?? core.configurationAt(this.appliedIndex),
      stateMissing: this.#rules.checkpoint !== 'whole',
      metadata,
      snapshotIndex: pending?.baseIndex ?? this.#snapshotIndex,
      spool: this.spool,
    };
  }

  /** Part of `Replica.checkInvariants`. Returns whether there was no transition since the last call. */
  checkInvariants(): boolean {
    const { appliedIndex, checkpointIndex } = this;
    const { groupLog, policy } = this.#replica;
    const { mayApply, snapshot, checkpoint } = this.#rules;
    const before = this.#checked;
    this.#checked = { condition: this.#current, appliedIndex };
    if (mayApply) {
      invariant(groupLog.firstIndex() - 1 <= checkpointIndex, 'the log continues from the checkpoint');
      invariant(checkpointIndex <= appliedIndex, 'a checkpoint reflects only applied entries');
      invariant(appliedIndex <= groupLog.lastIndex(), 'the log reaches the last applied entry');
      invariant((this.committed.next?.index ?? 0) <= appliedIndex + 1, 'no committed entry is left out');
    }
    if (before?.condition !== this.#current) return false;
    invariant(appliedIndex >= before.appliedIndex, 'no entry is applied twice');
    // A suspended state applies the rest of its log before it is set aside (`../../set-aside/last-copy.ts`).
    const mayApplyLog = policy.revocable !== undefined && snapshot === 'fetching' && checkpoint === 'whole';
    invariant(
      mayApply || mayApplyLog || appliedIndex === before.appliedIndex,
      'only a whole state applies entries',
    );
    return true;
  }

  /** Called when a checkpoint with this note is durable. Returns whether the log continues from it. */
  checkpointed(note: GroupNote): boolean {
    if (note.stateMissing || !this.#rules.mayApply) return false;
    this.checkpointIndex = Math.max(this.checkpointIndex, note.appliedIndex);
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
