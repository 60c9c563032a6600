/**
 * Compares the slots of a group's members. The leader adds an entry to the log. When a member applies this entry, it sends the
 * fingerprints of its slots (`store/slots/fingerprints.ts`) to all other members.
 *
 * Invariants:
 * - only fingerprints of voters as of the same entry are compared. So a difference is a difference in content;
 * - a slot is fetched again only if more than half of all voters with data agree on other content, and only from one of them;
 * - without such a majority nothing is changed. The leader then compares the keys of some of these slots, and reports the
 *   differences.
 */
import { ByteReader, ByteWriter } from '../../../base/encoding/bytes.js';
import { invariant } from '../../../base/errors.js';
import { LIMITS } from '../../../base/limits.js';
import { MESSAGE } from '../../../peers/frame.js';
import type { NodeId } from '../../../protocol/log-core.js';
import {
  type Fingerprints,
  readFingerprints,
  UNKNOWN_CONTENT,
  writeFingerprints,
} from '../../../store/slots/fingerprints.js';
import { encodeCompare } from '../../../store/slots/slot-entries.js';
import type { SlotFetcher } from './slot-fetcher.js';
import { SlotMajorityChecker } from './slot-majority-checker.js';
import type { SlotReplica } from './slot-replica.js';

type ComparisonReplica = Pick<
  SlotReplica,
  'group' | 'logNumber' | 'host' | 'machine' | 'votersWithData' | 'otherMembers' | 'proposeSlots'
>;

/** The fraction of the interval after which the next comparison runs following a start, or when voters did not answer. */
const SOON = 1 / 24;
/** Number of slots whose keys are compared one by one. */
const MOST_LISTED_SLOTS = 4;
const KEYS = { fingerprints: 0, versions: 1 } as const;

/** A comparison as of one entry. */
interface Round {
  readonly index: number;
  readonly reports: Map<NodeId, Fingerprints>;
}

interface KeyVersion {
  readonly bucketId: number;
  readonly key: Buffer;
  readonly version: number;
  readonly digest: number;
}

export class SlotComparison {
  readonly #replica: ComparisonReplica;
  readonly #fetcher: SlotFetcher;
  readonly #checker: SlotMajorityChecker;
  #round: Round | undefined;
  /** Fingerprints from members that applied the comparison entry earlier than this member. */
  readonly #early = new Map<NodeId, { readonly index: number; readonly fingerprints: Fingerprints }>();
  #listed: { readonly index: number; readonly keys: ReadonlyMap<string, KeyVersion> } | undefined;
  #nextMs: number;
  /** Number of slots that were wrong here. */
  wrongSlots = 0;
  /** Number of slots without a majority in the last comparison. */
  undecidedSlots = 0;

  /** `fetcher` refetches the slots that are wrong here. */
  constructor(replica: ComparisonReplica, fetcher: SlotFetcher) {
    this.#replica = replica;
    this.#fetcher = fetcher;
    const { self, env, compareIntervalMs } = replica.host;
    this.#checker = new SlotMajorityChecker(self);
    this.#nextMs = env.clock.monotonicMs() + compareIntervalMs * SOON;
  }

