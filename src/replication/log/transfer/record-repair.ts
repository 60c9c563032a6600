/**
 * Repairs records with wrong checksums on this node's disk, from the group's other members (`store/machine/damaged-records.ts`). If a
 * record cannot be repaired individually, the replica fetches its slot from another member (`slot-fetcher.ts`).
 * A response names its records and their versions, so it is also used after its request has timed out.
 *
 * Invariant: a record counts as lost only when every other member has reported that it cannot read the record either, and the log
 * of this node does not contain it.
 */

import { sharesDoubts } from '../../../base/legacy/entry-rules.js';
import { decodeNoteLoss, LOST_NOTES_NOTE } from '../../../engine/repair/note-loss.js';
import { MESSAGE, type MessageKind } from '../../../peers/frame.js';
import { PeerRequests } from '../../../peers/peer-requests.js';
import type { NodeId } from '../../../protocol/log-core.js';
import type {
  DamagedRecord,
  DamagedRecords,
  RepairSourceState,
} from '../../../store/machine/damaged-records.js';
import type { DamageStatistics } from '../../damage-statistics.js';
import type { SlotFetcher } from './slot-fetcher.js';
import type { SlotReplica } from './slot-replica.js';

type RepairReplica = Pick<
  SlotReplica,
  | 'group'
  | 'logNumber'
  | 'host'
  | 'machine'
  | 'appliedIndex'
  | 'isReady'
  | 'hasFormerRecords'
  | 'hasUniqueEntries'
  | 'leadsSlots'
  | 'hasLogUpTo'
  | 'readPayload'
  | 'otherMembers'
  | 'votersWithData'
>;

/** How often the store is checked for damage. */
const CHECK_INTERVAL_MS = 40;
/** While members cannot help, they are asked again after this time, which doubles with each attempt. */
const FIRST_RETRY_MS = 50;
const LONGEST_RETRY_MS = 2000;
/** After this number of rounds without a repair, the slot of the record is copied. */
const ROUNDS_BEFORE_SLOT_COPY = 3;

export class RecordRepair implements DamageStatistics {
  readonly #replica: RepairReplica;
  readonly #fetcher: SlotFetcher;
  #nextMemberIndex = 0;
  #rounds = 0;
  /** At most one request is open, under the number of the log. The next member is asked when it times out. */
  readonly #requests: PeerRequests<{ readonly node: NodeId; readonly body: Buffer }>;
  #nextCheckMs = 0;
  #areDoubtsChecked = false;
  /** The end of a sole member's log when its store lost notes, else 0. It is determined before the first entry is applied. */
  #lastIndexBeforeDoubts: number | undefined;
  /** Members that could not supply a record, by bucket and key, with whether it is damaged there too. */
  readonly #rejections = new Map<string, Map<NodeId, boolean>>();
  /** Number of records that came from other members or from this node's log. */
  repairedRecords = 0;
  /** Number of damaged records and ranges, and of those that no member has any more. */
  damagedParts = 0;
  lostParts = 0;

