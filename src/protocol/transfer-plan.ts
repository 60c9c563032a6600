/**
 * Decides why a leader transfers leadership, and to which member (Ongaro's thesis, 3.10). `planTransfer` has all rules, and keeps no
 * state. Its callers supply the facts that they know, limit the rate of attempts, and carry out the plan.
 *
 * Invariant: every successor is a follower that responds.
 */
import { invariant } from '../base/errors.js';
import type { TransferReason } from './leader-transfer.js';
import type { NodeId } from './log-core.js';

/** A transfer blocks writes until the successor has the whole log, so an optional one waits while more than this is in flight. */
const MAX_UNCOMMITTED_BYTES = 4 * 1024 * 1024;

/** An operator names the successor, so such a transfer needs no plan. */
type PlannedReason = Exclude<TransferReason, 'operator'>;

/** A fact that is absent does not hold. */
export interface LeaderFacts {
  readonly isStopping?: boolean;
  /** Whether the group's next configuration does not have the leader as a voter. */
  readonly isRemoved?: boolean;
  readonly isDiskHanging?: boolean;
  readonly isLogReplica?: boolean;
  readonly isStateMissing?: boolean;
  readonly areSlotsMissing?: boolean;
  readonly isDiskFull?: boolean;
  /** Whether committed entries have waited for several election timeouts to be applied. */
  readonly isFarBehind?: boolean;
  /** `replication/starvation.ts` describes these facts. */
  readonly starvation?:
    | { readonly isStarving: boolean; readonly shouldHandOver: boolean; readonly followsLead: boolean }
    | undefined;
  readonly isServingLongReads?: boolean;
  /** The member that should lead according to the cluster map, unless that is the leader. */
  readonly preferred?: NodeId | undefined;
  readonly uncommittedBytes?: number;
}

export interface FollowerFacts {
  readonly id: NodeId;
  readonly matchIndex: number;
  readonly isActive: boolean;
  readonly isVoter: boolean;
  readonly isLogReplica: boolean;
  readonly isLagging: boolean;
  /** Whether it lags by its own report, because it starves or has no state. */
  readonly declinesLead?: boolean;
  readonly isDiskFull?: boolean;
  /** Whether it has just handed over itself. A node that stops still looks healthy for a moment. */
  readonly mayBeStopping?: boolean;
  /** Whether it is connected, has all committed entries, and receives no snapshot. */
  readonly isCaughtUp?: boolean;
}

export interface TransferFacts {
  readonly leader: LeaderFacts;
  readonly followers: readonly FollowerFacts[];
  /** The members that were asked in this term and have not taken over, the latest one last. */
  readonly tried?: readonly NodeId[];
  /** Returns a float in [0, 1). It is called at most once. */
  readonly random: () => number;
}

export interface TransferPlan {
  readonly reason: PlannedReason;
  /** The first one that the protocol accepts takes over. The list is empty if the leader has to wait for a successor. */
  readonly successors: readonly NodeId[];
}

/** Returns undefined if no other member would lead better. */
export function planTransfer(facts: TransferFacts): TransferPlan | undefined {
  const reason = findTransferReason(facts.leader);
  if (reason === undefined) return undefined;
  const successors = SUCCESSOR_RULES[reason](facts);
  if (successors === undefined) return undefined;
  invariant(
    successors.every(({ isActive }) => isActive),
    'every successor responds',
  );
  return { reason, successors: successors.map(({ id }) => id) };
}

/** Returns the most urgent reason. Without one, a caller need not collect the facts about followers. */
export function findTransferReason(leader: LeaderFacts): PlannedReason | undefined {
  if (leader.isStopping) return 'shutdown';
  if (leader.isRemoved) return 'removed';
  if (leader.isDiskHanging) return 'disk-hang';
  if (leader.isLogReplica) return 'log-replica';
  if (leader.isStateMissing) return 'state-missing';
  if (leader.areSlotsMissing) return 'slots-missing';
  if (leader.isDiskFull) return 'disk-full';
  if (leader.starvation?.shouldHandOver) return 'starved';
  if (leader.isFarBehind) return 'lagging';
  // The load would move to the preferred member too, so that member waits until it drops.
  if (leader.starvation?.followsLead || leader.isServingLongReads) return undefined;
  return leader.preferred === undefined ? undefined : 'preferred';
}

type Followers = readonly FollowerFacts[];

const SUCCESSOR_RULES: Readonly<Record<PlannedReason, (facts: TransferFacts) => Followers | undefined>> = {
  shutdown: chooseBest,
  removed: chooseBest,
  'disk-hang': drawLongestLog,
  'log-replica': chooseBest,
  'state-missing': drawAny,
  'slots-missing': drawAny,
  'disk-full': chooseHealthy,
  starved: chooseHealthy,
  lagging: chooseHealthy,
  preferred: choosePreferred,
};

/** Returns the active voters with data, the longest log first. Voters that were asked come last, since one may ignore the request. */
function rankVoters({ followers, tried = [] }: TransferFacts): Followers {
  return followers
    .filter(({ isActive, isVoter, isLogReplica }) => isActive && isVoter && !isLogReplica)
    .sort((a, b) => tried.lastIndexOf(a.id) - tried.lastIndexOf(b.id) || b.matchIndex - a.matchIndex);
}

/** Returns the followers that do not lag, or all of them if all do. */
function preferUpToDate(followers: Followers): Followers {
  const upToDate = followers.filter(({ isLagging }) => !isLagging);
  return upToDate.length > 0 ? upToDate : followers;
}

function drawOne(followers: Followers, random: () => number): Followers {
  const index = Math.floor(random() * followers.length);
  return followers.slice(index, index + 1);
}

function chooseBest(facts: TransferFacts): Followers {
  return preferUpToDate(rankVoters(facts));
}

/** The choice among equal logs is random, because in a quiet group nothing shows whose disk works. */
function drawLongestLog(facts: TransferFacts): Followers {
  const best = chooseBest(facts);
  const longest = best.filter(({ matchIndex }) => matchIndex === best[0]?.matchIndex);
  return longest.length === 0 ? [] : drawOne(longest, facts.random);
}

/** The length of a log does not show which member has the data that the leader lacks. */
function drawAny({ followers, random }: TransferFacts): Followers {
  const withData = followers.filter(({ isActive, isLogReplica }) => isActive && !isLogReplica);
  const voters = withData.filter(({ isVoter }) => isVoter);
  // Raft refuses a learner. In Mencius no member counts as a voter while the voters change, but any of them can lead.
  return drawOne(preferUpToDate(voters.length > 0 ? voters : withData), random);
}

/** A member that starves is the last resort of a leader that does not, since a slow leader is better than one that cannot serve. */
function chooseHealthy(facts: TransferFacts): Followers | undefined {
  const candidates = rankVoters(facts).filter(
    ({ isDiskFull, mayBeStopping }) => !isDiskFull && !mayBeStopping,
  );
  const successor =
    candidates.find(({ isLagging }) => !isLagging) ??
    candidates.find(({ declinesLead }) => declinesLead && !facts.leader.starvation?.isStarving);
  return successor && [successor];
}

function choosePreferred({ leader, followers }: TransferFacts): Followers | undefined {
  const preferred = followers.find(({ id }) => id === leader.preferred);
  if (preferred === undefined || preferred.isDiskFull || preferred.isLagging || preferred.mayBeStopping)
    return undefined;
  const isQuick = (leader.uncommittedBytes ?? 0) <= MAX_UNCOMMITTED_BYTES;
  return preferred.isActive && preferred.isCaughtUp && isQuick ? [preferred] : [];
}
