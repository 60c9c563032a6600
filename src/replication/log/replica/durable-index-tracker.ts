/**
 * Tracks the index up to which a group's log is durable on a majority, if members acknowledge entries before they are synced
 * (`storage.sync`).
 *
 * A committed entry may then be lost when a majority loses power, and everything that depends on it would contradict the log.
 * Some of this could never be reverted: a log that begins after such an entry, or a snapshot that reflects it.
 *
 * So entries without data, configurations, and entries that move slots to another group are synced on all members before they are
 * acknowledged. Once such an entry is committed, a majority has it on disk together with all earlier ones. The log is settled up
 * to there. A leader proposes an entry without data when a member waits for it.
 *
 * No such entry commits while the majority needs a member that waits for a snapshot. That member then counts as a holder of the
 * entries that the snapshot replaces, since it votes with them from its next checkpoint on. A member whose disk hangs still
 * responds, so the leader finds that it needs the waiting one only when its entry is overdue.
 *
 * If nothing may be lost, all entries are synced first. This applies to group 0, and to protocols that do not tolerate such
 * losses.
 */

import { isConfigurationPayload } from '../../../protocol/configuration-codec.js';
import type { LogEntry, LogStatus } from '../../../protocol/log-core.js';
import { VoterSet } from '../../../protocol/raft/quorum.js';
import { isSlotEntry } from '../../../store/slots/slot-entries.js';
import type { GroupLog, WriteAheadLog } from '../../../wal/types.js';
import type { MemberId } from '../leadership/member-ids.js';

export interface DurableIndexTrackerOptions {
  readonly log: WriteAheadLog;
  /** The log begins after this index. */
  readonly baseIndex: number;
  /** Whether a committed entry of this group may be lost. */
  readonly mayForget: boolean;
  /** A member's disk hangs if it has not synced an entry in this time. */
  readonly hangMs: number;
}

/** A leader that sends a snapshot. */
interface SendingLeader {
  readonly member: MemberId;
  readonly groupLog: Pick<GroupLog, 'term'>;
  readonly appliedIndex: number;
  readonly isSynced: boolean;
  status(): Pick<LogStatus, 'term' | 'configuration' | 'matchIndexes' | 'activePeers'>;
}

export class DurableIndexTracker {
  readonly #log: WriteAheadLog;
  readonly mayForget: boolean;
  readonly #hangMs: number;
  #index: number;
  #wanted = 0;
  #proposed = 0;
  #overdueAtMs = 0;
  #wasOverdue = false;
  /** It grows with each overdue entry, since a disk that is only slow would otherwise restart every snapshot. */
  #timeoutMs: number;
  /** The last appended entry that members sync before they acknowledge it. */
  #syncingIndex = 0;

  constructor({ log, baseIndex, mayForget, hangMs }: DurableIndexTrackerOptions) {
    this.#log = log;
    this.mayForget = mayForget;
    this.#hangMs = hangMs;
    this.#timeoutMs = hangMs;
    this.#index = baseIndex;
  }

  /** Called when entries have been appended. Demands a sync if they must be durable before the next commit acknowledges them. */
  appended(entries: readonly LogEntry[]): void {
    if (!this.#log.syncsLater) return;
    const last = this.mayForget ? entries.findLast(settles) : entries.at(-1);
    if (last === undefined) return;
    this.#syncingIndex = last.index;
    this.#log.demandSync();
  }

  applied(entry: LogEntry): void {
    if (settles(entry)) this.#index = entry.index;
  }

  /** No power failure can revert entries up to this index. */
  get index(): number {
    return this.mayForget ? this.#index : Number.MAX_SAFE_INTEGER;
  }

  /** Returns whether the log is settled up to `index`. If not, and this node leads, it will be soon. */
  reaches(index: number): boolean {
    this.#wanted = Math.max(this.#wanted, index);
    return this.index >= index;
  }

  /** Returns whether this member, whose log has acknowledged the entries up to `persistedIndex`, has synced those up to `index`. */
  isSyncedHere(index: number, persistedIndex: number): boolean {
    return index <= this.#syncingIndex && this.#syncingIndex <= persistedIndex;
  }

  /**
   * Returns whether the log cannot settle without the receivers of snapshots, and is settled up to `index` once this receiver has a
   * snapshot as of there.
   */
  reachesOnlyWith(
    receiver: MemberId,
    index: number,
    leader: SendingLeader,
    isReceiving: (member: MemberId) => boolean,
    nowMs: number,
  ): boolean {
    const { term, configuration, matchIndexes, activePeers } = leader.status();
    const voters = new VoterSet(configuration.voters, configuration.outgoing);
    const isOverdue = this.#proposed > leader.appliedIndex && nowMs > this.#overdueAtMs;
    this.#wasOverdue ||= isOverdue;
    const responds = (id: MemberId): boolean =>
      id === leader.member || (activePeers.has(id) && !isReceiving(id));
    if (!isOverdue && voters.hasMajority(responds)) return false;
    const hasSynced = (id: MemberId): boolean =>
      id === leader.member ? leader.isSynced : (matchIndexes.get(id) ?? 0) >= this.#syncingIndex;
    return (
      index <= Math.min(this.#syncingIndex, leader.appliedIndex) &&
      voters.hasMajority((id) => id === receiver || hasSynced(id)) &&
      hasEveryTerm(leader.groupLog, index, term)
    );
  }

  /** A later leader may have cut this log, so what was proposed or wanted in an earlier term may lie beyond its end. */
  beginLeading(lastIndex: number): void {
    this.#proposed = 0;
    this.resetTimeout();
    this.#wanted = Math.min(this.#wanted, lastIndex);
  }

  /** Called when a snapshot is complete, since the next hang of a disk stops writes for as long as the timeout. */
  resetTimeout(): void {
    this.#timeoutMs = this.#hangMs;
    this.#wasOverdue = false;
  }

  /** Returns whether an entry without data should be proposed now. */
  isDue(appliedIndex: number): boolean {
    return this.index < this.#wanted && this.#proposed <= appliedIndex;
  }

  proposed(index: number, nowMs: number): void {
    this.#proposed = index;
    if (this.#wasOverdue) this.#timeoutMs *= 2;
    this.#wasOverdue = false;
    this.#overdueAtMs = nowMs + this.#timeoutMs;
  }
}

/**
 * Returns whether the log has entries of each term from that of `index` to `lastTerm`. The leader of a missing term may have lost the
 * entry, and could still be elected by a member that has it (figure 8 of the Raft paper).
 */
function hasEveryTerm(log: Pick<GroupLog, 'term'>, index: number, lastTerm: number): boolean {
  for (let at = index, term = log.term(at); term < lastTerm; term = log.term(++at))
    if (log.term(at + 1) !== term && log.term(at + 1) !== term + 1) return false;
  return true;
}

function settles({ payload }: LogEntry): boolean {
  return payload.length === 0 || isConfigurationPayload(payload) || isSlotEntry(payload);
}
