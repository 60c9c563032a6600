/**
 * Logs why this node stops leading, counts its transfers of leadership, and keeps the last one that it knows for each log.
 * It also keeps the last election of each group in which this node has replaced another leader.
 *
 * Invariant: at most one node counts a transfer. That is the former leader, unless it shuts down: no scrape would see its counter then,
 * so its successor counts instead.
 */
import type { Logger } from '../../../base/logger.js';
import {
  ELECTION_REASON,
  findLatestTransfer,
  type LeaderTransfer,
  TRANSFER_REASONS,
  type TransferReason,
} from '../../../protocol/leader-transfer.js';
import type { NodeId } from '../../../protocol/log-core.js';
import { toGroupId } from '../log-protocol.js';

/** Why a leader has stopped leading. Only a transfer has a successor. */
export type StepDown =
  | { readonly reason: TransferReason; readonly to: NodeId }
  | { readonly reason: 'quorum-lost' | 'deposed' | 'removed' };

export class TransferHistory {
  /** Each reason starts at 0, so that Prometheus sees its first transfer as an increase. */
  readonly counts = new Map<string, number>(TRANSFER_REASONS.map((reason) => [reason, 0]));
  /** Called for each transfer from this node. */
  onTransfer: ((transfer: LeaderTransfer) => void) | undefined;
  readonly #latest = new Map<number, LeaderTransfer>();
  readonly #elections = new Map<number, LeaderTransfer>();
  /** The last leader that this node has seen in each group, also while the group has none. */
  readonly #leaders = new Map<number, { readonly leader: NodeId; readonly term: number }>();
  readonly #self: NodeId;
  readonly #logger: Logger;

  constructor(self: NodeId, logger: Logger) {
    this.#self = self;
    this.#logger = logger;
  }

  get last(): LeaderTransfer | undefined {
    return findLatestTransfer([...this.#latest.values()]);
  }

  get lastElection(): LeaderTransfer | undefined {
    return findLatestTransfer([...this.#elections.values()]);
  }

  /** Records the leader that this node's replica follows. Only a group's first log counts, whose leader the status shows. */
  noteLeader(log: number, leader: NodeId | undefined, term: number, atMs: number): void {
    if (leader === undefined || toGroupId(log) !== log) return;
    const former = this.#leaders.get(log);
    this.#leaders.set(log, { leader, term });
    if (leader !== this.#self || former === undefined || former.leader === leader) return;
    const change = { term: former.term, from: former.leader, to: leader, reason: ELECTION_REASON, atMs };
    this.#elections.set(log, { group: log, log, ...change });
    this.#dropTransferredElection(log);
  }

  /** Records the end of a term in which this node has led. */
  noteStepDown(log: number, term: number, stepDown: StepDown, atMs: number): void {
    const fields = { group: toGroupId(log), log, term };
    if (!('to' in stepDown)) {
      this.#logger.info({ ...fields, ...stepDown }, 'lost leadership');
      return;
    }
    this.#logger.info({ ...fields, ...stepDown }, 'transferred leadership');
    const transfer = { ...fields, from: this.#self, ...stepDown, atMs };
    this.add(transfer);
    this.onTransfer?.(transfer);
  }

  /** Records a transfer from any node. A peer may report the same one twice. */
  add(transfer: LeaderTransfer): void {
    const { log, reason, from, to, atMs } = transfer;
    const known = this.#latest.get(log);
    if (known?.from === from && known.atMs === atMs) return;
    this.#latest.set(log, transfer);
    this.#dropTransferredElection(log);
    const countingNode = reason === 'shutdown' ? to : from;
    if (countingNode === this.#self) this.counts.set(reason, (this.counts.get(reason) ?? 0) + 1);
  }

  /** The former leader may report its transfer before or after this node has won. */
  #dropTransferredElection(log: number): void {
    const [election, transfer] = [this.#elections.get(log), this.#latest.get(log)];
    if (election !== undefined && transfer?.to === election.to && transfer.term >= election.term)
      this.#elections.delete(log);
  }
}
