/**
 * Replaces the state of this member by that of the leader (`snapshot-sender.ts`). The leader sends the snapshot metadata, and the
 * slots come from any members (`slot-fetcher.ts`). The member reports success only when the new state is durable.
 *
 * Invariants:
 * - from the arrival of the metadata until the new state is durable, the state counts as missing: this member does not apply
 *   entries, answer reads, or checkpoint the state as complete;
 * - messages of an older term or of another snapshot have no effect;
 * - a state from before the beginning of the log here is rejected. The log could not continue from it, and the node could not
 *   start again with it.
 */
import { decode } from '../../../base/encoding/codec.js';
import { MESSAGE } from '../../../peers/frame.js';
import type { LogStatus, NodeId } from '../../../protocol/log-core.js';
import type { Fingerprints } from '../../../store/slots/fingerprints.js';
import type { ReplicaHost } from '../replica/replica-host.js';
import {
  PHASE,
  SNAPSHOT_ACKNOWLEDGEMENT,
  SNAPSHOT_MESSAGE,
  type SnapshotMessage,
  type SnapshotMetadata,
} from './snapshot-codec.js';

/** Interval of reports to the leader, so that it does not give up. */
const KEEPALIVE_MS = 500;

/** The part of a state that does not come with the snapshot metadata. */
export interface StateRemainder {
  /** Called when the metadata is installed. `held` has the fingerprints of the old slots. */
  beginState(from: NodeId, snapshot: SnapshotMetadata, held: Fingerprints): void;
  /** The result of the fetch; undefined while it is incomplete. */
  readonly stateProgress: { readonly reflectsIndex: number; readonly lackedSlots: number } | undefined;
  /** Called before the log continues. */
  endState(): void;
}

/** A replica whose state another one may replace. */
export interface ReceivingReplica {
  readonly logNumber: number;
  readonly host: ReplicaHost;
  /** Undefined if the state consists of its metadata alone. */
  readonly stateRemainder: StateRemainder | undefined;
  /** Entries up to this one are applied, or were applied before the state was lost. An older snapshot is of no use. */
  readonly appliedIndex: number;
  /** Whether the replica lacks a complete state. */
  readonly stateMissing: boolean;
  status(): LogStatus;
  /** Called before the old state is replaced. */
  beginSnapshot(): void;
  /** Replaces the state's metadata. Returns the fingerprints of the old slots. */
  replaceState(metadata: Buffer): Fingerprints;
  /**
   * Called when the state is complete as of the base index. Makes it durable, continues the log from there, and calls `done` with
   * the result.
   */
  installSnapshot(snapshot: SnapshotMetadata, done: (ok: boolean) => void): void;
}

interface Incoming {
  readonly from: NodeId;
  readonly snapshot: Extract<SnapshotMessage, { readonly kind: 'head' }>;
  state: 'fetching' | 'completing' | 'done';
}

export class SnapshotReceiver {
  readonly #replica: ReceivingReplica;
  #incoming: Incoming | undefined;
  #reportedPhase: number = PHASE.fetching;
  #nextKeepaliveMs = 0;

  constructor(replica: ReceivingReplica) {
    this.#replica = replica;
  }

  /**
   * Whether a snapshot is in progress. One from an earlier leader does not count, because the log of the current leader may begin
   * later.
   */
  get isActive(): boolean {
    const incoming = this.#incoming;
    if (incoming === undefined || incoming.state === 'done') return false;
    return incoming.state === 'completing' || incoming.snapshot.term >= this.#replica.status().term;
  }

  /** Asks the leader for a state that is newer than the one here. */
  requestSnapshot(leader: NodeId): void {
    const { host, logNumber, appliedIndex } = this.#replica;
    const writer = host.peers.beginMessage(leader, MESSAGE.snapshotRequest, logNumber);
    if (writer === undefined) return;
    writer.varint(appliedIndex);
    host.peers.endMessage(leader);
    host.driver.schedule();
  }

  receive(from: NodeId, body: Buffer): void {
    const message = decode(SNAPSHOT_MESSAGE, body);
    if (message.term < this.#replica.status().term) return;
    const known = this.#knownFrom(from, message);
    if (message.kind === 'head' && known === undefined && this.#incoming?.state !== 'completing')
      this.#begin({ from, snapshot: message, state: 'fetching' });
    const incoming = this.#knownFrom(from, message);
    if (incoming === undefined) return;
    if (message.kind === 'gone' && incoming.state === 'fetching') this.#incoming = undefined;
    else {
      if (message.kind === 'end' && incoming.state === 'fetching') this.#end(incoming);
      this.#acknowledge(incoming);
    }
  }

  #knownFrom(from: NodeId, { snapshotId }: SnapshotMessage): Incoming | undefined {
    const incoming = this.#incoming;
    return incoming?.from === from && incoming.snapshot.snapshotId === snapshotId ? incoming : undefined;
  }

  tick(nowMs: number): void {
    const incoming = this.#incoming;
    if (incoming === undefined || incoming.state === 'done') return;
    if (this.#getPhase(incoming) !== this.#reportedPhase || nowMs >= this.#nextKeepaliveMs)
      this.#acknowledge(incoming);
  }

  #begin(incoming: Incoming): void {
    const replica = this.#replica;
    const { from, snapshot } = incoming;
    if (snapshot.baseIndex <= replica.appliedIndex) {
      // This member is already at least as far, and says so. Otherwise the leader would repeat the snapshot instead of sending
      // entries.
      if (!replica.stateMissing) this.#sendAcknowledgement(incoming, PHASE.durable);
      return;
    }
    replica.beginSnapshot();
    this.#incoming = incoming;
    const held = replica.replaceState(snapshot.metadata);
    replica.stateRemainder?.beginState(from, snapshot, held);
  }

  #end(incoming: Incoming): void {
    this.#replica.stateRemainder?.endState();
    incoming.state = 'completing';
    this.#replica.installSnapshot(incoming.snapshot, (ok) => {
      if (this.#incoming !== incoming) return;
      if (!ok) {
        this.#incoming = undefined;
        return;
      }
      incoming.state = 'done';
      this.#acknowledge(incoming);
    });
  }

  #getPhase({ state }: Incoming): number {
    if (state === 'done') return PHASE.durable;
    const rest = this.#replica.stateRemainder;
    const isFetched = state === 'fetching' && (rest === undefined || rest.stateProgress !== undefined);
    return isFetched ? PHASE.fetched : PHASE.fetching;
  }

  /** Reports the progress. Regular reports keep the leader from giving up while slots are fetched and written. */
  #acknowledge(incoming: Incoming): void {
    this.#nextKeepaliveMs = this.#replica.host.env.clock.monotonicMs() + KEEPALIVE_MS;
    this.#reportedPhase = this.#getPhase(incoming);
    this.#sendAcknowledgement(incoming, this.#reportedPhase);
  }

  #sendAcknowledgement({ from, snapshot: { snapshotId } }: Incoming, phase: number): void {
    const { host, logNumber, stateRemainder } = this.#replica;
    const writer = host.peers.beginMessage(from, MESSAGE.snapshotAcknowledgement, logNumber);
    if (writer === undefined) return;
    const progress = stateRemainder?.stateProgress ?? { reflectsIndex: 0, lackedSlots: 0 };
    SNAPSHOT_ACKNOWLEDGEMENT.write(writer, { snapshotId, phase, ...progress });
    host.peers.endMessage(from);
    host.driver.schedule();
  }
}
