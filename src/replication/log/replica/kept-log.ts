/**
 * Decides how much of its log a group with log replicas keeps, and tells its members who needs it.
 *
 * A log replica may be the only member with an entry that a data node lacks or needs again: an acknowledgement proves only that
 * the entry was in the node's log, and a log can be damaged or lose unsynced entries. So a log replica keeps an entry until the
 * state of *every* data node reflects it durably, which these nodes report (`state-reports.ts`). Data nodes keep the same entries,
 * because a node that receives a snapshot gives up its previous state, and if the sender were lost in the meantime no node would
 * have one.
 *
 * A data node that is away for days must not fill the disks. Beyond `LIMITS.keptLogBytes`, entries are kept only for data nodes
 * that send reports and have a state. Together with any one of them, the log replica still has everything. The absent node needs
 * a snapshot from them when it returns. Until it has that, the loss of the last of them loses data, as in a group of the same
 * number of data nodes without log replicas.
 */
import { LIMITS } from '../../../base/limits.js';
import type { Clock } from '../../../env/env.js';
import type { Configuration, NodeId } from '../../../protocol/log-core.js';
import type { LogStatistics } from '../../../wal/types.js';
import type { MemberId, MemberIds } from '../leadership/member-ids.js';

/** A node without a report for this long counts as away. */
const AWAY_MS = 30_000;

interface Report {
  readonly checkpointIndex: number;
  readonly atMs: number;
}

/** The parts of a `ReplicaHost` that are needed here. */
export interface KeptLogHost {
  readonly self: NodeId;
  readonly memberIds: MemberIds;
  readonly env: { readonly clock: Pick<Clock, 'monotonicMs'> };
  readonly log: { statistics(): Pick<LogStatistics, 'sizeBytes'> };
}

/** Returns whether one of the voters only keeps the log. */
function hasLogReplica({ voters }: Configuration, memberIds: MemberIds): boolean {
  return voters.some((member) => memberIds.isLogMember(member));
}

/** Reports of the group's data nodes, as known to a member. */
export class KeptLog {
  readonly #host: KeptLogHost;
  readonly #reports = new Map<MemberId, Report>();

  constructor(host: KeptLogHost) {
    this.#host = host;
  }

  /** Records a data node's report of the index up to which its state is durable. 0 means that it has no state. */
  reported(node: NodeId, checkpointIndex: number): void {
    const { env, memberIds } = this.#host;
    this.#reports.set(memberIds.getMemberId(node), { checkpointIndex, atMs: env.clock.monotonicMs() });
  }

  /** Returns the last entry that no member needs any more. `dataNodes` are the members with data. */
  compactableIndex(dataNodes: readonly NodeId[], configuration: Configuration): number {
    const { self, log, env, memberIds } = this.#host;
    if (!hasLogReplica(configuration, memberIds)) return Number.MAX_SAFE_INTEGER;
    const reports = dataNodes
      .filter((node) => node !== self)
      .map((node) => this.#reports.get(memberIds.getMemberId(node)));
    if (log.statistics().sizeBytes <= LIMITS.keptLogBytes)
      return Math.min(Number.MAX_SAFE_INTEGER, ...reports.map((report) => report?.checkpointIndex ?? 0));
    const sinceMs = env.clock.monotonicMs() - AWAY_MS;
    const live = reports.filter(
      (report) => report !== undefined && report.atMs > sinceMs && report.checkpointIndex > 0,
    );
    // If none of the data nodes is present, a log replica has the only remaining copies of the latest writes.
    if (live.length === 0 && memberIds.isLogNode(self)) return 0;
    return Math.min(Number.MAX_SAFE_INTEGER, ...live.map((report) => report!.checkpointIndex));
  }
}
