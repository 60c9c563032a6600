/**
 * Handles the requests of a takeover (`takeovers.ts`), on a member of the shard or on a witness.
 *
 * Invariant: a member obeys an order only if that rests on a recent report of the same process, and its term, primary and log are
 * still as reported. The age is measured on the member's own clock, so clocks need not agree.
 */
import type { NodeId } from '../../../../protocol/log-core.js';
import { toLogNumber } from '../../log-protocol.js';
import type { DataReplica } from '../../replica/data-replica.js';
import { PRIMARY } from '../primary-protocol.js';
import { resignWhenCaughtUp } from './hand-over.js';
import { type FailoversHost, REPORT_TIMEOUT_MS } from './host.js';
import type { ShardMemberReport, ShardReport, TakeoverRequest } from './messages.js';

/** Another order passes over a member only after this much silence, so the earlier order has expired by then. */
const ORDER_LIFETIME_MS = REPORT_TIMEOUT_MS;

export class TakeoverResponder {
  readonly #host: FailoversHost;
  readonly #resigning = new Set<DataReplica>();

  constructor(host: FailoversHost) {
    this.#host = host;
  }

  findReplica(group: number): DataReplica | undefined {
    const replica = this.#host.logs.data(toLogNumber(PRIMARY, group));
    return replica?.failed === false ? replica : undefined;
  }

  report(group: number): ShardReport {
    const { epochs } = this.#host;
    const replica = this.findReplica(group);
    return {
      epoch: epochs.find(group)?.epoch ?? 0,
      storedEpoch: epochs.findStored(group)?.epoch ?? 0,
      member: replica && this.#describe(replica),
    };
  }

  #describe(replica: DataReplica): ShardMemberReport | undefined {
    const appointment = replica.core.primary?.appointment;
    if (appointment === undefined) return undefined;
    const { term, leader } = replica.status();
    const { disk, memberIds } = replica.host;
    return {
      ...appointment.status,
      boot: this.#host.peers.boot,
      atMs: Math.floor(this.#host.clock.monotonicMs()),
      term,
      leader: leader === undefined ? undefined : memberIds.getNodeId(leader),
      end: disk.hangs ? undefined : replica.state.copyEnd,
      isInDoubt: replica.mayLackEntries,
      diskHangs: disk.hangs,
      isSynced: replica.isSynced,
    };
  }

  execute(group: number, request: TakeoverRequest): void {
    if (request.kind === 'store') this.#host.epochs.note(request.epoch);
    if (!('seen' in request)) return;
    const replica = this.findReplica(group);
    const now = replica && this.#describe(replica);
    const { seen } = request;
    if (replica === undefined || now === undefined || !this.isCurrent(seen, now)) return;
    if (request.kind === 'hand-over') void this.#resign(replica, request.to);
    else if (now.end?.term !== seen.end?.term || now.end?.index !== seen.end?.index) return;
    else if (request.kind === 'lead') replica.appoint(this.#host.self);
    else {
      replica.guard(() => replica.core.primary?.appointment?.fence(request.epoch));
      replica.markDirty();
    }
  }

  /** Returns whether an order that rests on the report `seen` is still valid. */
  isCurrent(seen: ShardMemberReport, now: ShardMemberReport): boolean {
    const isRecent = seen.boot === now.boot && now.atMs - seen.atMs < ORDER_LIFETIME_MS;
    const hasNoNewPrimary = now.leader === undefined || now.leader === seen.leader;
    return isRecent && hasNoNewPrimary && now.term === seen.term && now.role === seen.role;
  }

  /** The order is repeated for as long as the successor responds, so writes are not held long for one that hangs. */
  async #resign(replica: DataReplica, to: NodeId): Promise<void> {
    if (this.#resigning.has(replica)) return;
    this.#resigning.add(replica);
    await resignWhenCaughtUp(this.#host, replica, to, ORDER_LIFETIME_MS);
    this.#resigning.delete(replica);
  }
}
