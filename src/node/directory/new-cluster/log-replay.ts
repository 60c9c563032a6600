/**
 * Applies everything that a stopped node's logs of one protocol hold, without a leader. A follower cannot tell which of its last
 * entries were committed, and any of them may have been acknowledged, so all count.
 *
 * Invariants:
 * - an import is applied after the source's freeze, if this node has that entry;
 * - no slot is forgotten: the source's copy may be the last one.
 */
import { decode } from '../../../base/encoding/codec.js';
import type { NodeLevel } from '../../../base/node-level.js';
import { SLOT_COUNT } from '../../../base/slots.js';
import { getFoundingSlots } from '../../../cluster/logs.js';
import type { ClusterMap, NodeDescription } from '../../../cluster/map.js';
import type { LogEngineProvider } from '../../../keyspace/types.js';
import type { LogEntry } from '../../../protocol/log-core.js';
import { encodeGroupNote, type GroupNote, groupNoteName } from '../../../replication/group-note.js';
import { type LogProtocol, toLogNumber } from '../../../replication/log/log-protocol.js';
import { installSlotChange, SLOT_CHANGES } from '../../../replication/log/transfer/snapshot-records.js';
import { BatchCursor } from '../../../store/machine/batch.js';
import type { GroupStateMachine } from '../../../store/machine/group-state-machine.js';
import { createStateMachine } from '../../../store/machine/state-machine.js';
import { LocalSlots } from '../../../store/slots/local-slots.js';
import { isSlotEntry, readSlotEntry, readSlotImport, SLOT_ENTRY } from '../../../store/slots/slot-entries.js';
import type { MigratingSlot } from '../../../store/slots/slot-table.js';
import { createScratchEngines } from './scratch-engines.js';
import { extractStatePayload, type StoredLogs } from './stored-logs.js';

export interface LogReplayOptions {
  /** The newest map on which the node has acted. */
  readonly map: ClusterMap;
  readonly self: NodeDescription;
  readonly logs: StoredLogs;
  readonly nodeLevel: NodeLevel;
  /** Without engines the replay is a dry run, which follows only the migrations of slots. */
  readonly engines?: LogEngineProvider;
  readonly skippedCommands?: ReadonlySet<string> | undefined;
}

interface ReplayedLog {
  readonly logNumber: number;
  readonly machine: GroupStateMachine;
  readonly entries: Iterator<LogEntry, void>;
  note: GroupNote;
  next: LogEntry | undefined;
}

export class LogReplay {
  readonly protocol: LogProtocol;
  /** The states of all groups, including those that a snapshot had replaced in part. */
  readonly machines: GroupStateMachine[] = [];
  /** The time of the newest entry, or 0 if there is none. */
  lastEntryMs = 0;
  readonly #options: LogReplayOptions;
  readonly #logs: ReplayedLog[] = [];

  constructor(protocol: LogProtocol, options: LogReplayOptions) {
    const { map, self, logs, nodeLevel, skippedCommands, engines = createScratchEngines() } = options;
    this.protocol = protocol;
    this.#options = options;
    const localSlots = new LocalSlots();
    for (const group of map.groups) {
      const note = group.id === 0 ? undefined : logs.findStart(map, self, protocol, group);
      if (note === undefined) continue;
      const logNumber = toLogNumber(protocol, group.id);
      const isUsable = !note.stateMissing || note.spool !== undefined;
      const machine = createStateMachine({
        group: group.id,
        logNumber,
        slots: getFoundingSlots(map, protocol.replication, group.id),
        nodeLevel,
        skippedCommands,
        ...(isUsable ? { engines, localSlots } : { engines: createScratchEngines() }),
      });
      machine.isAlone = true;
      if (note.metadata.length > 0) machine.restoreMetadata(note.metadata);
      this.machines.push(machine);
      if (!isUsable) continue;
      this.lastEntryMs = Math.max(this.lastEntryMs, machine.logTimeMs);
      const entries = logs.readEntries(logNumber, note);
      this.#logs.push({ logNumber, machine, entries, note, next: undefined });
    }
  }

  /** Replays the logs. Yields wherever a checkpoint with `encodeNotes` may be taken. */
  *run(): Generator<void, void> {
    for (const log of this.#logs) {
      yield* this.#installSpool(log);
      this.#readNext(log);
    }
    for (let log = this.#chooseLog(); log?.next !== undefined; log = this.#chooseLog()) {
      this.#apply(log.machine, log.next);
      log.note = { ...log.note, appliedIndex: log.next.index, appliedTerm: log.next.term };
      this.#readNext(log);
      yield;
    }
  }

