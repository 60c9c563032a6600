/**
 * Coordinates this node's reads (Dynamo, section 4.5), repairs stale replicas (read repair), and asks the replicas that answer
 * fastest.
 *
 * The steps of a read: the record held here first, then the fastest r - 1 other members. When a record is known they get its
 * version and send theirs only when it is newer; otherwise the first is asked for the record and the others only for the version,
 * and the holder of the newest version is asked once more when the first did not hold it.
 *
 * Invariants:
 * - r = 1 where this node is a replica is answered within the call;
 * - with repair, a read answers only once r replicas hold the returned record. So with r + w > n no later read returns an older
 *   record, even after a read that met an unacknowledged write. A replica that refuses the repair (no memory) counts as if it
 *   held the record: the read must not fail because a replica is full, and an acknowledged write has its w replicas without it;
 * - a record that is too far ahead of this node's clock counts as no response, and a replica that refuses a repair for that reason
 *   does not hold it: a clock that runs ahead neither affects other reads nor makes them return older records;
 * - a replica that is being filled after the loss of its disk, including this node, does not count
 *   (`../anti-entropy/filling.ts`): with too few others the read fails as if it were away. The same holds for a replica whose
 *   record of the key is damaged;
 * - a record that may have been replaced by one that an asked replica has removed without a tombstone is returned only when r
 *   replicas hold it. With r + w > n they are more than can have missed an acknowledged write. Otherwise the key is absent, no
 *   replica is repaired, and comparisons of replicas resolve it (`../anti-entropy/removal-knowledge.ts`);
 * - a read that ends with the first record found (`firstFound`) reports an absent key only when every reachable replica has said
 *   so, or the time is up;
 * - a callback is called once, and after it the read continues only for repair: with late responses, and with a small probability
 *   with all members (`readRepairChance`), limited per second so that other reads do not become slow. Reads answered by this node
 *   alone are gathered for that until the next tick.
 *
 * A member that was not needed is still asked when it has not been asked for a while, only for its version: so a peer that was
 * slow and has recovered is discovered again.
 */
import { invariant } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { QuorumContext } from './context.js';
import { FAILED, NOT_QUERIED, PendingRead, QUERIED, REPAIRING, type ReplicaPeer } from './in-flight.js';
import { Queries, type QueryEvents } from './queries.js';
import { ReadRepair, type RepairEvents } from './read-repair.js';
import {
  DELETED_MS,
  type MutationNote,
  type QuorumFailure,
  type QuorumRead,
  type QuorumRecord,
  type ReadResponse,
  UNREADABLE,
} from './types.js';

/** A peer that has not been asked for this time is asked once in addition to the others. */
const PROBE_AFTER_MS = 100;
/** The window for rate-limiting read repair queries to further replicas. It is short, so that they do not come in bursts. */
const CHECK_WINDOW_MS = 100;
/** Sent in place of a known version to request only the version, without the record. */
const VERSION_ALONE = -1;

const NO_VALUE = Buffer.alloc(0);

export class QuorumReads implements QueryEvents, RepairEvents {
  readonly #context: QuorumContext;
  readonly #queries: Queries;
  readonly #readRepair: ReadRepair;
  readonly #pending: PendingRead[] = [];
  /** The number of read repair checks in the current window, and the start of that window. */
  #checks = 0;
  #checksSinceMs = Number.NEGATIVE_INFINITY;
  /**
   * Reads that were served locally and chosen for read repair. The other replicas are queried at the next tick, in one message
   * for all these reads.
   */
  #toCheck: QuorumRead[] = [];

  constructor(context: QuorumContext) {
    this.#context = context;
    this.#queries = new Queries(context);
    this.#readRepair = new ReadRepair(context);
  }

  get hasOpen(): boolean {
    return this.#queries.hasOpen || this.#readRepair.hasOpen;
  }

