/** Passes what replicas do to `RecoverableWrites` and `WholeCopies`. */

import type { LogEntry } from '../../../src/protocol/log-core.js';
import { ReplyGate } from '../../../src/replication/log/primary/reply-gate.js';
import { DataReplica } from '../../../src/replication/log/replica/data-replica.js';
import type { PendingRequest } from '../../../src/replication/log/replica/pending.js';
import { DirectReplies } from '../../../src/replication/log/replica/replies.js';
import { isSlotEntry, readSlotEntry, SLOT_ENTRY } from '../../../src/store/slots/slot-entries.js';
import type { SimulatedCluster } from '../../cluster.js';
import { type HiddenMethod, patchHidden, undoAll } from '../../patch.js';
import type { CopyChange, ReplicaMonitor } from '../../replica-monitor.js';
import type { Swarm } from '../../swarm.js';
import { DiskLosses } from './disk-losses.js';
import { RecoverableWrites } from './recoverable-writes.js';
import { SetAsideCopies } from './set-aside-copies.js';
import { WholeCopies } from './whole-copies.js';

export class CopyCheckers {
  readonly #monitor: ReplicaMonitor;
  readonly #losses: DiskLosses;
  readonly #writes: RecoverableWrites;
  readonly #copies: WholeCopies | undefined;
  readonly #setAside: SetAsideCopies;
  readonly #isEnabled: boolean;
  readonly #hasFixedMembers: boolean;
  readonly #checksInvariants: boolean;

  constructor(cluster: SimulatedCluster, swarm: Swarm, soughtChecker: string | undefined) {
    this.#monitor = cluster.monitor;
    this.#losses = new DiskLosses(cluster, this.#monitor);
    this.#setAside = new SetAsideCopies(cluster);
    this.#writes = new RecoverableWrites(cluster, this.#monitor, this.#losses);
    this.#copies =
      soughtChecker === 'recoverable writes' ? undefined : new WholeCopies(this.#monitor, this.#losses);
    const isWanted =
      soughtChecker === undefined || ['recoverable writes', 'whole copies'].includes(soughtChecker);
    // Changes of replicas reassign slots without their logs.
    this.#isEnabled = isWanted && swarm.replicaChangesEveryMs === 0;
    this.#checksInvariants = soughtChecker === undefined || soughtChecker === 'invariants';
    this.#hasFixedMembers = swarm.exchangeEveryMs + swarm.replaceNodesEveryMs === 0;
  }

  /** Starts observing, and returns a function that stops it. */
  observe(): () => void {
    if (!this.#isEnabled) return undoAll([this.#monitor.observe(), this.#setAside.observe()]);
    let applying: readonly [DataReplica, LogEntry] | undefined;
    const respond: HiddenMethod = (_replies, args, next) => {
      if (applying === undefined) return next(args);
      return next([this.#writes.applied(...applying, args[0] as PendingRequest), ...args.slice(1)]);
    };
    return undoAll([
      this.#monitor.observe(),
      this.#setAside.observe(),
      patchHidden(DirectReplies.prototype, 'respond', respond),
      patchHidden(ReplyGate.prototype, 'respond', respond),
      patchHidden(DataReplica.prototype, 'applyEntry', (replica, args, next) => {
        applying = [replica as DataReplica, args[0] as LogEntry];
        this.#copies?.applying(...applying);
        next(args);
        this.#applied(...applying);
        applying = undefined;
      }),
    ]);
  }

  #applied(replica: DataReplica, entry: LogEntry): void {
    const { payload } = entry;
    if (!isSlotEntry(payload)) return;
    const { kind, slots } = readSlotEntry(payload);
    if (kind !== SLOT_ENTRY.importFetched && kind !== SLOT_ENTRY.forget) return;
    for (const moved of slots) {
      this.#writes.migrated(replica, moved.slot);
      if (kind === SLOT_ENTRY.importFetched) this.#copies?.imported(replica, moved, entry);
      else if (this.#hasFixedMembers) this.#copies?.forgot(replica, moved);
    }
  }

  /** Called after each step. Returns the changes of that step. */
  tick(): readonly CopyChange[] {
    if (this.#checksInvariants) this.#monitor.checkInvariants();
    this.#losses.update();
    const changes = this.#monitor.takeChanges();
    if (!this.#isEnabled) return changes;
    for (const change of changes) {
      this.#copies?.changed(change);
      this.#writes.logChanged(change.replica.logNumber);
    }
    this.#writes.check();
    return changes;
  }
}
