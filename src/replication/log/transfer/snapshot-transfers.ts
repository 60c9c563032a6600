/**
 * The outgoing and incoming snapshots of one replica.
 *
 * Invariant: the log is kept from the base index of every outgoing snapshot on.
 */
import { ByteReader } from '../../../base/encoding/bytes.js';
import { decode } from '../../../base/encoding/codec.js';
import { MESSAGE } from '../../../peers/frame.js';
import type { NodeId } from '../../../protocol/log-core.js';
import { chooseLogBase, type LogOwner } from '../replica/log-base.js';
import type { ReplicaHost } from '../replica/replica-host.js';
import { SNAPSHOT_ACKNOWLEDGEMENT, SNAPSHOT_MESSAGE } from './snapshot-codec.js';
import { type ReceivingReplica, SnapshotReceiver } from './snapshot-receiver.js';
import { type SendingReplica, SnapshotSender } from './snapshot-sender.js';

/** The view of a replica that its outgoing and incoming snapshots use. */
export interface SnapshotReplica extends ReceivingReplica, SendingReplica, LogOwner {
  readonly host: ReplicaHost;
  /** Whether the state must not be sent to other members right now. */
  readonly isStateWithheld: boolean;
  encodeMetadata(): Buffer;
  getTerm(index: number): number;
  /** Called when an outgoing snapshot has ended. The peer has the state as of `index`, which is undefined if the snapshot failed. */
  snapshotFinished(peer: NodeId, index: number | undefined): void;
}

const REQUEST_INTERVAL_MS = 1000;
const NO_METADATA = Buffer.alloc(0);

export class SnapshotTransfers {
  readonly #replica: SnapshotReplica;
  readonly #senders = new Map<NodeId, SnapshotSender>();
  readonly #receiver: SnapshotReceiver;
  #nextRequestMs = 0;

  constructor(replica: SnapshotReplica) {
    this.#replica = replica;
    this.#receiver = new SnapshotReceiver(replica);
  }

  /** The highest index that no outgoing snapshot needs. */
  get compactableIndex(): number {
    let index = Number.MAX_SAFE_INTEGER;
    for (const sender of this.#senders.values()) index = Math.min(index, sender.baseIndex);
    return index;
  }

  send(peer: NodeId, term: number, knownIndex = 0): void {
    const replica = this.#replica;
    const { host } = replica;
    if (this.#senders.has(peer)) return;
    const isForLog = replica.stateRemainder !== undefined && host.memberIds.isLogNode(peer);
    const baseIndex = isForLog ? chooseLogBase(replica, knownIndex) : replica.appliedIndex;
    if (replica.stateMissing || replica.isStateWithheld || baseIndex === undefined) {
      replica.snapshotFinished(peer, undefined);
      return;
    }
    const sender = new SnapshotSender(replica, peer, term, {
      metadata: isForLog ? NO_METADATA : replica.encodeMetadata(),
      baseIndex,
      baseTerm: replica.getTerm(baseIndex),
      configuration: replica.core.configurationAt(baseIndex),
    });
    this.#senders.set(peer, sender);
    sender.begin(host.env.clock.monotonicMs());
  }

  get isReceiving(): boolean {
    return this.#receiver.isActive;
  }

  isSendingTo(peer: NodeId): boolean {
    return this.#senders.has(peer);
  }

  /**
   * Handles a member's request for the state. Returns false if the state here is not newer than the member's, which then has to
   * ask again.
   */
  requested(from: NodeId, body: Buffer, term: number): boolean {
    const knownIndex = new ByteReader(body).varint();
    // A member that asks is not receiving anything. It may have restarted and forgotten the snapshot in progress.
    const sender = this.#senders.get(from);
    if (sender?.isUnheard(this.#replica.host.env.clock.monotonicMs()) === true) this.#finish(from, undefined);
    if (this.#replica.appliedIndex <= knownIndex) return false;
    this.send(from, term, knownIndex);
    return true;
  }

  receive(from: NodeId, body: Buffer): void {
    this.#receiver.receive(from, body);
  }

  receiveAcknowledgement(from: NodeId, body: Buffer): void {
    const acknowledgement = decode(SNAPSHOT_ACKNOWLEDGEMENT, body);
    const sender = this.#senders.get(from);
    if (sender?.snapshotId !== acknowledgement.snapshotId) {
      this.#sendGone(from, acknowledgement.snapshotId);
      return;
    }
    sender.acknowledged(acknowledgement, this.#replica.host.env.clock.monotonicMs());
    this.#reap(from, sender);
  }

  /** Tells a member that it has to ask for another snapshot. */
  #sendGone(to: NodeId, snapshotId: number): void {
    const { host, logNumber } = this.#replica;
    const writer = host.peers.beginMessage(to, MESSAGE.snapshot, logNumber);
    if (writer === undefined) return;
    SNAPSHOT_MESSAGE.write(writer, { kind: 'gone', snapshotId, term: this.#replica.status().term });
    host.peers.endMessage(to);
    host.driver.schedule();
  }

  tick(nowMs: number): void {
    this.#receiver.tick(nowMs);
    for (const [peer, sender] of this.#senders) {
      sender.tick(nowMs);
      this.#reap(peer, sender);
    }
  }

  /** Asks the leader for a state from time to time, unless a snapshot is in progress. Returns whether a request was sent. */
  seek(leader: NodeId, nowMs: number): boolean {
    if (nowMs < this.#nextRequestMs || this.#receiver.isActive) return false;
    this.#nextRequestMs = nowMs + REQUEST_INTERVAL_MS;
    this.#receiver.requestSnapshot(leader);
    return true;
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
    this.#senders.delete(peer);
    this.#replica.snapshotFinished(peer, index);
  }
}
