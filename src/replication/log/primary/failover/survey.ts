/**
 * Draws the conclusions from the nodes' reports about a shard: whether it has a primary, which member should be the next one, and
 * whether that may lose writes.
 *
 * A write with `acks: k` is on k + 1 members. If at most k members fail to report an intact log, one of the others has the write,
 * and so has the most up-to-date log among them (Raft section 5.4.1).
 */
import type { ClusterMap, GroupDescription } from '../../../../cluster/map.js';
import { replicasAwaited } from '../../../../keyspace/replication-kinds/primary.js';
import type { LastEntry, NodeId } from '../../../../protocol/log-core.js';
import { chooseEpoch, isLaterAppointment } from '../../../../protocol/primary/appointment.js';
import type { ShardMemberReport, ShardReports } from './messages.js';

/** A member that can lead. */
export interface Candidate extends ShardMemberReport {
  readonly node: NodeId;
  readonly seat: number;
  readonly end: LastEntry;
}

/** Returns how many logs a failover can do without, and still find every write that has waited for a replica. */
function countSpareLogs(buckets: ClusterMap['buckets']): number {
  return Math.min(...buckets.map(replicasAwaited).filter((replicas) => replicas > 0));
}

export class Survey {
  readonly shard: GroupDescription;
  readonly reports: ShardReports;
  readonly #buckets: ClusterMap['buckets'];
  /** The most up-to-date member comes first. All nodes with the same reports find the same order. */
  readonly candidates: readonly Candidate[];
  readonly #highestEpoch: number;

  constructor(shard: GroupDescription, buckets: ClusterMap['buckets'], reports: ShardReports) {
    this.shard = shard;
    this.reports = reports;
    this.#buckets = buckets;
    const all = [...reports.values()];
    this.#highestEpoch = Math.max(0, ...all.map(({ epoch, member }) => Math.max(epoch, member?.term ?? 0)));
    // Among equal logs, a takeover that has begun is continued.
    const rank = ({ seat }: Candidate): number =>
      Number(
        all.some(({ member }) => member?.successorSeat === seat) ||
          chooseEpoch(this.#highestEpoch, seat) === this.#highestEpoch,
      );
    this.candidates = shard.members
      .flatMap((node) => {
        const member = reports.get(node)?.member;
        if (member?.end === undefined || member.seat === undefined) return [];
        return [{ ...member, node, seat: member.seat, end: member.end }];
      })
      .sort(
        (a, b) =>
          b.end.term - a.end.term ||
          b.end.index - a.end.index ||
          rank(b) - rank(a) ||
          (a.node < b.node ? -1 : 1),
      );
  }

  findCandidate(node: NodeId): Candidate | undefined {
    return this.candidates.find((candidate) => candidate.node === node);
  }

  /** Returns the candidate with this role, unless a later appointment is known. */
  findLatest(role: ShardMemberReport['role']): Candidate | undefined {
    return this.candidates.find((one) => one.role === role && this.isLatest(one));
  }

  isLatest({ term }: ShardMemberReport): boolean {
    return !isLaterAppointment(this.#highestEpoch, term);
  }

  chooseEpochFor({ seat, term }: Candidate): number {
    // An epoch is stored only after its member is fenced. If that member is below it now, it has lost its log, and may have led since.
    const mayHaveLed = this.reports
      .values()
      .some(({ epoch }) => epoch === this.#highestEpoch && epoch > term);
    return chooseEpoch(this.#highestEpoch + Number(mayHaveLed), seat);
  }

  /** Whether the shard has never had a primary. */
  get isNew(): boolean {
    return this.#highestEpoch === 0;
  }

  /** The members whose data cannot be reached. */
  get silent(): readonly NodeId[] {
    const { shard, reports } = this;
    return shard.members.filter(
      (node) => !reports.has(node) || reports.get(node)?.member?.diskHangs === true,
    );
  }

  /** A member whose disk hangs counts as silent, but still reports its role. */
  mayBePrimary(node: NodeId): boolean {
    const role = this.reports.get(node)?.member?.role;
    return role === undefined || role === 'primary' || role === 'resuming';
  }

  /** Returns a member that still hears from a primary which has not reported. */
  findFollower(): Candidate | undefined {
    return this.candidates.find(({ leader }) => leader !== undefined && !this.reports.has(leader));
  }

  /** Returns whether silent members may have the only copies of a write that has waited for a replica. */
  mayLoseReplicated(): boolean {
    const intact = this.candidates.filter(({ isInDoubt }) => !isInDoubt);
    const size = this.shard.members.length;
    const spare = countSpareLogs(this.#buckets);
    const awaitsReplicas = this.#buckets.some((bucket) => replicasAwaited(bucket) > 0);
    if (!awaitsReplicas || this.silent.length === 0) return false;
    if (size - intact.length <= Math.min(spare, size - 1)) return false;
    // The last primary has every write. It is the last one if the members that know no later one would have been needed for that.
    const last = this.findLatest('resuming') ?? this.findLatest('resigned');
    return last === undefined || last.isInDoubt || this.candidates.length <= spare;
  }

  /** Returns whether the best candidate was replaced by a silent member, and lacks all that this one has acknowledged alone. */
  wouldUndoFailover(): boolean {
    const acknowledgesAlone = this.#buckets.some((bucket) => replicasAwaited(bucket) === 0);
    return acknowledgesAlone && this.candidates[0]?.role === 'replaced' && this.silent.length > 0;
  }
}
