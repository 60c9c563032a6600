/**
 * Checks that every acknowledged write of a log can be recovered (`slot-recovery.ts`), also without any one disk if its bucket
 * promises that. So a window in which one more fault would lose data is found without that fault.
 *
 * A slot is checked when a write to it is acknowledged, and when a replica of a group that has had it changes its copy or log.
 */

import { getKeyMapping } from '../../../src/base/key-mapping.js';
import { toNodeId } from '../../../src/cluster/map.js';
import { findFirstKey } from '../../../src/commands/command-keys.js';
import { replicasAwaited } from '../../../src/keyspace/replication-kinds/primary.js';
import type { Reply } from '../../../src/keyspace/reply.js';
import type { LogEntry } from '../../../src/protocol/log-core.js';
import { DataReplica } from '../../../src/replication/log/replica/data-replica.js';
import { type PendingRequest, TranslatedRequest } from '../../../src/replication/log/replica/pending.js';
import type { MonitoredReplica, ReplicaMonitor } from '../../replica-monitor.js';
import { SimulationViolation } from '../violation.js';
import type { DiskLosses } from './disk-losses.js';
import { isRecoverable, type SlotCopy, type StoredLog, type WriteSpan } from './slot-recovery.js';

interface WrittenSlot {
  readonly replication: string;
  readonly slot: number;
  /** The writes, by the migration that they have followed. */
  readonly spans: Map<number, WriteSpan>;
  /** The nodes that have had a part in storing the slot. */
  readonly holders: Set<string>;
  acknowledgedMs: number;
  /** The number of disks that may be lost. */
  spareDisks: number;
}

function findCopy({ node, replica }: MonitoredReplica, slot: number): SlotCopy | undefined {
  if (!(replica instanceof DataReplica)) return undefined;
  const { machine, state } = replica;
  const { slotTable, incomingSlots, missingSlots } = machine;
  const move = incomingSlots.getArrival(slot);
  if (incomingSlots.hasFrozen(slot, move)) return { node: node.id, arrival: move, index: 0 };
  if (!state.rules.hasCopy || !slotTable.isHeld(slot) || missingSlots.has(slot)) return undefined;
  const index = state.spool?.lastIndex ?? machine.transfers.getReflectedIndex(slot, state.appliedIndex);
  return { node: node.id, arrival: slotTable.getArrival(slot), index };
}

function toStoredLog({ node, replica }: MonitoredReplica): StoredLog {
  const { logNumber, groupLog } = replica;
  return {
    node: node.id,
    logNumber,
    firstIndex: groupLog.firstIndex(),
    lastIndex: groupLog.lastIndex(),
    getTerm: (index) => groupLog.term(index),
  };
}

export class RecoverableWrites {
  readonly #clock: { readonly nowMs: number };
  readonly #monitor: ReplicaMonitor;
  readonly #losses: DiskLosses;
  readonly #slots = new Map<string, WrittenSlot>();
  readonly #slotsByLog = new Map<number, Set<WrittenSlot>>();
  readonly #due = new Set<WrittenSlot>();

  constructor(clock: { readonly nowMs: number }, monitor: ReplicaMonitor, losses: DiskLosses) {
    this.#clock = clock;
    this.#monitor = monitor;
    this.#losses = losses;
  }