  /** `fetcher` copies the whole slot of a record that cannot be repaired individually. */
  constructor(replica: RepairReplica, fetcher: SlotFetcher) {
    this.#replica = replica;
    this.#fetcher = fetcher;
    const { host } = replica;
    this.#requests = new PeerRequests({
      clock: host.env.clock,
      nextId: () => replica.logNumber,
      send: (logNumber, { node, body }) => {
        host.peers.sendMessage(node, MESSAGE.recordsRequest, logNumber, body);
        host.driver.schedule();
        // An unsent request waits for its timeout too, so that a congested link does not use up the rounds.
        return true;
      },
    });
  }

  get #copies(): DamagedRecords {
    return this.#replica.machine.damagedRecords;
  }

  /** Reads an entry of this node's log. */
  readonly #readPayload: RepairSourceState['readPayload'] = (index) => this.#replica.readPayload(index);

  /** Whether the last check has found damage that may still be repaired. */
  get isBusy(): boolean {
    return this.damagedParts > this.lostParts;
  }

  tick(nowMs: number): void {
    const copies = this.#copies;
    if (!this.#replica.isReady || nowMs < this.#nextCheckMs) return;
    this.#nextCheckMs = nowMs + CHECK_INTERVAL_MS;
    this.#checkDoubts();
    for (const { bucketId, name } of copies.lostKeys.advance())
      this.#replica.host.onRecordLost(bucketId, name);
    const records: DamagedRecord[] = [];
    const slots = new Set<number>();
    this.damagedParts = 0;
    this.lostParts = 0;
    for (const damaged of copies.damaged()) {
      this.damagedParts++;
      if (damaged.part.isLost) this.lostParts++;
      else if (damaged.part.key === undefined) this.#addSlots(damaged, slots);
      else records.push(damaged);
    }
    if (this.damagedParts === 0) {
      this.#rejections.clear();
      this.#rounds = 0;
      this.#requests.take(this.#replica.logNumber);
      return;
    }
    if (this.#replica.otherMembers().length === 0) {
      for (const damaged of [...copies.damaged()]) {
        if (damaged.part.isLost) continue;
        if (copies.restoreFromLog(damaged, this.#readPayload)) this.repairedRecords++;
        else this.#lose(damaged);
      }
      return;
    }
    if (slots.size > 0) this.#fetcher.repair(slots, true);
    this.#requests.tick(nowMs);
    if (records.length > 0 && this.#requests.size === 0) this.#requestRecords(records);
  }

  /**
   * Must be called before an entry is applied. Returns whether the entry must ignore doubts: it was acknowledged before they arose, and
   * no other member has its result.
   */
  prepareEntry(index: number): boolean {
    this.#checkDoubts();
    this.#lastIndexBeforeDoubts ??= this.#beginReplay();
    return index <= this.#lastIndexBeforeDoubts;
  }

  /**
   * Below level 5 only a sole replica had doubts. If it has further voters, a version that ignores doubts has added them. They have
   * none, so their state counts.
   */
  #checkDoubts(): void {
    if (this.#areDoubtsChecked) return;
    this.#areDoubtsChecked = true;
    const { host, machine, votersWithData } = this.#replica;
    // The state may have come in a snapshot since the start.
    if (sharesDoubts(host.level.stored) || sharesDoubts(machine.level)) return;
    if (votersWithData.length > 1) this.#copies.replaceDoubts();
  }

  #beginReplay(): number {
    const { host, logNumber } = this.#replica;
    if (this.#replica.otherMembers().length > 0) return 0;
    // Until a range counts as lost, even a write that reads nothing fails there.
    for (const damaged of [...this.#copies.damaged()])
      if (!damaged.part.isLost && damaged.part.key === undefined) this.#lose(damaged);
    return decodeNoteLoss(host.engines.note(LOST_NOTES_NOTE)).logEnds[logNumber] ?? 0;
  }

  #requestRecords(records: readonly DamagedRecord[]): void {
    const { host, appliedIndex } = this.#replica;
    const reachable = this.#replica.otherMembers().filter((node) => host.peers.connected(node));
    const node = reachable[this.#nextMemberIndex++ % Math.max(1, reachable.length)];
    if (node === undefined) return;
    if (this.#nextMemberIndex % reachable.length === 0) this.#rounds++;
    // The other members have probably moved on and no longer have this version of the record, but they may have the current slot.
    if (this.#rounds >= ROUNDS_BEFORE_SLOT_COPY) this.#copySlots(records);
    // There may be more damaged records than fit into one request.
    const notRejected = records.filter(
      (damaged) => this.#rejections.get(toRecordKey(damaged))?.has(node) !== true,
    );
    const body = this.#copies.encodeRequest(notRejected.length > 0 ? notRejected : records, appliedIndex);
    this.#requests.start({ node, body }, Math.min(FIRST_RETRY_MS * 2 ** this.#rounds, LONGEST_RETRY_MS));
  }

  #copySlots(records: readonly DamagedRecord[]): void {
    const slots = new Set<number>();
    for (const damaged of records) if (!this.#waitsForMember(damaged)) this.#addSlots(damaged, slots);
    if (slots.size > 0) this.#fetcher.repair(slots, true);
  }

  receive(from: NodeId, kind: MessageKind, body: Buffer): void {
    const { logNumber, host, machine, appliedIndex, isReady, hasFormerRecords } = this.#replica;
    const copies = this.#copies;
    if (kind === MESSAGE.recordsRequest) {
      const response = copies.encodeResponse(body, {
        appliedIndex: isReady ? appliedIndex : undefined,
        hasFormerRecords,
        readPayload: this.#replica.hasUniqueEntries ? this.#readPayload : () => undefined,
      });
      host.peers.sendLarge(from, MESSAGE.recordsReply, logNumber, [response]);
    } else {
      if (!isReady) return;
      const slots = new Set<number>();
      copies.restore(body, appliedIndex, (damaged, outcome) => {
        if (outcome === 'repaired' || this.#isInLogAlone(from, damaged)) {
          this.repairedRecords++;
          this.#rejections.delete(toRecordKey(damaged));
          for (const slot of copies.listSlots(damaged.part)) slots.add(slot);
        } else this.#noteRejection(from, damaged, outcome === 'damaged');
      });
      if (slots.size > 0) machine.slotRepairs.recordsRepaired(slots);
      // The next member is asked at once.
      this.#requests.shortenDeadline(logNumber, FIRST_RETRY_MS);
    }
    host.driver.schedule();
  }

  /** Returns whether this member cannot supply any of the records that are damaged here. */
  hasNothingFor(node: NodeId): boolean {
    const copies = this.#copies;
    for (const damaged of copies.damaged()) {
      const { part } = damaged;
      if (part.isLost) continue;
      const hasResponded =
        part.key === undefined
          ? copies.listSlots(part).every((slot) => this.#isMissing(slot))
          : this.#rejections.get(toRecordKey(damaged))?.has(node) === true;
      if (!hasResponded) return false;
    }
    return true;
  }

  /** Returns whether no other member has supplied the record, while this node's log contains it. */
  #isInLogAlone(from: NodeId, damaged: DamagedRecord): boolean {
    const rejections = this.#rejections.get(toRecordKey(damaged));
    return (
      this.#replica.otherMembers().every((node) => node === from || rejections?.has(node) === true) &&
      this.#copies.restoreFromLog(damaged, this.#readPayload)
    );
  }

  /**
   * Returns whether the record is damaged on another member too, and a third one may yet supply it. The rest of the slot serves
   * meanwhile. A member that has caught up and still does not know the record lacks the slot, so only the leader's salvage can help.
   */
  #waitsForMember(damaged: DamagedRecord): boolean {
    const replica = this.#replica;
    const rejections = this.#rejections.get(toRecordKey(damaged));
    if (rejections === undefined || ![...rejections.values()].includes(true)) return false;
    const cannotHelp = (node: NodeId): boolean =>
      rejections.has(node) &&
      replica.host.peers.connected(node) &&
      replica.hasLogUpTo(node, replica.appliedIndex);
    return !replica.leadsSlots || !replica.otherMembers().every(cannotHelp);
  }

  #noteRejection(from: NodeId, damaged: DamagedRecord, isDamagedThere: boolean): void {
    const name = toRecordKey(damaged);
    const rejections = this.#rejections.get(name) ?? new Map<NodeId, boolean>();
    this.#rejections.set(name, rejections.set(from, isDamagedThere));
    if (!this.#replica.otherMembers().every((node) => rejections.get(node) === true)) return;
    this.#rejections.delete(name);
    this.#lose(damaged);
  }

  #lose(damaged: DamagedRecord): void {
    this.#copies.markLost(damaged);
    this.#copies.reportLost(damaged);
  }

  #addSlots({ part }: DamagedRecord, slots: Set<number>): void {
    for (const slot of this.#copies.listSlots(part)) {
      // A restart forgets why a slot went missing.
      if (this.#isMissing(slot)) this.#replica.machine.slotRepairs.causes.markDamaged(slot);
      else slots.add(slot);
    }
  }

  /** Returns whether the slot is already being copied. */
  #isMissing(slot: number): boolean {
    return this.#replica.machine.missingSlots.has(slot);
  }
}

function toRecordKey({ bucketId, part }: DamagedRecord): string {
  return `${bucketId}/${part.key?.toString('latin1') ?? ''}`;
}
