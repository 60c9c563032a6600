/**
 * Receives the slots of one transfer from another member (`slot-sender.ts`). `slot-fetcher.ts` decides which member to ask for
 * which slots.
 *
 * Invariants:
 * - chunks are installed in order, each when the target allows it. At most one window of chunks waits;
 * - the sender waits for the disk here: the amount of data that is not written back yet is bounded.
 */

import type { ByteReader } from '../../../base/encoding/bytes.js';
import { invariant } from '../../../base/errors.js';
import { MESSAGE } from '../../../peers/frame.js';
import type { NodeId } from '../../../protocol/log-core.js';
import { readSalvagePart } from '../../../store/slots/salvaged-records.js';
import type { ReplicaHost } from '../replica/replica-host.js';
import type { SlotSalvagePart } from './slot-salvager.js';
import { CONTENT, SLOT_PROGRESS, type SlotChunk } from './slot-transfer-codec.js';

/** While chunks wait here, the sender gets a message at this interval, so that it does not give up. */
const KEEPALIVE_MS = 500;

/** The replica that receives the slots. It ignores slots that it does not need any more. */
export interface SlotTarget {
  /** Returns whether the chunk can be installed now. */
  mayInstall(chunk: SlotChunk): boolean;
  /** Called before a chunk is installed. Returns false if the sender's log has diverged from this one. */
  beforeInstall(chunk: SlotChunk): boolean;
  /** A sender that meets a damaged record leaves out the rest of the slot, so the last part may never come. */
  installPart(slot: number, part: Buffer, isLast: boolean): void;
  /** Called after the last part. The slot is as of entry `reflects`. */
  onSlotInstalled(slot: number, reflects: number, history: Buffer): void;
  slotLeft(slot: number): void;
  /** Called after each chunk. */
  onChunkInstalled(): void;
  /** Receives the records that the sender could salvage from slots that are missing there too. */
  installSalvage(from: NodeId, chunk: SlotChunk, parts: readonly SlotSalvagePart[]): void;
}

export class SlotReceiver {
  readonly #logNumber: number;
  readonly #host: ReplicaHost;
  readonly #target: SlotTarget;
  readonly from: NodeId;
  readonly transferId: number;
  /** Chunks that have arrived and are not installed yet. */
  #waiting: SlotChunk[] = [];
  #next = 0;
  /** The sender has been told that the chunks before this one are installed. It sends up to one window beyond that. */
  #acknowledged = 0;
  #nextKeepaliveMs = 0;
  lastHeardMs: number;
  readonly begunAtMs: number;
  lastInstalledMs: number;
  /** Whether the sender has sent a slot to its end, or said that one has left. Earlier parts are no progress. */
  hasCompletedSlot = false;
  hasSentSalvage = false;
  /** Whether only recent changes of the slot are left to transfer. */
  hasNearlyAll = false;
  isOver = false;

  constructor(logNumber: number, host: ReplicaHost, from: NodeId, target: SlotTarget) {
    this.#logNumber = logNumber;
    this.#host = host;
    this.#target = target;
    this.from = from;
    this.transferId = host.env.random.integer(0x7fffffff) + 1;
    this.begunAtMs = host.env.clock.monotonicMs();
    this.lastHeardMs = this.begunAtMs;
    this.lastInstalledMs = this.begunAtMs;
  }

  /** Whether any chunk has arrived. */
  get hasJoined(): boolean {
    return this.#next + this.#waiting.length > 0;
  }

  /** The index that the sender had applied for the chunk that waits here, or 0. */
  get waitingIndex(): number {
    return this.#waiting[0]?.index ?? 0;
  }

  receive(chunk: SlotChunk): void {
    this.lastHeardMs = this.#host.env.clock.monotonicMs();
    if (chunk.number === this.#next + this.#waiting.length) {
      this.#waiting.push(chunk);
      this.take();
    }
    // A repeated chunk is acknowledged again, because the first acknowledgement was lost.
    else if (this.#waiting.length === 0) this.#acknowledge();
  }

  /** Installs the waiting chunks, as far as the target allows it. */
  take(): void {
    const before = this.#next;
    for (let chunk = this.#waiting[0]; chunk !== undefined; chunk = this.#waiting[0]) {
      if (!this.#target.mayInstall(chunk)) break;
      invariant(chunk.number === this.#next, 'chunks are installed in order');
      this.#waiting.shift();
      this.#next++;
      this.isOver = chunk.isLast;
      this.#installChunk(chunk);
    }
    if (this.#next === before) return;
    this.lastInstalledMs = this.#host.env.clock.monotonicMs();
    this.#acknowledge();
  }

  tick(nowMs: number): void {
    this.take();
    const isHeldBack = this.#waiting.length > 0 || this.#acknowledged < this.#next;
    if (!isHeldBack) return;
    this.lastHeardMs = nowMs;
    if (this.#host.checkpointer.mayApplyNext() || nowMs >= this.#nextKeepaliveMs) this.#acknowledge();
  }

  #installChunk(chunk: SlotChunk): void {
    if (!this.#target.beforeInstall(chunk)) {
      this.isOver = true;
      return;
    }
    const { reader } = chunk;
    const salvage: SlotSalvagePart[] = [];
    for (let left = reader.u32(); left > 0; left--) {
      const slot = reader.u16();
      const content = reader.u8();
      if (content === CONTENT.salvage) salvage.push({ slot, part: readSalvagePart(reader) });
      else this.#installSlot(slot, content, reader);
    }
    reader.end();
    this.hasSentSalvage ||= salvage.length > 0;
    if (salvage.length > 0) this.#target.installSalvage(this.from, chunk, salvage);
    this.#target.onChunkInstalled();
  }

  #installSlot(slot: number, content: number, reader: ByteReader): void {
    const isLast = content !== CONTENT.part && content !== CONTENT.nearlyAll;
    this.hasCompletedSlot ||= isLast;
    if (content === CONTENT.left) {
      this.#target.slotLeft(slot);
      return;
    }
    if (content !== CONTENT.same) this.#target.installPart(slot, reader.raw(reader.u32()), isLast);
    this.hasNearlyAll = content !== CONTENT.part;
    if (isLast) this.#target.onSlotInstalled(slot, reader.varint(), reader.bytes());
  }

  /** Sends an acknowledgement. For backpressure, it does not advance while the local disk is behind. */
  #acknowledge(): void {
    const { peers, driver, env } = this.#host;
    if (this.isOver || this.#host.checkpointer.mayApplyNext()) this.#acknowledged = this.#next;
    this.#nextKeepaliveMs = env.clock.monotonicMs() + KEEPALIVE_MS;
    const writer = peers.beginMessage(this.from, MESSAGE.slotProgress, this.#logNumber);
    if (writer === undefined) return;
    SLOT_PROGRESS.write(writer, { transferId: this.transferId, next: this.#acknowledged });
    peers.endMessage(this.from);
    driver.schedule();
  }
}