  /** Completes the state from a snapshot that the node had received whole, but not installed yet. */
  *#installSpool(log: ReplayedLog): Generator<void, void> {
    const { machine, note } = log;
    if (!note.stateMissing || note.spool === undefined) return;
    const { logs, engines } = this.#options;
    const awaited = new Set(machine.slotTable.heldSlots());
    const records = logs.readSpool(note.spool.name, 0, note.spool.entriesPosition);
    let step = records.next();
    for (; step.done !== true; step = records.next()) {
      for (const change of decode(SLOT_CHANGES, step.value)) {
        if (engines !== undefined || change.kind !== 'part') installSlotChange(machine, change);
        if (change.kind === 'end') awaited.delete(change.slot);
      }
      yield;
    }
    if (!step.value) machine.declareMissing(awaited);
    // The note keeps naming the spool, whose entries an interrupted replay still needs.
    log.note = { ...note, stateMissing: false };
  }

  #readNext(log: ReplayedLog): void {
    const { appliedIndex, appliedTerm } = log.note;
    const next = log.entries.next().value ?? undefined;
    // The slots of a snapshot may reflect entries of a deposed primary. The entries of the next one do not fit them.
    const isAhead = this.protocol.commitsAlone && log.machine.reflectedThrough(appliedIndex) > appliedIndex;
    log.next = isAhead && next?.term !== appliedTerm ? undefined : next;
  }

  /**
   * An import of slots that are not frozen here waits until no other log can continue. Then one goes first whose slots no group
   * here owns, since no freeze can follow for them.
   */
  #chooseLog(): ReplayedLog | undefined {
    let chosen: ReplayedLog | undefined;
    for (const log of this.#logs) {
      if (log.next === undefined) continue;
      const { slotTable } = log.machine;
      const awaited = listImported(log.machine, log.next).filter(
        ({ slot, move }) => !slotTable.isFrozenOnNode(slot, move),
      );
      if (awaited.length === 0) return log;
      if (chosen === undefined || !awaited.some(({ slot }) => this.#isOwned(slot))) chosen = log;
    }
    return chosen;
  }

  #isOwned(slot: number): boolean {
    return this.#logs.some(
      ({ machine }) => machine.slotTable.isOwnedHere(slot) && !machine.missingSlots.has(slot),
    );
  }

  #apply(machine: GroupStateMachine, entry: LogEntry): void {
    const payload = extractStatePayload(entry);
    if (payload.length === 0) return;
    if (isSlotEntry(payload)) {
      if (readSlotEntry(payload).kind === SLOT_ENTRY.forget) return;
      const { slotTable, incomingSlots } = machine;
      for (const { slot, move } of listImported(machine, entry))
        if (slotTable.isFrozenOnNode(slot, move) && !incomingSlots.hasFrozen(slot, move))
          incomingSlots.takeOver({ slot, move });
    } else {
      this.lastEntryMs = Math.max(this.lastEntryMs, new BatchCursor(payload).timeMs);
      if (this.#options.engines === undefined) return;
    }
    machine.apply(entry.index, payload, false);
  }

  /** Returns the notes from which an interrupted replay continues. */
  encodeNotes(): [name: string, note: Buffer][] {
    return this.#logs.map(({ logNumber, machine, note }) => [
      groupNoteName(logNumber),
      encodeGroupNote({ ...note, metadata: machine.encodeMetadata() }),
    ]);
  }

  /** Returns the slots of which the node has no complete copy. Call it after `run`. */
  listIncompleteSlots(): number[] {
    const { slotOwners } = this.#options.map;
    const machines = this.#logs.map(({ machine }) => machine);
    // A frozen copy is outdated once a group on other nodes has taken the slot over.
    const isMigrating = (slot: number): boolean =>
      machines.some(({ group }) => group === slotOwners[slot]) &&
      machines.some(
        ({ slotTable, incomingSlots }) =>
          slotTable.isFrozenOnNode(slot, slotTable.getLatestMigration(slot)) ||
          incomingSlots.hasFrozen(slot, incomingSlots.getArrival(slot)),
      );
    return Array.from({ length: SLOT_COUNT }, (_, slot) => slot).filter(
      (slot) => !this.#isOwned(slot) && !isMigrating(slot),
    );
  }
}

/** Returns the slots that the entry brings to the group without their records. */
function listImported({ slotTable }: GroupStateMachine, entry: LogEntry): MigratingSlot[] {
  return (
    readSlotImport(extractStatePayload(entry))?.slots.filter((moved) => slotTable.mayImport(moved)) ?? []
  );
}
