/**
 * Determines the next step from a group's current members to those that the cluster map names. The group's leader takes one step
 * after the other, so a change continues with another leader or a newer map.
 *
 * Invariants:
 * - no member votes before it has received everything that is committed;
 * - members that are gone for good leave first, and the leader leaves last;
 * - log replicas join last, because otherwise a majority could exist without the new data node;
 * - a member that is being replaced leaves when its successor has caught up, so that the group loses no replica if the new node
 *   never arrives.
 */

import { invariant } from '../../../base/errors.js';
import type { GroupMembers, LogStatus } from '../../../protocol/log-core.js';

/** `settled`: the group has the wanted members. `wait`: a change is in flight, or a learner has not caught up. */
export type MemberStep = GroupMembers | 'settled' | 'wait';

/** `isGone` returns whether the member has lost its disk or left the cluster. `isLogMember` returns whether it only keeps the log. */
export function nextMemberStep(
  wanted: readonly string[],
  status: LogStatus,
  isGone: (member: string) => boolean,
  isLogMember: (member: string) => boolean = () => false,
): MemberStep {
  const { configuration, configurationIndex, commitIndex, matchIndexes, activePeers, leader } = status;
  const { voters, outgoing, learners } = configuration;
  if (outgoing.length > 0 || configurationIndex > commitIndex) return 'wait';
  const joining = wanted.filter((member) => !voters.includes(member));
  const leaving = voters.filter((member) => !wanted.includes(member));
  if (joining.length === 0)
    return leaving.length === 0 && learners.length === 0 ? 'settled' : { voters: wanted, learners: [] };
  const hasCaughtUp = (member: string): boolean =>
    learners.includes(member) && activePeers.has(member) && (matchIndexes.get(member) ?? 0) >= commitIndex;
  const ready = joining
    .filter((member) => !isLogMember(member) || joining.every(isLogMember))
    .find(hasCaughtUp);
  if (ready !== undefined) {
    // The least useful member is replaced first. While a member that is gone for good has a vote, the next failure may stop the
    // group permanently.
    const replaced =
      leaving.find(isGone) ??
      leaving.find((member) => member !== leader && !activePeers.has(member)) ??
      leaving.find((member) => member !== leader) ??
      leaving[0];
    invariant(
      replaced !== leader || leaving.every((member) => member === leader) || leaving.some(isGone),
      'the leader leaves last',
    );
    return {
      voters: [...voters.filter((member) => member !== replaced), ready],
      learners: joining.filter((member) => member !== ready),
    };
  }
  const areLearning =
    joining.length === learners.length && joining.every((member) => learners.includes(member));
  return areLearning ? 'wait' : { voters, learners: joining };
}