  /** Called regularly on the leader. */
  lead(nowMs: number): void {
    const { compareIntervalMs } = this.#replica.host;
    if (compareIntervalMs === 0 || nowMs < this.#nextMs) return;
    this.#nextMs = nowMs + compareIntervalMs * SOON;
    this.#replica.proposeSlots(encodeCompare([]));
  }

  /**
   * Called when the entry of a comparison has been applied. `slots` are the slots whose keys are compared one by one; if it is
   * empty, the fingerprints of all slots are compared.
   */
  applied(index: number, slots: readonly number[]): void {
    const { host, machine } = this.#replica;
    const writer = new ByteWriter(4096);
    writer.varint(index);
    if (slots.length > 0) {
      writer.u8(KEYS.versions);
      this.#list(writer, index, slots);
    } else {
      this.#nextMs = host.env.clock.monotonicMs() + host.compareIntervalMs;
      const fingerprints = machine.contents.fingerprints(index);
      this.#round = { index, reports: new Map([[host.self, fingerprints]]) };
      writer.u8(KEYS.fingerprints);
      writeFingerprints(writer, fingerprints);
    }
    const body = writer.take();
    for (const node of this.#replica.otherMembers())
      host.peers.sendLarge(node, MESSAGE.slotDigests, this.#replica.logNumber, [body]);
    host.driver.schedule();
    for (const [node, early] of this.#early)
      if (early.index === index) this.#take(node, index, early.fingerprints);
  }

  receive(from: NodeId, body: Buffer, isLeading: boolean): void {
    const reader = new ByteReader(body);
    const index = reader.varint();
    if (reader.u8() === KEYS.versions) {
      if (isLeading) this.#compareKeys(from, index, reader);
      return;
    }
    const fingerprints = readFingerprints(reader);
    if (this.#round?.index === index) this.#take(from, index, fingerprints);
    else if (index > (this.#round?.index ?? 0)) this.#early.set(from, { index, fingerprints });
  }

  #take(from: NodeId, index: number, fingerprints: Fingerprints): void {
    this.#early.delete(from);
    const round = this.#round;
    if (round?.index !== index) return;
    const { group, host, votersWithData: voters } = this.#replica;
    round.reports.set(from, fingerprints);
    const { wrong, undecided } = this.#checker.check(voters, round.reports);
    const isComplete = voters.every((node) => node !== undefined && round.reports.has(node));
    if (wrong.size > 0) {
      invariant(
        [...wrong.values()].flat().every((node) => node !== host.self && voters.includes(node)),
        'a wrong slot is fetched only from other voters',
      );
      // Each slot is repaired once, even if more reports arrive.
      const own = new Map(round.reports.get(host.self));
      for (const slot of wrong.keys()) own.set(slot, UNKNOWN_CONTENT);
      round.reports.set(host.self, own);
      this.wrongSlots += wrong.size;
      host.divergence.wrongSlots(group, [...wrong.keys()]);
      this.#fetcher.repairFrom(wrong);
    }
    if (!isComplete) return;
    this.undecidedSlots = undecided.length;
    if (undecided.length > 0) {
      host.divergence.undecidedSlots(group, undecided);
      this.#replica.proposeSlots(encodeCompare(undecided.slice(0, MOST_LISTED_SLOTS)));
    }
  }

  #list(writer: ByteWriter, index: number, slots: readonly number[]): void {
    const keys = new Map<string, KeyVersion>();
    this.#replica.machine.contents.scanVersions(slots, (bucketId, key, version, digest) => {
      keys.set(`${bucketId}/${key.toString('latin1')}`, { bucketId, key: Buffer.from(key), version, digest });
      return keys.size < LIMITS.maxScanKeys;
    });
    this.#listed = { index, keys };
    writer.u32(keys.size);
    for (const { bucketId, key, version, digest } of keys.values()) {
      writer.varint(bucketId);
      writer.bytes(key);
      writer.varint(version);
      writer.u32(digest);
    }
  }

  #compareKeys(from: NodeId, index: number, reader: ByteReader): void {
    const { divergence } = this.#replica.host;
    const listed = this.#listed;
    const count = reader.u32();
    // Lists that are cut at the limit cannot be compared.
    if (listed?.index !== index || Math.max(count, listed.keys.size) >= LIMITS.maxScanKeys) return;
    const left = new Map(listed.keys);
    for (let i = 0; i < count; i++) {
      const bucketId = reader.varint();
      const key = reader.bytes();
      const version = reader.varint();
      const digest = reader.u32();
      const name = `${bucketId}/${key.toString('latin1')}`;
      const own = left.get(name);
      left.delete(name);
      if (own?.digest !== digest) divergence.differingKey(bucketId, key, own?.version ?? 0, from, version);
    }
    for (const { bucketId, key, version } of left.values())
      divergence.differingKey(bucketId, key, version, from, 0);
  }
}
