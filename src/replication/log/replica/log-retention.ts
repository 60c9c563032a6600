/**
 * Decides how many entries a log retains although a checkpoint reflects them, so that members can catch up without a snapshot.
 *
 * A long log costs memory, disk space and time at each start, so it is short while all members keep up. While one is away, all others
 * keep their logs, since any of them may lead when it returns. Once a bound forces them to drop an entry that the member may need,
 * the rest is of no use to it, and the logs are short again.
 */

import { LIMITS } from '../../../base/limits.js';
import type { LogStatus } from '../../../protocol/log-core.js';
import type { MemberId } from '../leadership/member-ids.js';
import type { ReplicaHost } from './replica-host.js';

/** A member that is silent for this long counts as away. Even idle nodes hear from each other once a second. */
const SILENT_MS = 1500;

interface CheckpointedLog {
  readonly status: LogStatus;
  readonly checkpointIndex: number;
  /** The last entry that the checkpoint before reflects. */
  readonly previousCheckpointIndex: number;
  /** Entries up to here are dropped, since a quiet group would otherwise keep all segments that the busy ones write after them. */
  readonly staleIndex: number;
  /** The state up to here has been read back intact, so a group's only member needs no earlier entry for repairs. */
  readonly readBackIndex: number;
  /** Whether the state has all its slots. */
  readonly isComplete: boolean;
}

export class LogRetention {
  readonly #host: ReplicaHost;
  readonly #logNumber: number;
  readonly #member: MemberId;
  /** The members that were away at the last checkpoint. */
  #away: readonly MemberId[] = [];
  /** The members that are behind, and for which the log is no longer kept. */
  #abandoned: readonly MemberId[] = [];

  constructor(host: ReplicaHost, logNumber: number, member: MemberId) {
    this.#host = host;
    this.#logNumber = logNumber;
    this.#member = member;
  }

  /** Called after each checkpoint. Returns the last entry that may be dropped. */
  checkpointed({
    status,
    checkpointIndex,
    previousCheckpointIndex,
    staleIndex,
    readBackIndex,
    isComplete,
  }: CheckpointedLog): number {
    const { log, diskSpace } = this.#host;
    const others = this.listOthers(status);
    const isAlone = others.length === 0;
    const maxEntries = diskSpace.isLowHere ? 0 : LIMITS.retainedLogEntries;
    const recentEntries = Math.min(maxEntries, LIMITS.recentLogEntries);
    const recentBytes = isAlone ? LIMITS.retainedLogBytesAlone : LIMITS.retainedLogBytes;
    // The missing slots would be absent from a snapshot, which would remove them from members that still have them. So these
    // members must be able to catch up from the log.
    const usualIndex = isComplete
      ? Math.max(staleIndex, log.startOfLast(this.#logNumber, checkpointIndex, recentEntries, recentBytes))
      : checkpointIndex - LIMITS.retainedForMissingEntries;
    // If the last checkpoint is unreadable, no other node has the entries since the one before.
    if (isAlone) {
      const index = isComplete ? Math.max(usualIndex, readBackIndex) : usualIndex;
      return maxEntries > 0 ? Math.min(index, previousCheckpointIndex) : index;
    }

    const minIndex = log.startOfLast(this.#logNumber, checkpointIndex, maxEntries, Number.POSITIVE_INFINITY);
    return this.#keepForMembers(others, status, minIndex, usualIndex);
  }

  /** Returns the other members of the group. */
  listOthers({ configuration: { voters, outgoing, learners } }: LogStatus): MemberId[] {
    return [...voters, ...outgoing, ...learners].filter((member) => member !== this.#member);
  }

  /** Lowers `usualIndex` for the members that are behind, unless they need entries up to `minIndex`. */
  #keepForMembers(
    members: readonly MemberId[],
    { role, matchIndexes }: LogStatus,
    minIndex: number,
    usualIndex: number,
  ): number {
    const { log, memberIds, peers, diskSpace } = this.#host;
    const baseIndex = log.group(this.#logNumber).firstIndex() - 1;
    const away: MemberId[] = [];
    const abandoned: MemberId[] = [];
    let index = usualIndex;
    for (const member of members) {
      const node = memberIds.getNodeId(member);
      if (node === undefined) continue;
      const isAway = !peers.connected(node) || peers.silentMs(node) > SILENT_MS;
      if (isAway) away.push(member);
      // Only the leader knows how far a member is. The others give one that has returned the time until their next checkpoint.
      const isAwaited = isAway || this.#away.includes(member);
      const matchIndex = role === 'leader' ? (matchIndexes.get(member) ?? 0) : usualIndex;
      const neededAfter = isAwaited ? baseIndex : Math.max(baseIndex, matchIndex);
      if (!isAwaited && neededAfter >= usualIndex) continue;
      // A log that does not fit would fill the member's disk, whereas a snapshot waits, and shrinks when keys are deleted.
      const fits =
        neededAfter >= minIndex && log.statistics().sizeBytes <= diskSpace.getMaxCatchUpBytes(node);
      if (this.#abandoned.includes(member) || (!fits && neededAfter < usualIndex)) abandoned.push(member);
      else index = Math.min(index, neededAfter);
    }
    this.#away = away;
    this.#abandoned = abandoned;
    return index;
  }
}