  /** Starts a read. `keyHash` is the hash of its key. */
  read(read: QuorumRead, keyHash: number): void {
    const context = this.#context;
    const set = read.replicas;
    invariant(read.r >= 1 && read.r <= set.members.length, 'r is not between 1 and the number of replicas');
    context.reads++;
    const known = context.peers.set(set);
    let countsLocally = set.includesSelf && !context.isFilling();
    if (context.stopped || !known.canReach('r', read.r, countsLocally)) {
      read.failed('unreachable');
      return;
    }
    let record: QuorumRecord | undefined;
    let localVersion = NOT_QUERIED;
    const held = countsLocally ? context.store.read(read.bucketId, read.key, keyHash) : undefined;
    if (held === UNREADABLE) {
      countsLocally = false;
      if (!known.canReach('r', read.r, false)) {
        read.failed('damaged');
        return;
      }
    }
    if (countsLocally) {
      record = held === UNREADABLE ? undefined : held;
      localVersion = record === undefined ? 0 : record.version;
      if (read.r === 1 && set.parts === undefined && (record !== undefined || read.firstFound !== true)) {
        context.localReads++;
        if (this.#shouldCheckOthers(read)) this.#toCheck.push(read);
        read.found(record);
        return;
      }
    }
    if (this.#pending.length >= LIMITS.maxPendingQuorumReads) {
      read.failed('overloaded');
      return;
    }
    const pending = this.#begin(read, localVersion, record);
    pending.damaged = held === UNREADABLE;
    if (set.parts !== undefined) {
      this.#advance(pending);
      return;
    }
    let needed = countsLocally ? read.r - 1 : read.r;
    if (read.firstFound === true) needed = known.peers.length;
    let knownVersion = pending.heldVersion;
    for (const member of known.order(context.nowMs)) {
      const peer = known.peers[member]!;
      if (!peer.reachable) continue;
      if (needed > 0) {
        needed--;
        this.#query(pending, member, knownVersion);
        // One record is enough: the others are asked for theirs when it turns out to be newer.
        if (knownVersion === 0) knownVersion = VERSION_ALONE;
      } else if (peer.isForgotten(context.nowMs, PROBE_AFTER_MS)) this.#query(pending, member, knownVersion);
    }
    // With `firstFound` and no other reachable replica, no response comes that would end the read.
    if (pending.awaited === 0) this.#advance(pending);
  }

  #begin(read: QuorumRead, localVersion: number, record: QuorumRecord | undefined): PendingRead {
    const { peers, nowMs, timing } = this.#context;
    const known = peers.set(read.replicas);
    const pending = new PendingRead(read, known, nowMs + timing.timeoutMs, localVersion, record);
    if (localVersion === 0) pending.hiddenBelow = this.#context.store.hiddenBelow(read.bucketId, read.key);
    pending.index = this.#pending.length;
    this.#pending.push(pending);
    return pending;
  }

