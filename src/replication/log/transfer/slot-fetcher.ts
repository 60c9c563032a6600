/**
 * Fetches the slots that this replica needs from the other members of its group. There are two reasons:
 *
 * - a slot is *missing*: it cannot be read here, is wrong, or no member could send it. The log goes on
 *   meanwhile, and the slot catches up from it;
 * - this replica gets a *snapshot* (`snapshot-download.ts`), because it is new or too far behind the log. The log here waits
 *   until all slots are there.
 *
 * It does not matter who leads, or whether there is a leader. Members can fetch different slots from each other at the same time.
 * This replica asks one member at a time, and the leader last, because the leader has the most work.
 *
 * Invariants:
 * - slots come from members with the same history. Where applied entries can be lost, the sender's log must agree with the log
 *   here, and the slots of a new state come from the member that sent its snapshot metadata;
 * - when no member has a slot, the leader puts together what every member can still read of it. It waits for members that are
 *   away. Records that no member can read are lost;
 * - a member with missing slots keeps its log (`Replica.checkpointed`): otherwise members that are behind would need a snapshot
 *   from it, and lose these slots, which perhaps only they still have. For the same reason it sends no state to new members,
 *   because old members leave after they join;
 * - only a complete slot is progress. A member that breaks off in every slot counts as one that has none of them;
 * - a slot counts as repaired when a checkpoint has made it durable. After a restart before that it is missing again;
 * - only slots that were damaged on this node count as repaired, because the count tells operators to replace the disk.
 */

import { decode, encode } from '../../../base/encoding/codec.js';
import { invariant } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { MESSAGE } from '../../../peers/frame.js';
import { PeerRequests } from '../../../peers/peer-requests.js';
import type { NodeId } from '../../../protocol/log-core.js';
import type { ErasedSlots } from '../set-aside/erased-slots.js';
import { RepairStaging } from './repair-staging.js';
import { SlotReceiver, type SlotTarget } from './slot-receiver.js';
import type { SlotReplica } from './slot-replica.js';
import { type SlotSalvagePart, SlotSalvager } from './slot-salvager.js';
import { SlotSummaries } from './slot-summaries.js';
import {
  decodeSlotChunk,
  SLOT_PROGRESS,
  SLOT_REQUEST,
  type SlotChunk,
  type WantedSlot,
} from './slot-transfer-codec.js';
import type { SnapshotSlots } from './snapshot-slots.js';
import { computeRetryTime } from './space-wait.js';

type FetcherReplica = Pick<
  SlotReplica,
  | 'logNumber'
  | 'host'
  | 'machine'
  | 'appliedIndex'
  | 'isReady'
  | 'leader'
  | 'leadsSlots'
  | 'mayDiverge'
  | 'getTerm'
  | 'readPayload'
  | 'otherMembers'
>;

/** The first delay before the next round of requests, when no member could help. It grows with each round. */
const RETRY_MS = 50;
const LONGEST_RETRY_MS = 2000;
/** The timeout for a member's first response. When it expires, it is doubled and the next member is asked. */
const FIRST_TIMEOUT_MS = 1000;
const LONGEST_TIMEOUT_MS = 8000;
/** A repair waits this long for disk space, which spans several measurements of it. */
const SPACE_TIMEOUT_MS = 3000;

/** A leader hands over when slots have been missing for this long. */
const LEADS_WITHOUT_MS = 500;

/** The maximum number of slots in one request for salvaged records. */
const MAX_SALVAGE_SLOTS = 256;

interface FetchRequest {
  readonly transfer: SlotReceiver;
  readonly body: Buffer;
}

