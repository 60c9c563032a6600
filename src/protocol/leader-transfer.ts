/** A transfer of leadership as the log, the metrics and the cluster status show it. */

export const TRANSFER_REASONS = [
  'shutdown',
  'removed',
  'disk-hang',
  'log-replica',
  'state-missing',
  'slots-missing',
  'disk-full',
  'starved',
  'lagging',
  'preferred',
  'operator',
] as const;

export type TransferReason = (typeof TRANSFER_REASONS)[number];

export interface LeaderTransfer {
  readonly group: number;
  readonly log: number;
  /** The term in which the former leader has led. */
  readonly term: number;
  readonly from: string;
  readonly to: string;
  /** A node of a later release may report other reasons than `TRANSFER_REASONS`. */
  readonly reason: string;
  /** Milliseconds since 1970, by the former leader's clock. */
  readonly atMs: number;
}

/**
 * A change of the leader that no transfer explains has this reason. It takes the form of a transfer, whose time is by the clock of
 * the new leader.
 */
export const ELECTION_REASON = 'election';

export function findLatestTransfer(transfers: readonly LeaderTransfer[]): LeaderTransfer | undefined {
  return transfers.toSorted((a, b) => a.atMs - b.atMs).at(-1);
}
