/**
 * The snapshots that one replica sends to other members (`snapshot-sender.ts`).
 *
 * Invariant: the log is kept from the base index of every outgoing snapshot on.
 */
import { decode } from '../../../base/encoding/codec.js';
import { invariant } from '../../../base/errors.js';
import { MESSAGE } from '../../../peers/frame.js';
import type { LogCore, NodeId } from '../../../protocol/log-core.js';
import type { GroupLog } from '../../../wal/types.js';
import type { MemberId } from '../leadership/member-ids.js';
import type { ReplicaPolicy } from '../policy/replica-policy.js';
import { chooseLogBase } from '../replica/log-base.js';
import { SnapshotAdmission } from '../replica/snapshot-admission.js';
import type { ReplicaState } from '../replica/state/replica-state.js';
import { decodeSnapshotRequest, SNAPSHOT_ACKNOWLEDGEMENT, SNAPSHOT_MESSAGE } from './snapshot-codec.js';
import { type SendingReplica, SnapshotSender } from './snapshot-sender.js';

export interface OutgoingSnapshotsOptions extends SendingReplica {
  readonly core: Pick<LogCore, 'configurationAt' | 'status' | 'primary' | 'snapshotFinished'>;
  readonly groupLog: Pick<GroupLog, 'firstIndex' | 'term'>;
  readonly policy: Pick<ReplicaPolicy, 'revocable'>;
  readonly state: Pick<ReplicaState, 'appliedIndex' | 'rules' | 'hasBacklog'>;
  /** Returns whether the member only keeps the log. */
  readonly isReserve: (member: MemberId) => boolean;
  readonly isComplete: () => boolean;
  /** Returns whether the state must not be sent right now. */
  readonly isWithheld: () => boolean;
  readonly encodeMetadata: () => Buffer;
  /** Adds an entry without an effect. */
  readonly moveOn: () => void;
  readonly onComplete: () => void;
  readonly wake: () => void;
}

const NO_METADATA = Buffer.alloc(0);

export class OutgoingSnapshots {
  readonly admission: SnapshotAdmission;
  readonly #options: OutgoingSnapshotsOptions;
  readonly #senders = new Map<NodeId, SnapshotSender>();

  constructor(options: OutgoingSnapshotsOptions) {
    this.#options = options;
    this.admission = new SnapshotAdmission({ ...options, memberIds: options.host.memberIds });
  }

  /** The highest index that no outgoing snapshot needs. */
  get compactableIndex(): number {
    let index = Number.MAX_SAFE_INTEGER;
    for (const sender of this.#senders.values()) index = Math.min(index, sender.baseIndex);
    return index;
  }

  isSendingTo(peer: NodeId): boolean {
    return this.#senders.has(peer);
  }

  /** Called when the core has found that a member needs entries which the log no longer has. */
  needed(member: MemberId, term: number): void {
    const { host, core } = this.#options;
    const node = host.memberIds.getNodeId(member);
    if (node === undefined || !this.admission.admits(member)) core.snapshotFinished(member, undefined);
    else this.#send(node, term, 0);
  }

  /** Handles a member's request for the state, on the leader. */
  requested(from: NodeId, body: Buffer, term: number): void {
    const { host, state, policy, isReserve, moveOn, wake } = this.#options;
    const member = host.memberIds.getMemberId(from);
    const { knownIndex, report } = decodeSnapshotRequest(body);
    const takesEarly = isReserve(member) || this.admission.unsettledImport.noteRequest(member, report);
    if (this.admission.unsettledImport.isHeld) wake();
    if (!this.admission.admits(member, { takesEarly })) return;
    // A member that asks is not receiving anything. It may have restarted and forgotten the snapshot in progress.
    if (this.#senders.get(from)?.isUnheard(host.env.clock.monotonicMs()) === true)
      this.#finish(from, undefined);
    // A member does not accept a state as of an entry that it has already applied.
    if (state.appliedIndex > knownIndex) this.#send(from, term, knownIndex);
    else {
      if (state.hasBacklog || policy.revocable?.waitsForMajority === true) this.admission.noteTooOld();
      if (!state.hasBacklog) moveOn();
    }
    wake();
  }

  #send(peer: NodeId, term: number, knownIndex: number): void {
    const { host, core, groupLog, state, isReserve, isWithheld, encodeMetadata } = this.#options;
    if (this.#senders.has(peer)) return;
    const isForLog = isReserve(host.memberIds.getMemberId(peer));
    const baseIndex = isForLog ? this.#chooseLogBase(knownIndex) : state.appliedIndex;
    if (!state.rules.mayServe || isWithheld() || baseIndex === undefined) {
      this.#finish(peer, undefined);
      return;
    }
    invariant(baseIndex >= groupLog.firstIndex() - 1, 'the log continues from the base of a snapshot');
    const sender = new SnapshotSender(this.#options, peer, term, {
      metadata: isForLog ? NO_METADATA : encodeMetadata(),
      baseIndex,
      baseTerm: Math.max(0, groupLog.term(baseIndex)),
      configuration: core.configurationAt(baseIndex),
    });
    this.#senders.set(peer, sender);
    sender.begin(host.env.clock.monotonicMs());
  }

  #chooseLogBase(knownIndex: number): number | undefined {
    const { host, core, groupLog, state } = this.#options;
    const { appliedIndex } = state;
    const isSendingTo = (node: NodeId): boolean => this.isSendingTo(node);
    return chooseLogBase(
      { host, groupLog, appliedIndex, status: () => core.status(), isSendingTo },
      knownIndex,
    );
  }