export class SlotFetcher implements SlotTarget {
  readonly #replica: FetcherReplica;
  /** For each slot, the only members that are known to have the right content. Any member may have a slot that is not listed. */
  readonly #sources = new Map<number, readonly NodeId[]>();
  #snapshot: SnapshotSlots | undefined;
  readonly staging: RepairStaging;
  readonly #summaries: SlotSummaries;
  /** At most one request is open. It has no deadline, because a transfer may take any time as long as it is not silent. */
  readonly #requests: PeerRequests<FetchRequest>;
  #transferId = 0;
  /** Position of the member to ask next. */
  #nextMemberIndex = 0;
  /** Number of consecutive empty responses. */
  #rejections = 0;
  /** Members that had none of the needed slots, and how many slots were needed then. */
  readonly #refusedBy = new Set<NodeId>();
  #refusedSlots = 0;
  /** The other members when slots were last missing. */
  #knownMembers = '';
  readonly #salvager: SlotSalvager;
  readonly #erased: ErasedSlots;
  #timeoutMs = FIRST_TIMEOUT_MS;
  #nextRequestMs = 0;
  #ledWithoutSinceMs: number | undefined;
  /** Whether fetched slots are not durable yet, and how many of them were damaged. */
  #needsCheckpoint = false;
  #undurableRepairs = 0;
  /** Slots that were damaged, and are repaired and durable. */
  repairedSlots = 0;

