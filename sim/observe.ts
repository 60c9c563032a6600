/**
 * Observes replicas from outside: during a run, a few of their methods are wrapped so that they notify the checkers and otherwise
 * behave as before.
 */

import type { LogEntry } from '../src/protocol/log-core.js';
import { MenciusCore } from '../src/protocol/mencius/core.js';
import { PrimaryCore } from '../src/protocol/primary/core.js';
import type { QuorumWrite, WriteOutcome } from '../src/protocol/quorum/types.js';
import { RaftCore } from '../src/protocol/raft/core.js';
import { ClusterTime } from '../src/protocol/time/cluster-time.js';
import { DataReplica } from '../src/replication/log/replica/data-replica.js';
import { Replica } from '../src/replication/log/replica/replica.js';
import { FirstContact } from '../src/replication/quorum/first-contact.js';
import { QuorumReplica } from '../src/replication/quorum/quorum-replica.js';
import { LocalSlots } from '../src/store/slots/local-slots.js';
import { isSlotEntry, readSlotEntry, SLOT_ENTRY } from '../src/store/slots/slot-entries.js';
import type { Checkers } from './checkers/checkers.js';
import type { DamageLedger } from './checkers/copies/damage-ledger.js';
import { SimulationViolation } from './checkers/violation.js';
import type { ClusterNode } from './cluster-node.js';
import { patchHidden, patchMethod, undoAll } from './patch.js';

/** A replica of any kind. */
export type AnyReplica = Replica<unknown>;

/** If two clocks differ by more than this, one of them is considered wrong. */
const FAR_APART_MS = 5000;

/** Returns the id of the node that a replica runs on. */
export function getReplicaNode(replica: object): string {
  const host: unknown = Reflect.get(replica, 'host');
  if (typeof host === 'object' && host !== null && 'self' in host && typeof host.self === 'string')
    return host.self;
  throw new TypeError('a replica knows its node');
}

/** Starts observing, and returns a function that stops it. `onFatal` receives the error with which a replica stopped. */
export function observeReplicas(
  checkers: Checkers,
  onFatal: (node: string, logNumber: number, error: unknown) => void,
): () => void {
  /** The replica whose effects are being taken. */
  let collecting: AnyReplica | undefined;
  let node = '';
  const replicas: AnyReplica = Replica.prototype;
  return undoAll([
    checkers.histories.observe(),
    patchHidden(replicas, 'collect', (receiver, args, next) => {
      collecting = receiver as AnyReplica;
      node = collecting.host.self;
      if (receiver instanceof DataReplica)
        checkers.histories.register(receiver.machine.feed, node, receiver.group);
      try {
        return next(args);
      } finally {
        collecting = undefined;
      }
    }),
    patchMethod(
      RaftCore.prototype,
      'takeEffects',
      (original) =>
        function (this: RaftCore) {
          const effects = original.call(this);
          if (collecting === undefined) return effects;
          const { logNumber } = collecting;
          const isAlone = this instanceof PrimaryCore;
          for (const entry of effects.committed) checkers.logs.committed(node, logNumber, entry, isAlone);
          if (effects.leadershipChanged) {
            const { role, term } = this.status();
            if (role === 'leader') checkers.leaders.leads(node, logNumber, term);
          }
          return effects;
        },
    ),
    patchMethod(
      MenciusCore.prototype,
      'takeEffects',
      (original) =>
        function (this: MenciusCore) {
          const effects = original.call(this);
          if (collecting === undefined) return effects;
          for (const entry of effects.committed)
            checkers.logs.committed(node, collecting.logNumber, entry, false);
          return effects;
        },
    ),
    // `guard` is where a replica stops itself.
    patchMethod(
      replicas,
      'guard',
      (original) =>
        function (this: AnyReplica, work) {
          original.call(this, () => {
            try {
              work();
            } catch (error) {
              onFatal(this.host.self, this.logNumber, error);
              throw error;
            }
          });
        },
    ),
  ]);
}

const MIGRATION_STEPS: readonly number[] = [SLOT_ENTRY.freeze, SLOT_ENTRY.importFetched];