  acknowledged(from: NodeId, body: Buffer): void {
    const acknowledgement = decode(SNAPSHOT_ACKNOWLEDGEMENT, body);
    this.#dropOvertaken();
    const sender = this.#senders.get(from);
    if (sender?.snapshotId !== acknowledgement.snapshotId) {
      this.#sendGone(from, acknowledgement.snapshotId);
      return;
    }
    sender.acknowledged(acknowledgement, this.#options.host.env.clock.monotonicMs());
    this.#reap(from, sender);
  }

  /** Tells a member that it has to ask for another snapshot. */
  #sendGone(to: NodeId, snapshotId: number): void {
    const { host, core, logNumber } = this.#options;
    const writer = host.peers.beginMessage(to, MESSAGE.snapshot, logNumber);
    if (writer === undefined) return;
    SNAPSHOT_MESSAGE.write(writer, { kind: 'gone', snapshotId, term: core.status().term });
    host.peers.endMessage(to);
    host.driver.schedule();
  }

  /** The slots of an early snapshot must reflect no entry after its base, since the member may keep other entries there. */
  #dropOvertaken(): void {
    const { host, policy, state, isReserve } = this.#options;
    if (policy.revocable === undefined) return;
    for (const [peer, { hasEarlierTerm, baseIndex }] of this.#senders)
      if (hasEarlierTerm && baseIndex < state.appliedIndex && !isReserve(host.memberIds.getMemberId(peer)))
        this.#finish(peer, undefined);
  }

  tick(nowMs: number): void {
    this.#dropOvertaken();
    for (const [peer, sender] of this.#senders) {
      sender.tick(nowMs);
      this.#reap(peer, sender);
    }
  }

  /** Called when the term has changed, or this node does not lead any more. */
  abandon(): void {
    this.#senders.clear();
  }

  #reap(peer: NodeId, { state, baseIndex }: SnapshotSender): void {
    if (state !== 'sending') this.#finish(peer, state === 'done' ? baseIndex : undefined);
  }

  /** Ends an outgoing snapshot. The peer has the state as of `index`, which is undefined if the snapshot failed. */
  #finish(peer: NodeId, index: number | undefined): void {
    const { host, core, onComplete, wake } = this.#options;
    this.#senders.delete(peer);
    if (index !== undefined) onComplete();
    core.snapshotFinished(host.memberIds.getMemberId(peer), index);
    wake();
  }
}