  constructor(replica: FetcherReplica, erased: ErasedSlots) {
    this.#replica = replica;
    this.#erased = erased;
    this.#summaries = new SlotSummaries(replica.machine, replica.host.env.clock);
    const { logNumber, host, machine } = replica;
    this.staging = new RepairStaging({
      logNumber,
      host,
      machine,
      erased,
      onOverwrite: (slot) => this.#summaries.delete(slot),
    });
    this.#salvager = new SlotSalvager(replica.machine, (slot) => erased.mayErase(slot));
    this.#requests = new PeerRequests({
      clock: host.env.clock,
      nextId: ({ transfer }) => transfer.transferId,
      send: (_id, { transfer, body }) =>
        body.length > LIMITS.maxFrameBytes
          ? host.peers.sendLarge(transfer.from, MESSAGE.slotRequest, logNumber, [body])
          : host.peers.sendMessage(transfer.from, MESSAGE.slotRequest, logNumber, body),
      onFailure: ({ transfer }) => {
        this.#nextRequestMs = transfer.begunAtMs + RETRY_MS;
      },
    });
  }

  get #transfer(): SlotReceiver | undefined {
    return this.#requests.find(this.#transferId)?.transfer;
  }

  /**
   * Declares slots missing. Returns false if there is no other member. `isCurrent` means that the content here is right, except
   * for damaged records.
   */
  repair(slots: Iterable<number>, isCurrent = false): boolean {
    if (this.#replica.otherMembers().length === 0) return false;
    this.#replica.machine.declareMissing(slots, isCurrent);
    this.#nextRequestMs = 0;
    return true;
  }

  /** Declares slots missing, each with the only nodes that are known to have its right content. */
  repairFrom(sources: ReadonlyMap<number, readonly NodeId[]>): void {
    for (const [slot, nodes] of sources) this.#sources.set(slot, nodes);
    this.repair(sources.keys());
  }

  #isRightAt(node: NodeId, slot: number): boolean {
    const sources = this.#sources.get(slot);
    if (sources === undefined || sources.includes(node)) return true;
    // When all sources have left the group, their successors have the slot.
    return !this.#replica.otherMembers().some((member) => sources.includes(member));
  }

  /** Fetches the slots of this snapshot in place of missing slots. Without one it returns to those. */
  fetchSnapshot(slots: SnapshotSlots | undefined): void {
    this.#snapshot = slots;
    this.stopTransfer();
    if (slots === undefined) return;
    invariant(!this.#replica.isReady, 'no entry is applied while a snapshot is fetched');
    this.#refusedBy.clear();
    this.#refusedSlots = slots.wanted.size;
    this.#rejections = 0;
    this.#nextRequestMs = 0;
    this.tick(this.#replica.host.env.clock.monotonicMs());
  }

  /** Whether every slot of the snapshot is here that a connected member can send. */
  get hasFetchedSnapshot(): boolean {
    const snapshot = this.#snapshot;
    if (snapshot === undefined) return false;
    return snapshot.wanted.size === 0 || (this.#refusedBy.has(snapshot.from) && this.hasNoBetterSource);
  }

  /** Drops the transfer in progress, and content that is not installed yet. */
  stopTransfer(): void {
    this.#requests.take(this.#transferId);
    this.#summaries.clear();
    this.staging.clear();
  }

  // Requests

  get #wantedSlots(): WantedSlot[] {
    if (this.#snapshot !== undefined) return [...this.#snapshot.wanted.values()];
    const { slotTable, missingSlots, slotRepairs } = this.#replica.machine;
    return [...missingSlots].flatMap((slot) => {
      const sections = slotRepairs.lateSlots.has(slot) ? undefined : this.#summaries.getSections(slot);
      return sections === undefined
        ? []
        : [{ slot, move: slotTable.getArrival(slot), fingerprint: 0, sections }];
    });
  }

  get #wantedCount(): number {
    const { missingSlots, slotRepairs } = this.#replica.machine;
    return this.#snapshot?.wanted.size ?? missingSlots.size - slotRepairs.lateSlots.size;
  }

  /** The members to ask, in this order. */
  get #members(): NodeId[] {
    const { leader, mayDiverge } = this.#replica;
    const snapshot = this.#snapshot;
    if (snapshot !== undefined && mayDiverge) return [snapshot.from];
    const last = snapshot?.from ?? leader;
    return [...(snapshot?.members ?? this.#replica.otherMembers())].sort(
      (one, other) => Number(one === last) - Number(other === last),
    );
  }

  tick(nowMs: number): void {
    const { machine, isReady, appliedIndex } = this.#replica;
    const size = this.#wantedCount;
    if (size > this.#refusedSlots) this.#refusedBy.clear();
    this.#refusedSlots = size;
    if (this.#snapshot === undefined && size > 0) this.#followMembers();
    if (!this.#wantsSalvage) this.#salvager.clear();
    if (size === 0 || !isReady) this.#salvager.needsOtherLeader = false;
    if (this.#snapshot === undefined) {
      if (machine.missingSlots.size === 0 || !isReady) {
        this.stopTransfer();
        return;
      }
      // This is done even while no member is connected: one that connects later may have the state as of now, and nothing newer.
      machine.awaitMissing(appliedIndex);
      this.#salvager.settle(nowMs);
    }
    this.#transfer?.tick(nowMs);
    this.#summaries.advance();
    if (this.#snapshot === undefined) this.#catchUp();
    this.#poll(nowMs);
  }

  /** After a change of members all are asked, since one may have got a slot from the member that is gone. A salvage begins again. */
  #followMembers(): void {
    const { memberIds } = this.#replica.host;
    const members = this.#replica.otherMembers().map((node) => memberIds.getMemberId(node));
    const known = members.sort().join();
    if (known !== this.#knownMembers) this.#refusedBy.clear();
    this.#knownMembers = known;
  }

  /** Ends a transfer that is complete or silent, and asks the next member when it is time. */
  #poll(nowMs: number): void {
    const transfer = this.#transfer;
    if (transfer?.isOver === true) this.#ended(transfer, nowMs);
    else if (this.#erased.isWaiting) this.#requests.take(this.#transferId);
    else if (transfer !== undefined && this.#isSilent(transfer, nowMs)) {
      this.#requests.take(this.#transferId);
      this.#timeoutMs = Math.min(2 * this.#timeoutMs, LONGEST_TIMEOUT_MS);
    } else if (transfer !== undefined && this.staging.lacksSpace) this.#waitForSpace(transfer, nowMs);
    if (this.#transfer !== undefined) return;
    (this.#snapshot ?? this.staging).dropIncomplete();
    if (this.#erased.isWaiting) return;
    if (!this.staging.isInstalling && this.#wantedCount > 0 && nowMs >= this.#nextRequestMs)
      this.#requestSlots();
  }

  /** Gives the transfer up after a while, because its spool fills the disk, and the slot may have shrunk since it began. */
  #waitForSpace({ begunAtMs, lastInstalledMs }: SlotReceiver, nowMs: number): void {
    if (nowMs - lastInstalledMs < SPACE_TIMEOUT_MS) return;
    const { host, logNumber } = this.#replica;
    host.spools.reportStalledRepair(logNumber);
    this.#requests.take(this.#transferId);
    this.#nextRequestMs = computeRetryTime(begunAtMs, nowMs);
  }

  #isSilent({ from, hasJoined, lastHeardMs }: SlotReceiver, nowMs: number): boolean {
    const timeoutMs = hasJoined ? LONGEST_TIMEOUT_MS : this.#timeoutMs;
    return !this.#replica.host.peers.connected(from) || nowMs - lastHeardMs >= timeoutMs;
  }

  #ended({ from, hasCompletedSlot, hasSentSalvage }: SlotReceiver, nowMs: number): void {
    this.#requests.take(this.#transferId);
    this.#timeoutMs = FIRST_TIMEOUT_MS;
    this.#nextRequestMs = nowMs;
    if (hasCompletedSlot) {
      this.#rejections = 0;
      this.#refusedBy.delete(from);
      // The member may have more of the slots.
      this.#nextMemberIndex = Math.max(0, this.#nextMemberIndex - 1);
    }
    if (hasCompletedSlot || hasSentSalvage) return;
    this.#rejections++;
    this.#refusedBy.add(from);
    this.#makeDurable();
    const rounds = Math.floor(this.#rejections / Math.max(1, this.#members.length));
    if (rounds > 0) this.#nextRequestMs = nowMs + Math.min(RETRY_MS * rounds, LONGEST_RETRY_MS);
  }

  #requestSlots(): void {
    const { logNumber, host, machine, appliedIndex } = this.#replica;
    const reachable = this.#members.filter((node) => host.peers.connected(node));
    const node = reachable[this.#nextMemberIndex % Math.max(1, reachable.length)];
    if (node === undefined) return;
    // If no response comes, the next member is asked.
    this.#nextMemberIndex++;
    const wantsSalvage = this.#wantsSalvage;
    const wanted = this.#wantedSlots.filter(({ slot }) =>
      wantsSalvage ? !this.#salvager.isReceivedFrom(node, slot) : this.#isRightAt(node, slot),
    );
    const slots = wantsSalvage ? this.#salvager.surveyed(wanted.slice(0, MAX_SALVAGE_SLOTS)) : wanted;
    if (slots.length === 0) {
      if (this.#summaries.areComplete) this.#refusedBy.add(node);
      return;
    }
    invariant(this.#transfer === undefined, 'one member is asked at a time');
    invariant(
      !this.#replica.mayDiverge || (this.#snapshot?.from ?? node) === node,
      'the slots of a primary come from the sender of its snapshot',
    );
    const transfer = new SlotReceiver(logNumber, host, node, this.#snapshot ?? this);
    const { transferId } = transfer;
    const since = this.#snapshot?.baseIndex ?? machine.awaitMissing(appliedIndex);
    const lastChange = machine.slotRepairs.neededChange ?? machine.lastChange;
    const body = encode(SLOT_REQUEST, {
      ...{ transferId, since, lastChange, wantsSalvage, slots },
      movement: undefined,
    });
    this.#transferId = this.#requests.start({ transfer, body }, Number.POSITIVE_INFINITY, node);
    host.driver.schedule();
  }

  onChunk(from: NodeId, body: Buffer): void {
    const chunk = decodeSlotChunk(body);
    const transfer = this.#requests.find(chunk.transferId, from)?.transfer;
    if (transfer === undefined) return;
    transfer.receive(chunk);
    this.#poll(this.#replica.host.env.clock.monotonicMs());
  }

  /** Handles the sender's keepalive, which says that the transfer is still in progress. */
  onKeepalive(from: NodeId, body: Buffer): void {
    const transfer = this.#requests.find(decode(SLOT_PROGRESS, body).transferId, from)?.transfer;
    if (transfer !== undefined) transfer.lastHeardMs = this.#replica.host.env.clock.monotonicMs();
  }

  /** Called when entries have been applied, since chunks may have been waiting for them. */
  applied(): void {
    if (this.#transfer === undefined) return;
    this.#transfer.take();
    this.#poll(this.#replica.host.env.clock.monotonicMs());
  }

  // Status for the rest of the replica

  /** Whether this fetcher needs frequent ticks now. */
  get isBusy(): boolean {
    return (
      this.#transfer !== undefined ||
      this.staging.isInstalling ||
      !this.#summaries.isEmpty ||
      this.#salvager.isSurveying
    );
  }

  /**
   * Called regularly on the leader. Returns whether another member should lead, because it may have the slots that are missing
   * here.
   */
  shouldHandOver(nowMs: number): boolean {
    if (this.#replica.machine.missingSlots.size === 0) {
      this.#ledWithoutSinceMs = undefined;
      return false;
    }
    if (this.#salvager.needsOtherLeader) return true;
    this.#ledWithoutSinceMs ??= nowMs;
    const hasAnyoneMore = this.#rejections < this.#replica.otherMembers().length;
    return hasAnyoneMore && nowMs - this.#ledWithoutSinceMs >= LEADS_WITHOUT_MS;
  }

  /** Returns whether missing slots have arrived from a member that has applied this entry, and wait for the log here to reach it. */
  waitsForEntry(index: number): boolean {
    return (this.#transfer?.waitingIndex ?? 0) >= index;
  }

  /** Whether no connected member has any of the slots that are needed here. */
  get hasNoBetterSource(): boolean {
    const { host } = this.#replica;
    if (this.#snapshot === undefined && this.#salvager.needsOtherLeader) return false;
    return this.#members.every((node) => this.#refusedBy.has(node) || !host.peers.connected(node));
  }

  get #wantsSalvage(): boolean {
    return (
      this.#snapshot === undefined &&
      this.#replica.leadsSlots &&
      this.#replica.otherMembers().every((node) => this.#refusedBy.has(node))
    );
  }

  /** Returns whether this replica has every slot that the member could send. */
  hasAllDataFor(node: NodeId): boolean {
    return this.#replica.machine.missingSlots.size === 0 || this.#refusedBy.has(node);
  }

  // Content from other members

  mayInstall({ index, reader }: SlotChunk): boolean {
    const { isReady, appliedIndex } = this.#replica;
    return isReady && index <= appliedIndex && this.staging.mayAdd(reader.remainingBytes);
  }

  beforeInstall({ index, term }: SlotChunk): boolean {
    // The log here has applied at least as much as the sender's, so a bucket that is not open here has been dropped.
    const ownTerm = this.#replica.getTerm(index);
    return term === 0 || ownTerm === 0 || term === ownTerm;
  }

  installPart(slot: number, part: Buffer): void {
    invariant(this.#snapshot === undefined, 'no repair changes the state on which a spool is based');
    this.staging.add(slot, part);
  }

  onSlotInstalled(slot: number, reflects: number, history: Buffer): void {
    this.staging.complete(slot, reflects, history);
  }

  onChunkInstalled(): void {
    this.#catchUp();
  }

  /** Lets fetched slots catch up from the log. */
  #catchUp(): void {
    const { machine } = this.#replica;
    if (machine.slotRepairs.lateSlots.size === 0) return;
    const missingBefore = machine.missingSlots.size;
    this.#undurableRepairs += machine.slotRepairs.catchUp(
      (index) => this.#replica.readPayload(index),
      LIMITS.maxCommittedBytesPerIteration,
    );
    this.#needsCheckpoint ||= this.#undurableRepairs > 0 || machine.missingSlots.size < missingBefore;
    if (machine.missingSlots.size > 0) return;
    this.#sources.clear();
    this.#makeDurable();
  }

  /**
   * The log here will record that the slot has left. A frozen slot may be kept for long, so its useless records are given up as soon as
   * the target has imported it.
   */
  slotLeft(slot: number): void {
    const { machine } = this.#replica;
    const move = machine.slotTable.getLatestMigration(slot);
    if (machine.missingSlots.has(slot) && machine.slotTable.isLeaving({ slot, move }))
      machine.transfers.leaveSlot(slot);
  }

  installSalvage(from: NodeId, chunk: SlotChunk, parts: readonly SlotSalvagePart[]): void {
    if (this.#wantsSalvage) this.#salvager.add(from, chunk, parts, this.#replica.otherMembers());
    else this.#salvager.clear();
    this.#salvager.settle(this.#replica.host.env.clock.monotonicMs());
  }

  #makeDurable(): void {
    if (!this.#needsCheckpoint) return;
    const slots = this.#undurableRepairs;
    this.#needsCheckpoint = false;
    this.#undurableRepairs = 0;
    this.#replica.host.checkpointer.request(() => {
      this.repairedSlots += slots;
    });
  }
}