/** Reports imported slots to the checkers, and calls `onPrimaryStep` when a primary has frozen or imported slots. */
export function observeMigrations(
  { checkers, damage, nodes }: { checkers: Checkers; damage: DamageLedger; nodes: readonly ClusterNode[] },
  onPrimaryStep: (node: string) => void,
): () => void {
  return patchHidden(DataReplica.prototype, 'applyEntry', (replica, args, next) => {
    const { index, term, payload } = args[0] as LogEntry;
    if (!(replica instanceof DataReplica) || !isSlotEntry(payload)) return next(args);
    const { kind, slots } = readSlotEntry(payload);
    const { slotTable, missingSlots, contents } = replica.machine;
    const imported =
      kind === SLOT_ENTRY.importFetched ? slots.filter((moved) => slotTable.mayImport(moved)) : [];
    next(args);
    for (const { slot } of imported) {
      if (!slotTable.isHeld(slot) || missingSlots.has(slot)) continue;
      // A copy that is damaged between its fetch and the import is repaired like any other.
      if (replica.machine.transfers.hasDamage(slot)) continue;
      if (nodes.some((node) => node.id === getReplicaNode(replica) && damage.isInStore(node, slot))) continue;
      const slotImport = `slot ${slot} at index ${index} in term ${term} of log ${replica.logNumber}`;
      checkers.slotImports.imported(getReplicaNode(replica), slotImport, contents.getFingerprint(slot));
    }
    if (replica.leading && replica.policy.mayDiverge && MIGRATION_STEPS.includes(kind))
      onPrimaryStep(getReplicaNode(replica));
    return undefined;
  });
}

/**
 * Checks that no replica starts to fetch a slot that its node holds through a later migration. The later owner would lack the slot
 * on that node from then on, which clients notice only when that replica leads.
 */
export function observeFetches(): () => void {
  return patchMethod(
    LocalSlots.prototype,
    'transition',
    (original) =>
      function (this: LocalSlots, event, slot, group, after, move) {
        if (event === 'fetch' && this.getMove(slot) > move)
          throw new SimulationViolation(
            'slot ownership',
            `slot ${slot} is fetched for the ended migration ${move}`,
          );
        original.call(this, event, slot, group, after, move);
      },
  );
}

/** A write that reports its version to an observer, even when the client gets a different result. */
class ObservedWrite implements QuorumWrite {
  /** The observer for a write that was held, or is resubmitted from the completion callback of its first attempt. */
  static restarting: { version: number | undefined } | undefined;
  readonly kind = 'write';
  readonly bucketId: number;
  readonly key: Buffer;
  readonly value: Buffer;
  readonly expiresAtMs: number;
  readonly replicas: QuorumWrite['replicas'];
  readonly w: number;
  readonly durable: boolean;
  readonly hinted: boolean;
  readonly version: number | undefined;
  readonly #write: QuorumWrite;
  readonly #observer: { version: number | undefined };

  constructor(write: QuorumWrite, observer: { version: number | undefined }) {
    this.bucketId = write.bucketId;
    this.key = write.key;
    this.value = write.value;
    this.expiresAtMs = write.expiresAtMs;
    this.replicas = write.replicas;
    this.w = write.w;
    this.durable = write.durable;
    this.hinted = write.hinted;
    this.version = write.version;
    this.#write = write;
    this.#observer = observer;
  }

  written(outcome: WriteOutcome): void {
    if (outcome.ok) this.#observer.version = outcome.version;
    // A write whose replicas have changed is resubmitted from within this call.
    ObservedWrite.restarting = this.#observer;
    this.#write.written(outcome);
    ObservedWrite.restarting = undefined;
  }
}

/** Reports the version of a write to an eventual bucket to the attempt that is being submitted. */
export function observeWrites(submitting: () => { version: number | undefined } | undefined): () => void {
  const undoSubmit = patchMethod(
    QuorumReplica.prototype,
    'submit',
    (original) =>
      function (this: QuorumReplica, request) {
        const observer = request.kind === 'write' ? (submitting() ?? ObservedWrite.restarting) : undefined;
        const isObserved = request.kind === 'write' && observer !== undefined;
        original.call(this, isObserved ? new ObservedWrite(request, observer) : request);
      },
  );
  const undoHold = patchMethod(
    FirstContact.prototype,
    'hold',
    (original) =>
      function (this: FirstContact, submit) {
        const observer = submitting();
        return original.call(this, () => {
          ObservedWrite.restarting = observer;
          submit();
          ObservedWrite.restarting = undefined;
        });
      },
  );
  return undoAll([undoSubmit, undoHold]);
}

/**
 * Calls `tookLater` when two newly started nodes that cannot reach the others adopt the later of two clocks that are far apart, and
 * `onFirstReport` when a node first hears the time of a peer's process.
 */
export function observeTime(tookLater: () => void, onFirstReport?: () => void): () => void {
  return patchMethod(
    ClusterTime.prototype,
    'receive',
    (original) =>
      function (this: ClusterTime, from, boot, report, monotonicMs) {
        const hadAgreed = this.isAgreed;
        const { voteMs, measuredBoot } = this.reportTo(from, monotonicMs);
        const ownMs = voteMs + monotonicMs;
        original.call(this, from, boot, report, monotonicMs);
        if (this.reportTo(from, monotonicMs).measuredBoot !== measuredBoot) onFirstReport?.();
        if (hadAgreed || !this.isAgreed || report.isAgreed) return;
        const earlierMs = Math.min(ownMs, report.voteMs + report.monotonicMs);
        if (this.at(monotonicMs) - earlierMs > FAR_APART_MS) tookLater();
      },
  );
}