  #query(pending: PendingRead, member: number, knownVersion: number): void {
    pending.members[member] = QUERIED;
    pending.awaited++;
    this.#queries.query(pending.known.peers[member]!, pending, member, knownVersion);
  }

  /** Queries one more member. Returns false if none is left. */
  #queryNextMember(pending: PendingRead): boolean {
    for (const member of pending.known.order(this.#context.nowMs)) {
      if (pending.members[member] !== NOT_QUERIED || !pending.known.peers[member]!.reachable) continue;
      this.#query(pending, member, pending.heldVersion);
      return true;
    }
    return false;
  }

  /** Decides whether the remaining replicas are checked for repair after this read. */
  #shouldCheckOthers(read: QuorumRead): boolean {
    const { timing, nowMs, options } = this.#context;
    const isChosen =
      read.repair &&
      timing.readRepairChance > 0 &&
      read.replicas.others.length > 0 &&
      this.#pending.length < LIMITS.maxPendingQuorumReads / 2 &&
      options.random() < timing.readRepairChance;
    if (!isChosen) return false;
    if (nowMs - this.#checksSinceMs >= CHECK_WINDOW_MS) {
      this.#checksSinceMs = nowMs;
      this.#checks = 0;
    }
    return ++this.#checks <= (LIMITS.maxReadRepairChecksPerSecond * CHECK_WINDOW_MS) / 1000;
  }

  /** Compares the current local records with the other replicas, for reads that were served locally. */
  #checkLocalReads(): void {
    if (this.#toCheck.length === 0) return;
    const reads = this.#toCheck;
    this.#toCheck = [];
    if (this.#context.isFilling()) return;
    for (const read of reads) {
      const record = this.#context.store.read(read.bucketId, read.key);
      if (record === UNREADABLE) continue;
      this.#checkOthers(this.#begin(read, record?.version ?? 0, record));
    }
  }

  /** Asks all members that were not asked yet, only for repair. */
  #checkOthers(pending: PendingRead): void {
    pending.replied = true;
    while (this.#queryNextMember(pending));
    if (pending.awaited === 0) this.#drop(pending);
  }

  // Responses

  onResponse(peer: ReplicaPeer, id: number, responses: readonly ReadResponse[]): void {
    const batch = this.#queries.onResponse(peer, id);
    if (batch === undefined) return;
    for (let i = 0; i < batch.reads.length; i++) {
      const pending = batch.reads[i]!;
      if (pending.index < 0) continue;
      const response = responses[i];
      const version =
        response === undefined ? FAILED : this.#take(pending, response, batch.queries[i]!.knownVersion);
      if (response !== undefined) peer.isFilling = response.what === 'filling';
      const member = batch.members[i]!;
      if (pending.fetchingFrom === member) pending.fetchingFrom = -1;
      pending.members[member] = version;
      this.#advance(pending);
    }
  }

  /** Processes a response. Returns the version that the member holds, or `FAILED` if the response does not say. */
  #take(pending: PendingRead, response: ReadResponse, knownVersion: number): number {
    const { clock, timeMs } = this.#context;
    switch (response.what) {
      case 'none':
        return 0;
      case 'removed':
        pending.hiddenBelow = Math.max(pending.hiddenBelow, response.version);
        return 0;
      case 'same':
        return knownVersion > 0 ? knownVersion : FAILED;
      case 'version':
        if (!clock.observe(response.version, timeMs)) return this.#tooFarAhead(pending);
        // The record of a deletion has no content, so it need not be sent.
        if (response.expiresAtMs === DELETED_MS && response.version > pending.heldVersion)
          pending.record = { value: NO_VALUE, version: response.version, expiresAtMs: DELETED_MS };
        return response.version;
      case 'record':
        if (!clock.observe(response.record.version, timeMs)) return this.#tooFarAhead(pending);
        if (response.record.version > pending.heldVersion) pending.record = response.record;
        return response.record.version;
      case 'damaged':
        pending.damaged = true;
        return FAILED;
      case 'unknown-bucket':
      case 'filling':
        return FAILED;
    }
  }

  #tooFarAhead(pending: PendingRead): number {
    pending.ahead = true;
    return FAILED;
  }

  /** Handles an acknowledgement of mutations, if it belongs to repairs of this node's reads. */
  onRepairAcknowledged(peer: ReplicaPeer, id: number, notes: readonly MutationNote[]): void {
    const batch = this.#readRepair.acknowledged(peer, id);
    if (batch === undefined) return;
    const ahead = notes.filter(({ what }) => what === 'ahead').map(({ position }) => position);
    for (let i = 0; i < batch.reads.length; i++) {
      const pending = batch.reads[i]!;
      const member = batch.members[i]!;
      if (pending.index < 0 || pending.members[member] !== REPAIRING) continue;
      pending.members[member] = ahead.includes(i) ? this.#tooFarAhead(pending) : batch.versions[i]!;
      this.#advance(pending);
    }
  }

  onRepairLost(pending: PendingRead, member: number): void {
    if (pending.index < 0 || pending.members[member] !== REPAIRING) return;
    pending.members[member] = FAILED;
    this.#advance(pending);
  }

  onNoResponse(pending: PendingRead, member: number): void {
    if (pending.index < 0) return;
    if (pending.fetchingFrom === member) pending.fetchingFrom = -1;
    else if (pending.members[member] !== QUERIED) return;
    pending.members[member] = FAILED;
    this.#advance(pending);
  }

  late(pending: PendingRead, member: number): void {
    if (pending.index < 0 || pending.replied) return;
    const state = pending.members[member];
    if (pending.fetchingFrom === member) {
      const other = this.#holder(pending, member);
      if (other >= 0) {
        this.#context.speculativeReads++;
        this.#fetchFrom(pending, other);
        return;
      }
    } else if (state !== QUERIED && state !== REPAIRING) return;
    if (this.#queryNextMember(pending)) this.#context.speculativeReads++;
  }

  // Advancing reads

  #advance(pending: PendingRead): void {
    const { read } = pending;
    pending.count();
    if (read.firstFound === true && !pending.replied && pending.newest === 0) {
      while (this.#queryNextMember(pending));
      if (pending.awaited > 0) return;
    }
    if (!pending.replied && pending.responded < read.r) {
      while (!pending.canReachQuorum) {
        if (this.#queryNextMember(pending)) continue;
        this.#fail(pending, toFailure(pending));
        return;
      }
      return;
    }
    if (pending.isHidden) {
      if (!pending.replied && (this.#queryNextMember(pending) || pending.awaited > 0)) return;
      this.#hide(pending);
      return;
    }
    if (pending.heldVersion < pending.newest) {
      this.#fetch(pending);
      return;
    }
    if (read.repair) this.#repair(pending);
    if (!pending.replied) {
      if (!read.repair || pending.current >= read.r) {
        this.#reply(pending);
        return;
      }
      while (!pending.canBeCurrent) {
        if (this.#queryNextMember(pending)) continue;
        this.#fail(pending, toFailure(pending));
        return;
      }
      return;
    }
    if (this.#isQuiet(pending)) this.#drop(pending);
  }

  /** Answers that the key is absent. */
  #hide(pending: PendingRead): void {
    const { replied, read } = pending;
    pending.replied = true;
    if (this.#isQuiet(pending) || pending.deadlineMs <= this.#context.nowMs) this.#drop(pending);
    if (!replied) read.found(undefined);
  }

  #isQuiet(pending: PendingRead): boolean {
    return pending.awaited === 0 && pending.repairing === 0 && pending.fetchingFrom < 0;
  }

  /** Returns a reachable member that holds the newest version, or -1 if there is none. */
  #holder(pending: PendingRead, exceptFor: number): number {
    const { members, known, newest } = pending;
    for (let member = 0; member < members.length; member++)
      if (member !== exceptFor && members[member] === newest && known.peers[member]!.reachable) return member;
    return -1;
  }

  #fetchFrom(pending: PendingRead, member: number): void {
    pending.fetchingFrom = member;
    this.#queries.query(pending.known.peers[member]!, pending, member, pending.heldVersion);
  }

  /** Asks for the record whose version is known. */
  #fetch(pending: PendingRead): void {
    if (pending.fetchingFrom >= 0) return;
    const member = this.#holder(pending, -1);
    if (member >= 0) {
      this.#fetchFrom(pending, member);
      return;
    }
    // The members that held it have gone.
    const { members, newest } = pending;
    for (let other = 0; other < members.length; other++)
      if (members[other] === newest) members[other] = FAILED;
    this.#advance(pending);
  }

  /** Sends the newest record to all members that have answered with an older one. */
  #repair(pending: PendingRead): void {
    const { members, newest, record } = pending;
    if (record === undefined || pending.current === pending.responded) return;
    if (pending.localVersion >= 0 && pending.localVersion < newest) {
      this.#readRepair.repairLocally(pending, record);
      pending.localVersion = newest;
      this.#context.readRepairs++;
    }
    for (let member = 0; member < members.length; member++) {
      const version = members[member]!;
      if (version < 0 || version >= newest) continue;
      const peer = pending.known.peers[member]!;
      if (peer.reachable) {
        this.#readRepair.repair(peer, pending, member, record);
        members[member] = REPAIRING;
        this.#context.readRepairs++;
      } else members[member] = FAILED;
    }
    pending.count();
  }

  #reply(pending: PendingRead): void {
    const { read, record } = pending;
    if (this.#shouldCheckOthers(read)) this.#checkOthers(pending);
    else pending.replied = true;
    if (pending.index >= 0 && (!read.repair || this.#isQuiet(pending))) this.#drop(pending);
    read.found(record);
  }

  /** Ends all reads: their keys may have other replicas now. */
  restartAll(): void {
    this.#toCheck = [];
    for (const pending of [...this.#pending]) this.#fail(pending, 'moved');
  }

  #fail(pending: PendingRead, reason: QuorumFailure): void {
    const { replied, read } = pending;
    this.#drop(pending);
    if (replied) return;
    if (reason === 'timeout') this.#context.timeouts++;
    read.failed(reason);
  }

  #drop(pending: PendingRead): void {
    if (pending.index < 0) return;
    const last = this.#pending.pop()!;
    if (last !== pending) {
      last.index = pending.index;
      this.#pending[last.index] = last;
    }
    pending.index = -1;
    // Release the record, because unanswered messages still refer to this read for a while.
    pending.record = undefined;
  }

  // Time and links

  /** Returns whether there may be an unsent query for this key. */
  mayHaveOpenQuery(key: Buffer): boolean {
    return this.#queries.mayHaveOpenQuery(key);
  }

  closeOpen(): void {
    this.#readRepair.closeOpen();
    this.#queries.closeOpen();
  }

  tick(): void {
    const { nowMs } = this.#context;
    for (let i = this.#pending.length - 1; i >= 0; i--) {
      const pending = this.#pending[i];
      if (pending === undefined || pending.deadlineMs > nowMs) continue;
      // A read that has its quorum, and was only waiting in case another member had a record, reports the key as absent.
      const { r, firstFound } = pending.read;
      const isAbsent = pending.isHidden || (firstFound === true && pending.newest === 0);
      if (pending.responded >= r && isAbsent) this.#hide(pending);
      else this.#fail(pending, 'timeout');
    }
    this.#queries.tick(this);
    this.#readRepair.tick(this);
    this.#checkLocalReads();
  }

  nextDeadlineMs(): number {
    return this.#queries.nextDeadlineMs();
  }

  /** Stops waiting for the responses of a peer that has become unreachable. */
  unreachable(peer: ReplicaPeer): void {
    this.#queries.markLate(peer);
  }

  lost(peer: ReplicaPeer): void {
    this.#queries.lost(peer, this);
    this.#readRepair.lost(peer, this);
  }

  stop(): void {
    while (this.#pending.length > 0) this.#fail(this.#pending[this.#pending.length - 1]!, 'timeout');
  }
}

/** Why too few replicas have answered. */
function toFailure({ ahead, damaged }: PendingRead): QuorumFailure {
  if (ahead) return 'clock';
  return damaged ? 'damaged' : 'unreachable';
}