  /**
   * Called when a replica has applied a request, whose reply may still wait for other replicas. Returns the request that must get
   * this entry's reply. The original one may also be answered by a timeout, by a peer, or by another entry after a retry.
   */
  applied(replica: DataReplica, { index, term }: LogEntry, request: PendingRequest): PendingRequest {
    const { definition, args } = request;
    const { machine, logNumber, policy, members, host } = replica;
    const bucket = machine.buckets.get(request.bucketId);
    const key = findFirstKey(definition, args);
    if (!definition.isWrite || bucket === undefined || key === undefined) return request;
    // With `acks: 0` any failover may lose the write.
    if (policy.mayDiverge && replicasAwaited(bucket) === 0) return request;
    const slot = getKeyMapping(bucket).computeSlot(key);
    const arrival = machine.slotTable.getArrival(slot);
    const acknowledge = (reply: Reply): Reply => {
      const written = this.#getSlot(host.protocol.replication, slot);
      if (this.#losses.isUndone(written.acknowledgedMs)) written.spans.clear();
      const { firstIndex = index, lastIndex = 0 } = written.spans.get(arrival) ?? {};
      if (index > lastIndex)
        written.spans.set(arrival, { logNumber, arrival, firstIndex, lastIndex: index, lastTerm: term });
      written.acknowledgedMs = this.#clock.nowMs;
      written.spareDisks = members.length > 1 ? 1 : 0;
      this.#follow(written, replica);
      return reply;
    };
    return new TranslatedRequest(request, { definition, args, restore: acknowledge });
  }

  /** Called when a replica has applied an entry about the migration of a slot. */
  migrated(replica: DataReplica, slot: number): void {
    const written = this.#slots.get(`${replica.host.protocol.replication} ${slot}`);
    if (written !== undefined) this.#follow(written, replica);
  }

  logChanged(logNumber: number): void {
    for (const written of this.#slotsByLog.get(logNumber) ?? []) this.#due.add(written);
  }

  #getSlot(replication: string, slot: number): WrittenSlot {
    const name = `${replication} ${slot}`;
    let written = this.#slots.get(name);
    if (written === undefined) {
      written = { replication, slot, spans: new Map(), holders: new Set(), acknowledgedMs: 0, spareDisks: 0 };
      this.#slots.set(name, written);
    }
    return written;
  }

  #follow(written: WrittenSlot, { logNumber, members, core }: DataReplica): void {
    for (const member of members) written.holders.add(member);
    // Log replicas are not among `members`, and one may lose its disk while its acknowledgement is in flight.
    const { voters, outgoing } = core.status().configuration;
    for (const voter of [...voters, ...outgoing]) written.holders.add(toNodeId(voter));
    this.#slotsByLog.set(logNumber, (this.#slotsByLog.get(logNumber) ?? new Set<WrittenSlot>()).add(written));
    this.#due.add(written);
  }

  /** Called after each step. */
  check(): void {
    if (this.#due.size === 0) return;
    const { replicas } = this.#monitor;
    const logs = replicas.map(toStoredLog).sort((left, right) => left.firstIndex - right.firstIndex);
    for (const written of this.#due) {
      const copies: SlotCopy[] = [];
      for (const monitored of replicas) {
        const { host, logNumber } = monitored.replica;
        if (host.protocol.replication !== written.replication) continue;
        if (this.#slotsByLog.get(logNumber)?.has(written) === true) written.holders.add(host.self);
        const copy = findCopy(monitored, written.slot);
        if (copy !== undefined) copies.push(copy);
      }
      this.#checkSlot(written, copies, logs);
    }
    this.#due.clear();
  }

  #checkSlot(written: WrittenSlot, copies: readonly SlotCopy[], logs: readonly StoredLog[]): void {
    const { replication, slot, acknowledgedMs, spareDisks } = written;
    const spans = [...written.spans.values()];
    const holders = [...written.holders];
    const needed = holders.find((node) => !isRecoverable(spans, { copies, logs }, node));
    if (needed === undefined) return;
    const isLost = !isRecoverable(spans, { copies, logs });
    const lostDisks = holders.filter((node) => this.#losses.mayHaveLost(node, acknowledgedMs)).length;
    if (lostDisks >= spareDisks + (isLost ? 1 : 0)) return;
    const relevant = logs.filter((log) => spans.some(({ logNumber }) => logNumber === log.logNumber));
    throw new SimulationViolation(
      'recoverable writes',
      `acknowledged writes of ${replication} slot ${slot} ${isLost ? 'are lost' : `would be lost with ${needed}`}: ${JSON.stringify({ spans, copies, logs: relevant })}`,
    );
  }
}
