/**
 * Detects that this node has lost contact with a log, so that its servers can send the clients that need this log to other nodes. It
 * uses only the traffic that nodes exchange anyway.
 *
 * Invariants:
 * - a log counts as lost only while this node has contact with neither its leader nor a majority of its voters, so an election
 *   among nodes that hear each other loses none, however long it takes;
 * - the loss of one log does not affect requests to another;
 * - time for which this node was stalled does not count. A peer that reports long work on a link that is still open counts as
 *   in contact until that notice ends.
 */
import { getFirstReplication, keepsLogsFor, loggedReplications } from '../cluster/logs.js';
import { type ClusterMap, type GroupDescription, getVoters } from '../cluster/map.js';
import { ownedRanges } from '../cluster/map-codec.js';
import type { BucketDescription } from '../keyspace/types.js';
import type { NodeId } from '../protocol/log-core.js';
import type { NodeParts } from './parts.js';

const CHECK_INTERVAL_MS = 100;
/** After a longer stall, the messages of peers may still be unread in their sockets. */
const MAX_LATE_MS = 100;
/** Idle peers send a report once a second, so a shorter silence means nothing, whatever the election timeout is. */
const MIN_SILENCE_MS = 1000;
const ABSENT_ELECTION_TIMEOUTS = 1.5;
/** An idle node checks at least this often. Any more time is a stall within a tick, which makes no tick late. */
const MAX_CHECK_INTERVAL_MS = 700;

/** The first and the last of the consecutive checks that found a state. */
interface CheckedPeriod {
  readonly sinceMs: number;
  readonly untilMs: number;
}

const NO_PERIOD: CheckedPeriod = { sinceMs: -Infinity, untilMs: -Infinity };

/** What this node knows of its contact with one log. */
interface LogContact {
  readonly group: number;
  voters: readonly NodeId[];
  silentMs: number;
  /** When the log last had no leader and was silent, so a load balancer may have taken this node out. */
  silentAtMs: number;
  lost: CheckedPeriod;
  /** The log was lost, and other nodes were likely to serve more keys than this one. */
  cutOff: CheckedPeriod;
}

/** Returns the length of a stall or a silence after which a node assumes that its clients have gone to other nodes. */
export function computeMaxAbsenceMs(electionTimeoutMs = 0): number {
  return ABSENT_ELECTION_TIMEOUTS * Math.max(MIN_SILENCE_MS, electionTimeoutMs);
}

export class IsolationMonitor {
  readonly #parts: NodeParts;
  readonly #maxSilentMs: number;
  readonly #contacts = new Map<number, LogContact>();
  /** The groups that own slots in this map. */
  #owners: { readonly map: ClusterMap; readonly groups: readonly GroupDescription[] } | undefined;
  #lostLogs = new Set<number>();
  #checkedAtMs: number;
  #previousCheckMs = 0;
  #lostAtMs = 0;

  constructor(parts: NodeParts, electionTimeoutMs: number) {
    this.#parts = parts;
    this.#maxSilentMs = computeMaxAbsenceMs(electionTimeoutMs);
    this.#checkedAtMs = parts.clock.monotonicMs();
  }

  get elapsedMs(): number {
    return this.#parts.clock.monotonicMs() - this.#lostAtMs;
  }

  get hasLostLogs(): boolean {
    return this.#lostLogs.size > 0;
  }

  getLogNumber(bucket: BucketDescription, slot: number): number {
    const { known, logs } = this.#parts;
    return logs.getLogNumber(known.current?.slotOwners[slot] ?? 0, this.#getReplication(bucket));
  }

  #getReplication({ replication }: BucketDescription): string | undefined {
    const map = this.#parts.known.current;
    return map === undefined || keepsLogsFor(map, replication) ? replication : getFirstReplication(map);
  }

