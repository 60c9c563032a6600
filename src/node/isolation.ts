/**
 * Detects that this node is cut off from the groups of a bucket, so that its servers can send clients to other nodes. It uses only
 * the traffic that nodes exchange anyway.
 *
 * Invariants:
 * - a log counts as lost only while this node has contact with neither its leader nor a majority of its voters, so an election
 *   among nodes that hear each other loses none, however long it takes;
 * - time for which this node was stalled does not count, and a peer that has announced long work counts as in contact.
 */
import { getFirstReplication, keepsLogsFor, loggedReplications } from '../cluster/logs.js';
import { type ClusterMap, type GroupDescription, getVoters } from '../cluster/map.js';
import type { BucketDescription } from '../keyspace/types.js';
import type { NodeId } from '../protocol/log-core.js';
import type { NodeParts } from './parts.js';

const CHECK_INTERVAL_MS = 100;
/** After a longer stall, the messages of peers may still be unread in their sockets. */
const MAX_LATE_MS = 250;
/** Idle peers send a report once a second, so a shorter election timeout must not shorten the two limits below. */
const MIN_ELECTION_TIMEOUT_MS = 1000;
const LEADERLESS_ELECTION_TIMEOUTS = 2;
const SILENT_ELECTION_TIMEOUTS = 3;

export class IsolationMonitor {
  readonly #parts: NodeParts;
  readonly #maxLeaderlessMs: number;
  readonly #maxSilentMs: number;
  readonly #listeners: (() => void)[] = [];
  /** How long each log without a leader has lacked one, by log number. */
  #leaderlessMs = new Map<number, number>();
  #lostLogs = new Set<number>();
  #checkedAtMs: number;
  #lostAtMs = 0;

  constructor(parts: NodeParts, electionTimeoutMs: number) {
    const timeoutMs = Math.max(MIN_ELECTION_TIMEOUT_MS, electionTimeoutMs);
    this.#parts = parts;
    this.#maxLeaderlessMs = LEADERLESS_ELECTION_TIMEOUTS * timeoutMs;
    this.#maxSilentMs = SILENT_ELECTION_TIMEOUTS * timeoutMs;
    this.#checkedAtMs = parts.clock.monotonicMs();
  }

  get elapsedMs(): number {
    return this.#parts.clock.monotonicMs() - this.#lostAtMs;
  }

  whileCutOff(listener: () => void): void {
    this.#listeners.push(listener);
  }

  isCutOff(bucket: BucketDescription): boolean {
    if (this.#lostLogs.size === 0) return false;
    const { known, logs } = this.#parts;
    const map = known.current;
    if (map === undefined) return false;
    const replication = keepsLogsFor(map, bucket.replication) ? bucket.replication : getFirstReplication(map);
    const isLost = (group: GroupDescription): boolean =>
      this.#lostLogs.has(logs.getLogNumber(group.id, replication)) && !this.#hasMajority(getVoters(group));
    const { slot } = bucket;
    const groups = map.groups.filter(({ id }) =>
      slot === undefined ? id !== 0 : id === map.slotOwners[slot],
    );
    if (!groups.some(isLost)) return false;
    // When only some groups of a spread bucket are down, no other node serves more keys than one that reaches most of the cluster.
    return groups.every(isLost) || !this.#hasMajority([...new Set(groups.flatMap(getVoters))]);
  }

  tick(lateMs: number, isServing: boolean): void {
    const { clock, known, logs, logger } = this.#parts;
    const nowMs = clock.monotonicMs();
    const elapsedMs = nowMs - this.#checkedAtMs;
    if (elapsedMs < CHECK_INTERVAL_MS) return;
    this.#checkedAtMs = nowMs;
    if (!isServing || lateMs > MAX_LATE_MS || known.current === undefined || logs.runtimes.length === 0)
      return;
    const before = this.#lostLogs;
    this.#checkLogs(known.current, elapsedMs);
    if (this.#lostLogs.size === 0) {
      if (before.size > 0) logger.info({}, 'the node reaches a majority of all groups again');
      return;
    }
    if (this.#lostLogs.size > before.size) this.#lostAtMs = nowMs;
    if (before.size === 0)
      logger.warn(
        {},
        'the node reaches no majority of a group, and closes the Redis connections that it cannot serve',
      );
    for (const listener of this.#listeners) listener();
  }

  #checkLogs(map: ClusterMap, elapsedMs: number): void {
    const { logs, leaders } = this.#parts;
    const before = this.#leaderlessMs;
    this.#leaderlessMs = new Map();
    this.#lostLogs = new Set();
    for (const replication of loggedReplications(map))
      for (const group of map.groups) {
        if (group.id === 0) continue;
        const logNumber = logs.getLogNumber(group.id, replication);
        const leader = leaders.of(logNumber);
        if (leader !== undefined && this.#hasContact(leader)) continue;
        const earlierMs = before.get(logNumber);
        const leaderlessMs = earlierMs === undefined ? 0 : earlierMs + elapsedMs;
        this.#leaderlessMs.set(logNumber, leaderlessMs);
        if (leaderlessMs >= this.#maxLeaderlessMs && !this.#hasMajority(getVoters(group)))
          this.#lostLogs.add(logNumber);
      }
  }

  #hasMajority(nodes: readonly NodeId[]): boolean {
    return 2 * nodes.filter((node) => this.#hasContact(node)).length > nodes.length;
  }

  #hasContact(node: NodeId): boolean {
    const { self, clock, busy, peers } = this.#parts;
    if (node === self || busy.isBusy(node, clock.monotonicMs())) return true;
    return peers.connected(node) && peers.undeliveredMs(node) < this.#maxSilentMs;
  }
}
