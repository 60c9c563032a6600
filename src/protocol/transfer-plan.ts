/**
 * Decides why a leader transfers leadership, and to which member (Ongaro's thesis, 3.10). One table has all rules, and this file keeps no
 * state. Its callers supply the facts, keep the pauses, and carry out the transfer.
 *
 * Invariant: every successor is a follower that responds.
 */
import { invariant } from '../base/errors.js';
import type { TransferReason } from './leader-transfer.js';
import type { NodeId } from './log-core.js';

/** A transfer blocks writes until the successor has the whole log, so an optional one waits while more than this is in flight. */
const MAX_UNCOMMITTED_BYTES = 4 * 1024 * 1024;

/** An operator names the successor, so such a transfer needs no plan. */
export type PlannedReason = Exclude<TransferReason, 'operator'>;

/** A fact that is absent does not hold. */
export interface LeaderFacts {
  readonly isStopping?: boolean;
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
  readonly isLearner?: boolean;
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

type Followers = readonly FollowerFacts[];

/**
 * The pause after an attempt. `none`: the leader cannot stay. `growing`: it can still serve, and each attempt blocks its writes.
 * `fixed`: it cannot serve, and its successor may lack the same data.
 */
type TransferPause = 'none' | 'growing' | 'fixed';

interface TransferRule {
  readonly choose: (facts: TransferFacts) => Followers | undefined;
  /** Without these two, the core finds the reason and paces its attempts, so that it needs neither a tick nor the disk. */
  readonly holds?: (leader: LeaderFacts) => boolean | undefined;
  readonly pause?: TransferPause;
}

/** The rows are tried in this order. A leader that lacks data would take any successor, so a healthy or preferred one comes first. */
// biome-ignore format: The rows are aligned as a table.
const RULES: Readonly<Record<PlannedReason, TransferRule>> = {
  removed:         { choose: chooseBest },
  'disk-hang':     { choose: drawLongestLog },
  shutdown:        { choose: chooseBest,      pause: 'none',    holds: (leader) => leader.isStopping },
  'disk-full':     { choose: chooseHealthy,   pause: 'growing', holds: (leader) => leader.isDiskFull },
  starved:         { choose: chooseHealthy,   pause: 'growing', holds: (leader) => leader.starvation?.shouldHandOver },
  lagging:         { choose: chooseHealthy,   pause: 'growing', holds: (leader) => leader.isFarBehind },
  preferred:       { choose: choosePreferred, pause: 'growing', holds: shouldReturnLead },
  'log-replica':   { choose: chooseBest,      pause: 'none',    holds: (leader) => leader.isLogReplica },
  'state-missing': { choose: drawAny,         pause: 'fixed',   holds: (leader) => leader.isStateMissing },
  'slots-missing': { choose: drawAny,         pause: 'fixed',   holds: (leader) => leader.areSlotsMissing },
};

const ROWS = Object.entries(RULES) as readonly [PlannedReason, TransferRule][];

/** Returns the reasons to try, in their order. Reasons with the same pause share it, so only the first of them counts. */
export function findTransferReasons(leader: LeaderFacts): { reason: PlannedReason; pause: TransferPause }[] {
  const found: { reason: PlannedReason; pause: TransferPause }[] = [];
  for (const [reason, { holds, pause }] of ROWS)
    if (pause !== undefined && holds?.(leader) === true && !found.some((other) => other.pause === pause))
      found.push({ reason, pause });
  return found;
}

/**
 * The first successor that the protocol accepts takes over. Returns an empty list if the leader has to wait for one, and undefined
 * if no other member would lead better.
 */
export function chooseSuccessors(reason: PlannedReason, facts: TransferFacts): NodeId[] | undefined {
  const successors = RULES[reason].choose(facts);
  invariant(successors?.every(({ isActive }) => isActive) !== false, 'every successor responds');
  return successors?.map(({ id }) => id);
}

/** A load that follows the lead would move to the preferred member too, so that member waits until it drops. */
function shouldReturnLead({ preferred, starvation, isServingLongReads }: LeaderFacts): boolean {
  return preferred !== undefined && !starvation?.followsLead && !isServingLongReads;
}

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
  if (followers.length === 0) return [];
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
  return drawOne(longest, facts.random);
}

/** The length of a log does not show which member has the data that the leader lacks. */
function drawAny({ followers, random }: TransferFacts): Followers {
  const withData = followers.filter(
    ({ isActive, isLearner, isLogReplica }) => isActive && !isLearner && !isLogReplica,
  );
  const voters = withData.filter(({ isVoter }) => isVoter);
  // In Mencius no member counts as a voter while the voters change, but each old or new one can lead.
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
