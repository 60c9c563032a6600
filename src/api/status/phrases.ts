/** Sentences about nodes and buckets. */
import type { LeaderTransfer } from '../../protocol/leader-transfer.js';
import { formatAge } from './figures.js';

export function joinNames(names: readonly string[]): string {
  return names.length < 2 ? names.join('') : `${names.slice(0, -1).join(', ')} and ${names.at(-1)}`;
}

export function describeState(names: readonly string[], state: string): string[] {
  return names.length === 0 ? [] : [`${joinNames(names)} ${names.length === 1 ? 'is' : 'are'} ${state}`];
}

interface TransferStatus {
  readonly lastTransfer?: LeaderTransfer | undefined;
  readonly groups: readonly { readonly id: number; readonly name?: string }[];
}

/** Returns a text such as `group 1 from n1 to n2 (shutdown), 5 s ago`, or undefined if no transfer is known. */
export function describeLastTransfer(
  { lastTransfer, groups }: TransferStatus,
  nowMs: number,
): string | undefined {
  if (lastTransfer === undefined) return undefined;
  const { group, from, to, reason, atMs } = lastTransfer;
  const name = groups.find(({ id }) => id === group)?.name ?? `group ${group}`;
  return `${name} from ${from} to ${to} (${reason}), ${formatAge(nowMs - atMs)} ago`;
}
