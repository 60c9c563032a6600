/**
 * Checks "served or set aside": a member that decides for a snapshot has written the intact records of all slots that the snapshot
 * lacks to a file, as of the end of its log. A member that cannot write the file must not decide.
 *
 * If no member has such a slot any more, the damage has taken acknowledged writes, as the manual says it can. No history holds after
 * that, so the run ends, and only the history until then is checked. It also ends when the slot is salvaged without the member
 * that keeps its older copy.
 */
import { ByteReader } from '../../../src/base/encoding/bytes.js';
import { decode } from '../../../src/base/encoding/codec.js';
import { SET_ASIDE_FOLDER } from '../../../src/base/set-aside-folder.js';
import { MESSAGE } from '../../../src/peers/frame.js';
import { DataReplica } from '../../../src/replication/log/replica/data-replica.js';
import { Replica } from '../../../src/replication/log/replica/replica.js';
import { ReplicaSlots } from '../../../src/replication/log/replica/replica-slots.js';
import { readStateAtLogEnd } from '../../../src/replication/log/set-aside/replaced-state.js';
import { SLOT_REQUEST, type SlotRequest } from '../../../src/replication/log/transfer/slot-transfer-codec.js';
import type { SimulatedCluster } from '../../cluster.js';
import type { ClusterNode } from '../../cluster-node.js';
import { patchHidden, patchMethod, undoAll } from '../../patch.js';
import { SimulationViolation } from '../violation.js';

/** Ends a run without a violation. */
export class CurrentCopiesLost extends Error {}

/** Returns the records of each slot as a backup has them, without their expiry. */
function readRecords(replica: DataReplica): Map<number, Buffer[]> {
  const { machine } = readStateAtLogEnd(replica);
  const slots = new Map<number, Buffer[]>();
  for (const slot of machine.slotTable.heldSlots()) {
    const copy = machine.transfers.copyReadable([slot], { logTimeMs: machine.logTimeMs, aheadMs: 0 });
    const records: Buffer[] = [];
    for (let block = copy?.take(); block !== undefined; block = copy?.take())
      for (const reader = new ByteReader(block.bytes); reader.remainingBytes > 0; reader.varint()) {
        const start = block.bytes.length - reader.remainingBytes;
        reader.varint();
        reader.bytes();
        reader.bytes();
        reader.varint();
        records.push(block.bytes.subarray(start, block.bytes.length - reader.remainingBytes));
      }
    if (records.length > 0) slots.set(slot, records);
  }
  return slots;
}

/**
 * Returns the slots that a decision gives up. Until the spool is installed, further ones count as missing: those that the sender
 * lacked when it took the metadata, and that have arrived all the same.
 */
function listDeclaredMissing({ machine }: DataReplica, decide: () => void): number[] {
  const declared: number[] = [];
  const undo = patchMethod(machine, 'declareMissing', (declare) => (slots, isCurrent) => {
    const listed = [...slots];
    declared.push(...listed);
    declare.call(machine, listed, isCurrent);
  });
  try {
    decide();
  } finally {
    undo();
  }
  return declared;
}

export class SetAsideCopies {
  readonly #cluster: SimulatedCluster;

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster;
  }

  /** Starts observing, and returns a function that stops it. */
  observe(): () => void {
    return undoAll([this.#observeDecisions(), this.#observeSalvage()]);
  }

  #observeSalvage(): () => void {
    return patchHidden(ReplicaSlots.prototype, 'receive', (slots, args, next) => {
      const [, kind, body] = args as Parameters<ReplicaSlots['receive']>;
      if (kind === MESSAGE.slotRequest && slots instanceof ReplicaSlots && slots.view.keepsLastCopy)
        this.#checkSalvage(slots, decode(SLOT_REQUEST, body));
      return next(args);
    });
  }

  #checkSalvage(slots: ReplicaSlots, request: SlotRequest): void {
    if (!request.wantsSalvage) return;
    for (const { node, replica } of this.#cluster.monitor.replicas) {
      if (!(replica instanceof DataReplica) || replica.slots !== slots) continue;
      if (
        request.slots.some(({ slot }) =>
          this.#isLost(replica.logNumber, slot, node, replica.state.hasDiverged),
        )
      )
        this.#cluster.report(new CurrentCopiesLost());
    }
  }

  #observeDecisions(): () => void {
    return patchHidden(Replica.prototype, 'receiveSnapshot', (replica, args, next) => {
      if (!(replica instanceof DataReplica)) return next(args);
      if ((replica.state.incoming?.download?.progress?.lackedSlots ?? 0) === 0) return next(args);
      const records = readRecords(replica);
      const { hasDiverged } = replica.state;
      const lacked = listDeclaredMissing(replica, () => next(args));
      if (replica.state.rules.snapshot === 'decided') this.#check(replica, lacked, records, hasDiverged);
      return undefined;
    });
  }

  #check(
    replica: DataReplica,
    lacked: readonly number[],
    records: ReadonlyMap<number, readonly Buffer[]>,
    hadDiverged: boolean,
  ): void {
    const node = this.#cluster.nodes.find(({ id }) => id === replica.host.self)!;
    const { disk } = node.machine;
    const files = disk
      .image()
      .files.flatMap(({ path, bytes }) =>
        path.includes(`/${SET_ASIDE_FOLDER}/`) ? [Buffer.from(bytes)] : [],
      );
    const erased = lacked.find((slot) =>
      records.get(slot)?.some((record) => !files.some((file) => file.includes(record))),
    );
    if (erased !== undefined)
      this.#cluster.report(
        new SimulationViolation(
          'set aside',
          `${node.id} has erased records of slot ${erased}, which its snapshot lacks (log ${replica.logNumber})`,
        ),
      );
    if (lacked.some((slot) => this.#isLost(replica.logNumber, slot, node, hadDiverged)))
      this.#cluster.report(new CurrentCopiesLost());
  }

  /** Returns whether injected damage has left no other member with the slot. */
  #isLost(logNumber: number, slot: number, behind: ClusterNode, hadDiverged: boolean): boolean {
    const { monitor, damage } = this.#cluster;
    const others = monitor.replicas.filter(
      ({ node, replica }) => node !== behind && replica.logNumber === logNumber,
    );
    const holders = others.filter(
      ({ replica }) =>
        replica instanceof DataReplica &&
        replica.state.rules.hasCopy &&
        replica.machine.slotTable.isHeld(slot),
    );
    const damaged = holders.filter(({ node }) => !damage.isSound(node, slot));
    // Another member that was behind may have taken such a snapshot a moment ago.
    const lacks = ({ replica }: (typeof holders)[number]): boolean =>
      replica instanceof DataReplica && replica.machine.missingSlots.has(slot);
    // A former primary that has diverged had the last current copy if no log reaches back to the other one.
    const isOutdated = ({ replica }: (typeof holders)[number]): boolean =>
      hadDiverged &&
      damaged.every((ahead) => replica.groupLog.lastIndex() < ahead.replica.groupLog.firstIndex() - 1);
    return (
      damaged.length > 0 &&
      holders.every((holder) => damaged.includes(holder) || lacks(holder) || isOutdated(holder))
    );
  }
}
