/**
 * Sends slots to another member of the group, which has asked for them (`slot-fetcher.ts`).
 *
 * Commands keep changing a slot while it is sent in parts. At the end the receiver has the slot as of one entry of the log, and
 * learns which entry that is. A slot that is missing here, or has damaged records, is left out: the receiver asks another member
 * for it.
 *
 * A slot that moves to another group goes to the members of that group in the same way. The last part waits until the slot is
 * frozen, and reflects the freeze.
 *
 * Invariant: the window is bounded. At most `WINDOW_CHUNKS` chunks are unacknowledged, and no chunk is added when they exceed
 * `LIMITS.maxSlotWindowBytes`. Unacknowledged chunks are kept, and sent again after a silence.
 */

import { PartsWriter } from '../../../base/encoding/parts-writer.js';
import { invariant } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { TimeBudget } from '../../../base/time-budget.js';
import { unlessDamaged } from '../../../engine/repair/damage.js';
import { writeBucket } from '../../../keyspace/bucket-codec.js';
import { MESSAGE } from '../../../peers/frame.js';
import type { NodeId } from '../../../protocol/log-core.js';
import type { SlotStream } from '../../../store/machine/roles.js';
import { SalvageReader } from '../../../store/slots/salvaged-records.js';
import { OutboxMark } from './outbox-mark.js';
import type { SlotReplica } from './slot-replica.js';
import { FINGERPRINT_SHARE } from './slot-summaries.js';
import { CONTENT, SLOT_PROGRESS, type SlotRequest, type WantedSlot } from './slot-transfer-codec.js';

type SenderReplica = Pick<
  SlotReplica,
  'logNumber' | 'host' | 'machine' | 'appliedIndex' | 'hasApplied' | 'getTerm'
>;

const WINDOW_CHUNKS = 4;
/**
 * Reading an empty slot takes time but adds almost no bytes. Without this limit one request reads all slots of a group at once, the
 * receiver times out and asks again, and the repeated requests keep a slow node from doing anything else.
 */
const MAX_SLOTS_PER_CHUNK = 128;
const RESEND_MS = 1000;
const GIVE_UP_MS = 15_000;

interface SentChunk {
  readonly number: number;
  readonly parts: readonly Buffer[];
  readonly sizeBytes: number;
}

/** The metadata that follows the last part of a slot. */
interface SlotState {
  /** The slot is as of this entry. */
  readonly reflects: number;
  readonly history: Buffer;
}

/** With this index as `asOf`, the sender reports for each slot that it has no records to salvage. */
export const NO_USABLE_STATE = -1;

const NO_HISTORY = Buffer.alloc(0);

export class SlotSender {
  readonly #replica: SenderReplica;
  readonly peer: NodeId;
  #request: SlotRequest;
  /** Set if the state is an old one that no entry up to this one has changed. */
  readonly #asOf: number | undefined;
  readonly #outbox: OutboxMark;
  readonly #time: TimeBudget;
  #unacknowledged: SentChunk[] = [];
  #unacknowledgedBytes = 0;
  #nextNumber = 0;
  /** Position of the next slot in the request. */
  #nextSlot = 0;
  /** The slot that has been partly sent. */
  #open: { readonly stream: SlotStream; state: SlotState | undefined } | undefined;
  /** The reader for a partly sent slot that is missing here, of which only salvaged records are sent. */
  #salvageReader: SalvageReader | undefined;
  #lastHeardMs: number;
  #lastSentMs: number;

  constructor(replica: SenderReplica, peer: NodeId, request: SlotRequest, asOf: number | undefined) {
    this.#replica = replica;
    this.peer = peer;
    this.#request = request;
    this.#asOf = asOf;
    this.#outbox = new OutboxMark(replica.host.peers, peer);
    this.#time = new TimeBudget(replica.host.env.clock, FINGERPRINT_SHARE);
    this.#lastHeardMs = replica.host.env.clock.monotonicMs();
    this.#lastSentMs = this.#lastHeardMs;
    this.#fill();
  }

  get transferId(): number {
    return this.#request.transferId;
  }

  get isOver(): boolean {
    return this.#isAllSent && this.#unacknowledged.length === 0;
  }

