/** Sentences about nodes and buckets. */
import {
  type ELECTION_REASON,
  findLatestTransfer,
  type LeaderTransfer,
  type TransferReason,
} from '../../protocol/leader-transfer.js';
import { formatAge } from './figures.js';

export function joinNames(names: readonly string[]): string {
  return names.length < 2 ? names.join('') : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`;
}

export function describeState(names: readonly string[], state: string): string[] {
  return names.length === 0 ? [] : [`${joinNames(names)} ${names.length === 1 ? 'is' : 'are'} ${state}`];
}

/** What each reason says about the former leader. */
const CAUSES: Readonly<Record<string, string>> = {
  election: 'had stopped or could not be reached',
  shutdown: 'was shut down',
  removed: 'was leaving the group',
  'disk-hang': 'could not finish its writes to the disk',
  'log-replica': 'holds no keys',
  'state-missing': "lacked the group's keys",
  'slots-missing': "lacked some of the group's keys",
  'disk-full': 'had a full disk',
  starved: 'got too little CPU time',
  lagging: 'was behind in applying the log',
  preferred: 'gave the group back to its preferred leader',
  operator: 'was told to hand over',
} satisfies Record<TransferReason | typeof ELECTION_REASON, string>;

interface LeaderChanges {
  readonly lastTransfer?: LeaderTransfer | undefined;
  readonly lastElection?: LeaderTransfer | undefined;
  readonly groups: readonly { readonly id: number; readonly name?: string; readonly leader: string | null }[];
}

/**
 * Returns a text such as `group 1 from n1 to n2, 5 s ago, because n1 was shut down`. It is undefined if no change is known, or if its
 * group has got another leader since, which no running node has reported.
 */
export function describeLastLeaderChange(
  { lastTransfer, lastElection, groups }: LeaderChanges,
  nowMs: number,
): string | undefined {
  const change = findLatestTransfer([lastTransfer, lastElection].filter((one) => one !== undefined));
  if (change === undefined) return undefined;
  const { group, log, from, to, reason, atMs } = change;
  const { name = `group ${group}`, leader = null } = groups.find(({ id }) => id === group) ?? {};
  if (log === group && leader !== null && leader !== to) return undefined;
  const cause = Object.hasOwn(CAUSES, reason) ? CAUSES[reason] : `handed over (${reason})`;
  return `${name} from ${from} to ${to}, ${formatAge(nowMs - atMs)} ago, because ${from} ${cause}`;
}