  isCutOff(bucket: BucketDescription): boolean {
    if (this.#lostLogs.size === 0) return false;
    if (bucket.slot !== undefined) return this.#isLost(this.getLogNumber(bucket, bucket.slot));
    const replication = this.#getReplication(bucket);
    const { logs } = this.#parts;
    return this.#owners?.groups.every(({ id }) => this.#isLost(logs.getLogNumber(id, replication))) === true;
  }

  isCutOffFromLog(bucket: BucketDescription, logNumber: number): boolean {
    return this.#isLost(logNumber) && this.getLastCutOff(bucket, logNumber).untilMs === this.#checkedAtMs;
  }

  /** Returns when this node was last cut off from a log, for the clients of this bucket. */
  getLastCutOff({ slot }: BucketDescription, logNumber: number): CheckedPeriod {
    const contact = this.#contacts.get(logNumber);
    if (contact === undefined) return NO_PERIOD;
    return slot === undefined ? contact.cutOff : contact.lost;
  }

  /** Returns when a log was last silent for long enough that some clients may have left. */
  getSilentAtMs(logNumber: number): number {
    return this.#contacts.get(logNumber)?.silentAtMs ?? -Infinity;
  }

  /** Contact that has returned since the last check counts at once, because the node may already report that it is ready. */
  #isLost(logNumber: number): boolean {
    if (!this.#lostLogs.has(logNumber) || this.#parts.leaders.of(logNumber) === this.#parts.self)
      return false;
    return this.#measureLogSilence(logNumber, this.#contacts.get(logNumber)!.voters) >= this.#maxSilentMs;
  }

  tick(lateMs: number, nowMs: number): void {
    const { known, logs, logger } = this.#parts;
    const elapsedMs = nowMs - this.#checkedAtMs;
    if (elapsedMs < CHECK_INTERVAL_MS || known.current === undefined || logs.runtimes.length === 0) return;
    this.#previousCheckMs = this.#checkedAtMs;
    this.#checkedAtMs = nowMs;
    const lostBefore = this.#lostLogs.size;
    this.#lostLogs = new Set();
    const groups = this.#listOwners(known.current);
    const stalledMs = Math.max(0, lateMs - MAX_LATE_MS, elapsedMs - MAX_CHECK_INTERVAL_MS);
    for (const replication of loggedReplications(known.current))
      this.#checkLogs(groups, replication, elapsedMs, stalledMs);
    if (this.#lostLogs.size > lostBefore) this.#lostAtMs = nowMs;
    if (lostBefore > 0 && !this.hasLostLogs)
      logger.info({}, 'the node reaches a majority of all groups again');
    else if (lostBefore === 0 && this.hasLostLogs)
      logger.warn(
        { logs: [...this.#lostLogs] },
        'the node reaches no majority of a group, and cannot serve its keys: start the nodes that are down, or check the network',
      );
  }

  #listOwners(map: ClusterMap): readonly GroupDescription[] {
    if (this.#owners?.map !== map) {
      const ids = new Set(ownedRanges(map.slotOwners).map(({ group }) => group));
      this.#owners = { map, groups: map.groups.filter(({ id }) => id !== 0 && ids.has(id)) };
      for (const [logNumber, { group }] of this.#contacts)
        if (!ids.has(group)) this.#contacts.delete(logNumber);
    }
    return this.#owners.groups;
  }

  #checkLogs(
    groups: readonly GroupDescription[],
    replication: string,
    elapsedMs: number,
    stalledMs: number,
  ): void {
    const { logs, leaders } = this.#parts;
    const lost: LogContact[] = [];
    for (const group of groups) {
      const logNumber = logs.getLogNumber(group.id, replication);
      const contact = this.#contacts.get(logNumber);
      const voters = getVoters(group);
      if (contact === undefined) {
        const never = { silentAtMs: -Infinity, lost: NO_PERIOD, cutOff: NO_PERIOD };
        this.#contacts.set(logNumber, { group: group.id, voters, silentMs: 0, ...never });
        continue;
      }
      const silentMs = Math.min(contact.silentMs + elapsedMs, this.#measureLogSilence(logNumber, voters));
      contact.voters = voters;
      contact.silentMs = Math.max(0, silentMs - stalledMs);
      if (contact.silentMs < MIN_SILENCE_MS) continue;
      const leader = leaders.of(logNumber);
      const isLost = contact.silentMs >= this.#getSilenceLimitMs(leader, voters);
      if (isLost || leader === undefined) contact.silentAtMs = this.#checkedAtMs;
      if (!isLost) continue;
      contact.lost = this.#extend(contact.lost);
      this.#lostLogs.add(logNumber);
      lost.push(contact);
    }
    // When only some groups are down, no other node serves more keys than one that reaches half of the cluster.
    if (lost.length === 0 || (lost.length < groups.length && this.#reachesHalf(groups))) return;
    for (const contact of lost) contact.cutOff = this.#extend(contact.cutOff);
  }

  #extend({ sinceMs, untilMs }: CheckedPeriod): CheckedPeriod {
    return {
      sinceMs: untilMs === this.#previousCheckMs ? sinceMs : this.#checkedAtMs,
      untilMs: this.#checkedAtMs,
    };
  }

  #getSilenceLimitMs(leader: NodeId | undefined, voters: readonly NodeId[]): number {
    const { self } = this.#parts;
    // A leader that needs a majority steps down without one. An appointed primary serves on.
    if (leader === self) return Infinity;
    // A node outside the group gets no heartbeats, so it waits longer for a leader that gossip believes to be alive.
    return leader === undefined || voters.includes(self) ? this.#maxSilentMs : 2 * this.#maxSilentMs;
  }

  #reachesHalf(groups: readonly GroupDescription[]): boolean {
    const nodes = [...new Set(groups.flatMap(getVoters))];
    return 2 * nodes.filter((node) => this.measureSilence(node) < this.#maxSilentMs).length >= nodes.length;
  }

  /** Returns the time since this node last heard the log's leader or a majority of its voters. */
  #measureLogSilence(logNumber: number, voters: readonly NodeId[]): number {
    const { self, leaders } = this.#parts;
    const leader = leaders.of(logNumber);
    const leaderMs = leader === undefined || leader === self ? Infinity : this.measureSilence(leader);
    if (leaderMs < MIN_SILENCE_MS) return leaderMs;
    const silences = voters.map((node) => this.measureSilence(node)).sort((one, other) => one - other);
    return Math.min(leaderMs, silences[Math.floor(voters.length / 2)] ?? 0);
  }

  /** Returns the time since a node was last in contact, which is infinite without a link. */
  measureSilence(node: NodeId): number {
    const { self, clock, busy, peers } = this.#parts;
    if (node === self) return 0;
    if (!peers.connected(node)) return Infinity;
    return busy.isBusy(node, clock.monotonicMs()) ? 0 : peers.undeliveredMs(node);
  }
}