  get #isAllSent(): boolean {
    return this.#nextNumber > 0 && this.#nextSlot >= this.#request.slots.length;
  }

  /** Handles a repeated request: the receiver is waiting for the end of a slot, which may have been frozen since. */
  repeated(request: SlotRequest, nowMs: number): void {
    this.#request = request;
    this.#lastHeardMs = nowMs;
    this.#fill();
    // Without the freeze this member may be cut off from its group, so it stays silent and the receiver asks another one.
    if (request.since === 0 || this.#mayEnd) this.#sendKeepalive();
  }

  /** The number of the receiver's log. */
  get #logNumber(): number {
    return this.#request.movement?.logNumber ?? this.#replica.logNumber;
  }

  /** Whether the slot can be sent to its end. A migrating slot must be frozen first, which the request confirms. */
  get #mayEnd(): boolean {
    const { movement, since, slots } = this.#request;
    if (movement === undefined) return true;
    const wanted = slots[Math.min(this.#nextSlot, slots.length - 1)];
    if (since === 0 || wanted === undefined || !this.#replica.hasApplied(since, movement.term)) return false;
    return this.#replica.machine.slotTable.isFrozenOnNode(wanted.slot, wanted.move);
  }

  /** Whether the transfer of a migrating slot is waiting for the freeze, or for the rate limit. */
  get #isHeldBack(): boolean {
    if (this.#request.movement === undefined || this.#mayEnd) return false;
    const { host } = this.#replica;
    return (
      this.#open?.stream.isNearEnd === true || !host.slots.throttle.maySend(host.env.clock.monotonicMs())
    );
  }

  /** Records that the receiver has processed all chunks before `next`. */
  acknowledged(next: number, nowMs: number): void {
    this.#lastHeardMs = nowMs;
    this.#lastSentMs = nowMs;
    while (this.#unacknowledged.length > 0 && this.#unacknowledged[0]!.number < next)
      this.#unacknowledgedBytes -= this.#unacknowledged.shift()!.sizeBytes;
    this.#fill();
  }

  /** Resends chunks when needed. Returns false if the receiver has been silent for too long. */
  tick(nowMs: number): boolean {
    if (this.#outbox.isWaiting) {
      // The link is slow: nothing is lost, and the receiver cannot answer yet. When a link fails its queue is dropped.
      if (nowMs - this.#lastSentMs >= RESEND_MS) {
        this.#lastSentMs = nowMs;
        this.#sendKeepalive();
      }
      this.#lastHeardMs = nowMs;
      return true;
    }
    if (nowMs - this.#lastHeardMs > GIVE_UP_MS) return false;
    this.#fill();
    if (nowMs - this.#lastSentMs < RESEND_MS) return true;
    this.#lastSentMs = nowMs;
    for (const chunk of this.#unacknowledged) this.#transmit(chunk);
    return true;
  }

  /** Tells the receiver to keep waiting instead of asking another member. This small message overtakes the large ones. */
  #sendKeepalive(): void {
    const { host } = this.#replica;
    const writer = host.peers.beginMessage(this.peer, MESSAGE.slotProgress, this.#logNumber);
    if (writer === undefined) return;
    SLOT_PROGRESS.write(writer, { transferId: this.transferId, next: 0 });
    host.peers.endMessage(this.peer);
    host.driver.schedule();
  }

  end(): void {
    this.#unacknowledged = [];
    this.#endSlot();
  }

  /** Ends the transfer with an empty chunk, because a migrating slot may be frozen while its receiver waits for the rest. */
  abort(): void {
    this.end();
    if (this.#request.movement === undefined || this.#isAllSent) return;
    this.#nextSlot = this.#request.slots.length;
    this.#sendNext();
  }

  #fill(): void {
    while (
      this.#unacknowledged.length < WINDOW_CHUNKS &&
      this.#unacknowledgedBytes < LIMITS.maxSlotWindowBytes &&
      !this.#isAllSent &&
      !this.#isHeldBack
    )
      this.#sendNext();
  }

  #sendNext(): void {
    const { machine, appliedIndex } = this.#replica;
    const { slots, transferId } = this.#request;
    const writer = new PartsWriter();
    writer.varint(transferId);
    writer.varint(this.#nextNumber);
    const isLastAt = writer.lengthBytes;
    writer.u8(0);
    const index = Math.max(0, this.#asOf ?? machine.reflectedThrough(appliedIndex));
    writer.varint(index);
    writer.varint(this.#asOf === undefined ? this.#replica.getTerm(index) : 0);
    writer.varint(machine.buckets.size);
    for (const bucket of machine.buckets.values()) writeBucket(writer, bucket);
    let encoder: ((slot: number) => Buffer) | undefined;
    // Creating the encoder walks through all sessions, and most parts of a large slot do not need it.
    const encodeHistory = (slot: number): Buffer => {
      encoder ??= machine.transfers.slotHistoryEncoder();
      return encoder(slot);
    };
    const countAt = writer.lengthBytes;
    writer.u32(0);
    let count = 0;
    let needsPause = false;
    const endSlot = Math.min(slots.length, this.#nextSlot + MAX_SLOTS_PER_CHUNK);
    while (this.#nextSlot < endSlot && writer.totalBytes < LIMITS.maxFrameBytes / 2 && !needsPause) {
      const wanted = slots[this.#nextSlot]!;
      const startAt = writer.lengthBytes;
      writer.u16(wanted.slot);
      const isGiven = unlessDamaged(() => this.#writeSlot(writer, wanted, encodeHistory)) === true;
      if (isGiven) count++;
      else {
        this.#endSlot();
        writer.truncate(startAt);
      }
      const open = this.#open?.stream ?? this.#salvageReader;
      needsPause = open?.needsPause === true || this.#isHeldBack;
      if (open === undefined) this.#nextSlot++;
    }
    writer.patchU32(countAt, count);
    writer.patchU8(isLastAt, this.#nextSlot >= slots.length ? 1 : 0);
    const { totalBytes: sizeBytes } = writer;
    const chunk = { number: this.#nextNumber++, parts: writer.takeParts(), sizeBytes };
    if (this.#request.movement !== undefined) this.#replica.host.slots.throttle.noteSent(sizeBytes);
    invariant(this.#unacknowledged.length < WINDOW_CHUNKS, 'a chunk is sent only within the window');
    this.#unacknowledged.push(chunk);
    this.#unacknowledgedBytes += sizeBytes;
    this.#transmit(chunk);
  }

  /** Writes the next part of a slot. Returns false if this replica cannot send the slot now. */
  #writeSlot(
    writer: PartsWriter,
    { slot, move, fingerprint, sections }: WantedSlot,
    encodeHistory: (slot: number) => Buffer,
  ): boolean {
    const { machine } = this.#replica;
    const { movement } = this.#request;
    if (this.#asOf === NO_USABLE_STATE) {
      writer.u8(CONTENT.salvage);
      new SalvageReader(slot, { buckets: machine.slotRepairs.buckets, getAge: () => undefined }).write(
        writer,
        0,
      );
      return true;
    }
    if (movement === undefined ? !machine.slotTable.isHeldSince(slot, move) : !this.#maySend(slot, move)) {
      this.#endSlot();
      writer.u8(CONTENT.left);
      return true;
    }
    if (machine.missingSlots.has(slot)) {
      if (!this.#request.wantsSalvage) return false;
      this.#writeSalvage(writer, slot);
      return true;
    }
    // The slot may have been repaired since its first part was sent.
    this.#salvageReader = undefined;
    const stateNow = (): SlotState => ({
      reflects: this.#asOf ?? machine.transfers.getReflectedIndex(slot, this.#replica.appliedIndex),
      // A target group gets the history with the entry that imports the slot.
      history: movement === undefined ? encodeHistory(slot) : NO_HISTORY,
    });
    const isComparable = !machine.transfers.isInDoubt(slot);
    if (
      this.#open === undefined &&
      isComparable &&
      fingerprint !== 0 &&
      machine.contents.getFingerprint(slot) === fingerprint
    ) {
      writer.u8(CONTENT.same);
      writeState(writer, stateNow());
      return true;
    }
    this.#open ??= {
      stream: machine.transfers.streamSlot(slot, isComparable ? sections : []),
      state: undefined,
    };
    const { stream } = this.#open;
    invariant(stream.slot === slot, 'one slot is sent to its end before the next begins');
    const contentAt = writer.lengthBytes;
    writer.u8(CONTENT.part);
    const lengthAt = writer.lengthBytes;
    writer.u32(0);
    const partAt = writer.totalBytes;
    this.#time.run(() => stream.write(writer, LIMITS.maxFrameBytes / 2, this.#mayEnd, this.#time.hasTime));
    writer.patchU32(lengthAt, writer.totalBytes - partAt);
    invariant(
      !stream.isFixed || this.#open.state !== undefined || this.#mayEnd,
      'a migrating slot ends only after its freeze',
    );
    if (stream.isFixed) this.#open.state ??= stateNow();
    const { state } = this.#open;
    if (!stream.isDone || state === undefined) {
      if (movement !== undefined && stream.isNearEnd) writer.patchU8(contentAt, CONTENT.nearlyAll);
      return true;
    }
    writer.patchU8(contentAt, CONTENT.lastPart);
    writeState(writer, state);
    this.#open = undefined;
    return true;
  }

  #writeSalvage(writer: PartsWriter, slot: number): void {
    this.#open?.stream.end();
    this.#open = undefined;
    this.#salvageReader ??= new SalvageReader(slot, this.#replica.machine.slotRepairs);
    writer.u8(CONTENT.salvage);
    this.#salvageReader.write(writer, LIMITS.maxFrameBytes / 2);
    if (this.#salvageReader.isDone) this.#salvageReader = undefined;
  }

  /** Returns whether this node has the slot, either owned by its current group or frozen by that group for this migration. */
  #maySend(slot: number, move: number): boolean {
    const { slotTable } = this.#replica.machine;
    return (
      slotTable.isFrozenOnNode(slot, move) ||
      (slotTable.isOwnedHere(slot) && slotTable.getLatestMigration(slot) < move)
    );
  }

  #endSlot(): void {
    this.#open?.stream.end();
    this.#open = undefined;
    this.#salvageReader = undefined;
  }

  #transmit({ parts, sizeBytes }: SentChunk): void {
    const { host } = this.#replica;
    const isSent =
      sizeBytes > LIMITS.maxFrameBytes
        ? host.peers.sendLarge(this.peer, MESSAGE.slotChunk, this.#logNumber, parts)
        : host.peers.sendMessage(this.peer, MESSAGE.slotChunk, this.#logNumber, Buffer.concat(parts));
    if (isSent) this.#outbox.set();
    host.driver.schedule();
  }
}

function writeState(writer: PartsWriter, { reflects, history }: SlotState): void {
  writer.varint(reflects);
  writer.bytes(history);
}
