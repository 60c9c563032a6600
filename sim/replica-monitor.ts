/**
 * Knows the replicas of all data groups, and finds those whose copy has changed in a step. It checks the invariants of
 * each replica that has run, also in the map's group.
 *
 * The replicas of a dead process stand for its disk until the next process has recovered them. So what a crash loses is noticed at
 * the restart.
 *
 * Invariant: it schedules no event and draws no random number, so it does not change a run.
 */
import { asError } from '../src/base/errors.js';
import { DataReplica } from '../src/replication/log/replica/data-replica.js';
import { Replica } from '../src/replication/log/replica/replica.js';
import { SimulationViolation } from './checkers/violation.js';
import type { ClusterNode } from './cluster-node.js';
import type { AnyReplica } from './observe.js';
import { patchHidden, patchMethod, undoAll } from './patch.js';

/** The stages of a snapshot, in their order. A replica is `suspended` if it keeps a state meanwhile, and `missing` otherwise. */
type CopyStage = 'suspended' | 'missing' | 'deciding' | 'replaying' | 'whole' | 'stopped';

interface CopySummary {
  readonly stage: CopyStage;
  readonly firstIndex: number;
  readonly term: number;
  /** Changes with each freeze and import. */
  readonly slotsTag: number;
  readonly missingSlots: number;
}

export interface MonitoredReplica {
  readonly node: ClusterNode;
  readonly life: number;
  readonly replica: AnyReplica;
  summary: CopySummary;
}

export interface CopyChange extends MonitoredReplica {
  /** After a restart, this describes the replica of the dead process. */
  readonly before: CopySummary;
}

function getStage({ failed, state }: AnyReplica): CopyStage {
  if (failed) return 'stopped';
  const { snapshot, hasCopy, mayApply } = state.rules;
  if (snapshot === 'decided') return state.current.name === 'replaying' ? 'replaying' : 'deciding';
  if (!hasCopy) return 'missing';
  return mayApply ? 'whole' : 'suspended';
}

function summarize(replica: AnyReplica): CopySummary {
  const machine = replica instanceof DataReplica ? replica.machine : undefined;
  return {
    stage: getStage(replica),
    firstIndex: replica.groupLog.firstIndex(),
    term: replica.term,
    slotsTag: machine?.slotTable.tag ?? 0,
    missingSlots: machine?.missingSlots.size ?? 0,
  };
}

function areEqual(left: CopySummary, right: CopySummary): boolean {
  return (
    left.stage === right.stage &&
    left.firstIndex === right.firstIndex &&
    left.term === right.term &&
    left.slotsTag === right.slotsTag &&
    left.missingSlots === right.missingSlots
  );
}

export class ReplicaMonitor {
  readonly #nodes: readonly ClusterNode[];
  readonly #monitored = new Map<AnyReplica, MonitoredReplica>();
  /** The replicas that have run in this step. */
  readonly #active: AnyReplica[] = [];
  readonly #retired = new WeakSet<object>();

  constructor(nodes: readonly ClusterNode[]) {
    this.#nodes = nodes;
  }

  /** Starts observing, and returns a function that stops it. */
  observe(): () => void {
    const active = this.#active;
    const noteActive = (replica: AnyReplica): void => {
      if (!active.includes(replica)) active.push(replica);
    };
    return undoAll([
      patchMethod(
        Replica.prototype as AnyReplica,
        'guard',
        (original) =>
          function (this: AnyReplica, work) {
            noteActive(this);
            original.call(this, work);
          },
      ),
      patchHidden(Replica.prototype, 'checkpointed', (replica, args, next) => {
        noteActive(replica as AnyReplica);
        return next(args);
      }),
      patchHidden(Replica.prototype, 'retire', (replica, args, next) => {
        this.#retired.add(replica);
        return next(args);
      }),
    ]);
  }

  get replicas(): MonitoredReplica[] {
    return [...this.#monitored.values()];
  }

  /** Called after each step, before `takeChanges`. A process that has ended in the step may have been in the middle of a change. */
  checkInvariants(): void {
    for (const replica of this.#active) {
      const { host, failed, logNumber } = replica;
      if (failed) continue;
      try {
        replica.checkInvariants();
      } catch (error) {
        if (this.#nodes.find(({ id }) => id === host.self)?.state === 'down') continue;
        throw new SimulationViolation(
          'invariants',
          `${host.self}, log ${logNumber}: ${asError(error).message}`,
        );
      }
    }
  }

  /** Called after each step. */
  takeChanges(): CopyChange[] {
    const changes: CopyChange[] = [];
    for (let replica = this.#active.shift(); replica !== undefined; replica = this.#active.shift()) {
      if (replica.group === 0) continue;
      const known = this.#monitored.get(replica);
      const monitored = known ?? this.#add(replica);
      if (monitored === undefined) continue;
      const before = monitored.summary;
      monitored.summary = summarize(replica);
      if (known === undefined || !areEqual(before, monitored.summary)) changes.push({ ...monitored, before });
      if (this.#retired.has(replica)) this.forget(replica.host.self, replica.logNumber);
    }
    return changes;
  }

  /** Drops the replicas of a node whose disk is gone, or those of a log that it has left. */
  forget(id: string, logNumber?: number): void {
    for (const { node, replica } of this.replicas)
      if (node.id === id && (logNumber ?? replica.logNumber) === replica.logNumber)
        this.#monitored.delete(replica);
  }

  #add(replica: AnyReplica): MonitoredReplica | undefined {
    const node = this.#nodes.find(({ id }) => id === replica.host.self);
    if (node === undefined || node.state === 'down') return undefined;
    const here = this.replicas.filter((other) => other.node === node);
    const previous = here.findLast((other) => other.replica.logNumber === replica.logNumber);
    const added = { node, life: node.lives, replica, summary: previous?.summary ?? summarize(replica) };
    this.#monitored.set(replica, added);
    // The groups of a node hand slots to each other, so the replicas of one process are replaced together.
    const former = here.filter(({ life }) => life < node.lives);
    const recovered = [...here, added].flatMap((other) =>
      other.life < node.lives ? [] : other.replica.logNumber,
    );
    if (former.every((other) => recovered.includes(other.replica.logNumber)))
      for (const other of former) this.#monitored.delete(other.replica);
    return added;
  }
}
