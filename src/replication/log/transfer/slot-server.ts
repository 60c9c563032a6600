/**
 * Serves requests for slots (`slot-sender.ts`), both from other members of this group and from members of the target groups of
 * slot migrations. There is at most one transfer to each member of this group, and one for each slot to each member of another
 * group.
 *
 * Invariants:
 * - the state here must be as new as the requesting member needs, or must have ended with the same change;
 * - all transfers end before the state here is replaced.
 */
import { decode } from '../../../base/encoding/codec.js';
import { LIMITS } from '../../../base/limits.js';
import type { NodeId } from '../../../protocol/log-core.js';
import { isSameChange } from '../../../store/slots/missing-slots.js';
import type { SlotReplica } from './slot-replica.js';
import { NO_USABLE_STATE, SlotSender } from './slot-sender.js';
import { SLOT_PROGRESS, SLOT_REQUEST, type SlotRequest } from './slot-transfer-codec.js';

type ServerReplica = Pick<
  SlotReplica,
  | 'logNumber'
  | 'host'
  | 'machine'
  | 'appliedIndex'
  | 'isReady'
  | 'hasOldState'
  | 'hasApplied'
  | 'getTerm'
  | 'hasNoRecords'
  | 'keepsLastCopy'
>;

export class SlotServer {
  readonly #replica: ServerReplica;
  /** The active transfers, keyed by receiver and transfer id. */
  readonly #senders = new Map<string, SlotSender>();
  /** The name of the latest transfer for each purpose. */
  readonly #latest = new Map<string, string>();

  constructor(replica: ServerReplica) {
    this.#replica = replica;
  }

  /** Handles a member's request for slots. The response may contain none. */
  handleRequest(from: NodeId, body: Buffer): void {
    const request = decode(SLOT_REQUEST, body);
    const { host, isReady, appliedIndex } = this.#replica;
    const { movement, transferId } = request;
    const name = toTransferKey(from, transferId);
    if (movement !== undefined) {
      this.#senders.get(name)?.repeated(request, host.env.clock.monotonicMs());
      // A repeated request never starts a transfer. If the transfer is no longer known here, the requester has to start a new one.
      if (this.#senders.has(name) || movement.isRepeated) return;
    }
    // Earlier responses are still queued for this member.
    if (host.peers.queuedBytes(from) > LIMITS.maxSlotWindowBytes) return;
    const purpose = toPurposeKey(from, request);
    this.#end(this.#latest.get(purpose));
    this.#latest.set(purpose, name);
    const unchangedIndex = movement === undefined ? this.#findUnchangedIndex(request) : undefined;
    const isNewEnough = isReady && (movement !== undefined || appliedIndex >= request.since);
    // The leader salvages a slot only when every member has responded, and this one may not catch up for a long time. A new
    // member gets its state only after the salvage.
    const { keepsLastCopy, hasNoRecords } = this.#replica;
    if (request.wantsSalvage && !isNewEnough && (keepsLastCopy || hasNoRecords)) {
      this.#senders.set(name, new SlotSender(this.#replica, from, request, NO_USABLE_STATE));
      return;
    }
    const slots = unchangedIndex !== undefined || isNewEnough ? request.slots : [];
    const wantsSalvage = request.wantsSalvage && isNewEnough;
    this.#senders.set(
      name,
      new SlotSender(this.#replica, from, { ...request, slots, wantsSalvage }, unchangedIndex),
    );
  }

  #end(name = ''): void {
    this.#senders.get(name)?.end();
    this.#senders.delete(name);
  }

  get isBusy(): boolean {
    return this.#senders.size > 0;
  }

  /** Returns `since` if the state here is an old one that no entry up to `since` has changed, and otherwise undefined. */
  #findUnchangedIndex({ since, lastChange }: SlotRequest): number | undefined {
    const { hasOldState, machine } = this.#replica;
    return hasOldState && isSameChange(machine.lastChange, lastChange) ? since : undefined;
  }

  acknowledged(from: NodeId, body: Buffer): void {
    const { transferId, next } = decode(SLOT_PROGRESS, body);
    const name = toTransferKey(from, transferId);
    const sender = this.#senders.get(name);
    if (sender === undefined) return;
    sender.acknowledged(next, this.#replica.host.env.clock.monotonicMs());
    if (sender.isOver) this.#senders.delete(name);
  }

  tick(nowMs: number): void {
    for (const [name, sender] of this.#senders) if (!sender.tick(nowMs)) this.#end(name);
    if (this.#senders.size === 0) this.#latest.clear();
  }

  /** Called before the state here is replaced. */
  endAll(): void {
    for (const sender of this.#senders.values()) sender.abort();
    this.#senders.clear();
    this.#latest.clear();
  }
}

/** Returns the purpose of a transfer. A new transfer replaces the previous one with the same purpose. */
function toPurposeKey(receiver: NodeId, { movement, slots }: SlotRequest): string {
  return movement === undefined ? receiver : `${receiver}/${movement.logNumber}/${slots[0]?.slot}`;
}

function toTransferKey(receiver: NodeId, transferId: number): string {
  return `${receiver}/${transferId}`;
}
