/**
 * Repairs a node's log before the node starts. Lost records come from the other nodes, which may be repairing their own logs at
 * the same time.
 *
 * Invariants:
 * - until the log holds everything that the node has promised, the node communicates only through `repair-client.ts`: it sends no vote
 *   and no acknowledgement, and does not campaign;
 * - nothing on disk changes before all missing records have been found. A node that cannot find them waits, or refuses to start
 *   if no other node can help.
 *
 * Terms and votes. Lost ones cannot be determined for certain. The node continues in a term far above any that it can have seen,
 * so that it neither votes in an earlier one again nor follows its leader (Raft section 5.1). Protocols other than Raft may
 * continue with the remaining records and complete them themselves (`LogProtocol.ownedIndexes`).
 *
 * Where a leader commits alone (`LogProtocol.commitsAlone`), its log may have the only copy of a write. If that copy is damaged
 * the entry is lost. The node continues without it, and reports which entries are lost.
 *
 * The journal of eventual buckets has no single correct state. It continues with the remaining entries, and the replicas are
 * compared before the node answers reads (`protocol/anti-entropy/filling.ts`).
 */
import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { Logger } from '../../base/logger.js';
import {
  type ClusterMap,
  hasManualFailover,
  listPossibleVoters,
  type NodeDescription,
} from '../../cluster/map.js';
import type { Env } from '../../env/env.js';
import type { HardState, LastEntry, LogEntry, NodeId } from '../../protocol/log-core.js';
import { toRecoveredHardState } from '../../protocol/primary/appointment.js';
import {
  isLogComplete,
  planRepair,
  type RepairPlan,
  summarizeWithState,
} from '../../protocol/raft/log-repair.js';
import {
  getLastEntry,
  type RaftLogSummary,
  type TermSpan,
  termAt,
  withGapTo,
} from '../../protocol/raft/log-summary.js';
import {
  isUnconfirmed,
  isUnreadable,
  markUnconfirmed,
  UNREADABLE_ENTRY,
} from '../../protocol/unconfirmed-entry.js';
import { decodeGroupNote, groupNoteName } from '../../replication/group-note.js';
import {
  type LogProtocol,
  type OwnedIndexes,
  toGroupId,
  toProtocolNumber,
} from '../../replication/log/log-protocol.js';
import { listGroupLogs } from '../../replication/log/protocols.js';
import type { LogSource } from '../../replication/log/transfer/log-exchange.js';
import { JOURNAL_LOG } from '../../replication/quorum/journal.js';
import { writeEndMarker } from '../../wal/end-marker.js';
import { ownerTag } from '../../wal/format.js';
import { findNewestSegment } from '../../wal/manifest.js';
import { type RebuiltGroup, rebuildLog } from '../../wal/rebuild.js';
import { Salvage } from '../../wal/salvage.js';
import { type DamagedRegion, SalvagedGroup } from '../../wal/salvaged-group.js';
import { LostEntries } from './lost-entries.js';
import { RepairClient } from './repair-client.js';

/**
 * Thrown when the log cannot be repaired while some members are away, and no group depends on this node. It can then start
 * without data, like a node that has lost its disk (`topology/renewal/renewals.ts`).
 */
export class LogAbandonedError extends Error {
  override readonly name = 'LogGivenUp';
}

const NOTHING = Buffer.alloc(0);
/** A node continues this far above the newest term that it knows, which is more than the number of terms that a log can lose. */
const TERMS_SKIPPED = 2 ** 20;
/** The delay between two requests to the same nodes. */
const RETRY_MS = 200;
const COMPLETION_MS = 5000;
/** How often the nodes that the repair waits for are logged. */
const REPORT_MS = 10_000;

export interface LogRepairOptions {
  readonly env: Env;
  readonly logger: Logger;
  readonly self: NodeDescription;
  readonly directory: string;
  /** The address at which this node listens for its peers. */
  readonly address: string;
  readonly elsewhere: readonly string[];
  /** The settings that nodes compare in their handshake (`Topology.settings`). */
  readonly settings: string;
  readonly protocols: readonly LogProtocol[];
  /** Whether the cluster may have eventual buckets. */
  readonly keepsJournal: boolean;
  /** The newest stored map, or undefined if the node has never belonged to a cluster. */
  readonly map: ClusterMap | undefined;
  /** Returns a note of the last checkpoint by its name. */
  readonly note: (name: string) => Buffer | undefined;
  /** The reason for which the log could not be opened. */
  readonly cause: QuoinError;
  /** Called when records of eventual buckets may be missing. This must be durable before the log is rewritten. */
  readonly onRecordsLost: () => void;
}

/** One log of a group during its repair. */
interface Repair {
  readonly logNumber: number;
  readonly protocol: LogProtocol | undefined;
  readonly salvaged: SalvagedGroup;
  readonly state: LastEntry;
  readonly own: RaftLogSummary;
  readonly others: readonly NodeId[];
  readonly summaries: Map<NodeId, RaftLogSummary>;
  readonly fetched: Map<number, LogEntry>;
  /** Entries that no node had at the last attempt. */
  missing: LastEntry[];
}

type FoundLog = Extract<RepairPlan, { kind: 'found' }>;

/** Repairs the log, and resolves to the number of damaged regions. */
export async function repairLog(options: LogRepairOptions): Promise<number> {
  return new LogRepair(options).run();
}

class LogRepair implements LogSource {
  readonly #options: LogRepairOptions;
  readonly #salvage: Salvage;
  readonly #repairs: readonly Repair[];
  #repairClient: RepairClient | undefined;
  #reportAtMs = 0;
  readonly #giveUpAtMs: number;
  /**
   * Until then other nodes are also asked for entries that this node's state already reflects, because members that are behind
   * may need them from this node.
   */
  readonly #completeUntilMs: number;
  readonly #lost = new LostEntries();

  constructor(options: LogRepairOptions) {
    const { env, directory, self } = options;
    this.#options = options;
    this.#salvage = new Salvage({
      disk: env.disk,
      directory: `${directory}/log`,
      owner: ownerTag(self.incarnation),
      endPath: `${directory}/log.end`,
      newestSegment: findNewestSegment(env.disk, `${directory}/log.json`),
    });
    this.#repairs = this.#begin();
    this.#giveUpAtMs = env.clock.monotonicMs() + LIMITS.powerLossTimeoutMs;
    this.#completeUntilMs = env.clock.monotonicMs() + COMPLETION_MS;
  }

  async run(): Promise<number> {
    const { regions } = this.#salvage;
    const [first] = regions;
    if (first === undefined) throw this.#options.cause;
    try {
      const groups: RebuiltGroup[] = [];
      for (const repair of this.#repairs) groups.push(await this.#repaired(repair));
      groups.push(...this.#journal());
      const { env, directory, self, logger } = this.#options;
      const end = rebuildLog(
        {
          disk: env.disk,
          clock: env.clock,
          directory: `${directory}/log`,
          owner: ownerTag(self.incarnation),
          reached: this.#salvage.reached,
        },
        groups,
      );
      if (!this.#salvage.hasEndMarker) writeEndMarker(env.disk, `${directory}/log.end`, end, false);
      logger.warn(
        { file: first.path, offset: first.offset, held: first.held, places: regions.length },
        'the log was damaged, and has been repaired: check the disk for faults',
      );
      for (const { path, offset, lengthBytes, held } of regions)
        logger.debug({ file: path, offset, lengthBytes, held }, 'damaged region of the log');
      this.#lost.report(logger);
      return regions.length;
    } finally {
      await this.#repairClient?.close();
    }
  }

  #begin(): Repair[] {
    const { map, self, note, protocols } = this.#options;
    const logs = new Set([...this.#salvage.groups.keys()].filter((logNumber) => logNumber !== JOURNAL_LOG));
    for (const group of map?.groups ?? [])
      if (listPossibleVoters(group).includes(self.id))
        for (const logNumber of listGroupLogs(map ?? {}, group.id, protocols)) logs.add(logNumber);
    return [...logs]
      .sort((a, b) => a - b)
      .map((logNumber) => {
        const group = toGroupId(logNumber);
        const salvaged = this.#salvaged(logNumber);
        const stored = note(groupNoteName(logNumber));
        const state = stored && decodeGroupNote(group, stored);
        const isStateThere = state !== undefined && (!state.stateMissing || state.spool !== undefined);
        const reflected: LastEntry = isStateThere
          ? { index: state.appliedIndex, term: state.appliedTerm }
          : { index: salvaged.markIndex, term: salvaged.markTerm };
        const known = map?.groups.find(({ id }) => id === group);
        const members = known === undefined ? [] : listPossibleVoters(known);
        return {
          logNumber,
          protocol: protocols.find(({ number }) => number === toProtocolNumber(logNumber)),
          salvaged,
          state: reflected,
          own: salvaged.summarize(reflected.index),
          others: [...new Set(members)].filter((member) => member !== self.id),
          summaries: new Map(),
          fetched: new Map(),
          missing: [],
        };
      });
  }

  #salvaged(logNumber: number): SalvagedGroup {
    return this.#salvage.groups.get(logNumber) ?? new SalvagedGroup(logNumber, this.#salvage.losses);
  }

  async #repaired(repair: Repair): Promise<RebuiltGroup> {
    const { others, state, salvaged, protocol } = repair;
    let { own } = repair;
    const isIntact =
      isLogComplete(own) &&
      salvaged.isReadable &&
      salvaged.isHardStateKnown &&
      getLastEntry(own).index >= state.index;
    if (protocol?.ownedIndexes !== undefined && !isIntact)
      return this.#rebuildFromSalvage(repair, protocol.ownedIndexes);
    for (;;) {
      if (this.#options.env.clock.monotonicMs() >= this.#completeUntilMs)
        own = withGapTo(own, salvaged.lastUnreadable(state.index));
      const plan = planRepair({
        own,
        state,
        others: [...repair.summaries.values()],
        haveAllResponded: repair.summaries.size === others.length,
        missing: repair.missing,
        keepsAll: protocol?.commitsAlone === true,
      });
      if (plan.kind === 'found') {
        const entries = await this.#entries(repair, plan);
        if (entries === undefined) continue;
        if (plan.isWeak) this.#warnOfWeakness(toGroupId(repair.logNumber));
        if (protocol?.commitsAlone === true)
          this.#lost.noteEnd(salvaged, getLastEntry(plan.log).index, others.length === 0);
        const { baseIndex: index, baseTerm: term } = plan.log;
        return {
          number: repair.logNumber,
          base: { index, term },
          hardState: this.#hardState(repair, plan.log),
          entries,
        };
      }
      if (others.length === 0) throw this.#createRepairError(repair, plan);
      await this.#fetchSummaries(repair, plan);
    }
  }

  /**
   * Rebuilds the log from the salvaged records alone. Other members must have the missing ones, but need not respond now. Entries
   * that the state already reflects stay too, because other members may need them, and damaged records may have no other copy.
   */
  #rebuildFromSalvage({ logNumber, others, salvaged, state }: Repair, protocol: OwnedIndexes): RebuiltGroup {
    if (others.length === 0)
      throw this.#createLossError(`promises in group ${toGroupId(logNumber)} are missing`);
    const held = salvaged.heldAfter(Math.min(salvaged.markIndex, state.index));
    const baseIndex = Math.min(state.index, (held[0]?.index ?? Number.POSITIVE_INFINITY) - 1);
    const unconfirmed = salvaged.isHardStateKnown ? salvaged.unconfirmed() : undefined;
    const entries: LogEntry[] = [];
    const add = ({ index, term, payload }: LogEntry, isCertain: boolean): void => {
      const isMarked = index <= state.index && !isCertain;
      entries.push({ index, term, payload: isMarked ? markUnconfirmed(payload) : payload });
    };
    const fillTo = (end: number, term: number): void => {
      for (let index = baseIndex + entries.length + 1; index < end; index++)
        add({ index, term, payload: NOTHING }, false);
    };
    const readable = this.#salvage.read(
      logNumber,
      held.filter(({ isReadable }) => isReadable),
    );
    const payloads = new Map(readable.map(({ index, payload }) => [index, payload]));
    const intact: number[] = [];
    for (const found of held) {
      const { index, term } = found;
      const payload = payloads.get(index);
      const isCertain = unconfirmed?.has(index) === false && found.isUnconfirmed !== true;
      const isWhole = payload !== undefined && !isUnconfirmed(payload) && !isUnreadable(payload);
      if (isCertain && isWhole && index > state.index) intact.push(index);
      fillTo(index, term);
      if (payload !== undefined) add({ index, term, payload }, isCertain || isUnconfirmed(payload));
      else {
        const isKnown = isCertain && index <= state.index;
        add({ index, term, payload: isKnown ? UNREADABLE_ENTRY : NOTHING }, isKnown);
      }
    }
    fillTo(state.index + 1, state.term);
    const base = { index: baseIndex, term: baseIndex === 0 ? 0 : state.term };
    const hardState = protocol.stateOfDamagedLog(salvaged.hardState, state.index, intact);
    return { number: logNumber, base, hardState, entries };
  }

  #hardState({ logNumber, salvaged, summaries }: Repair, log: RaftLogSummary): HardState {
    if (salvaged.isHardStateKnown) return salvaged.hardState;
    const terms = [log.term, salvaged.hardState.term, ...[...summaries.values()].map(({ term }) => term)];
    const newest = Math.max(...terms);
    if (this.#isDecidedByHand(logNumber)) return toRecoveredHardState(newest);
    return { term: newest + TERMS_SKIPPED, votedFor: '' };
  }

  #isDecidedByHand(logNumber: number): boolean {
    const group = this.#options.map?.groups.find(({ id }) => id === toGroupId(logNumber));
    return group !== undefined && hasManualFailover(group);
  }

  /** Resolves to undefined when no node has one of the entries (`missing`), or when a node that may have it does not answer. */
  async #entries(repair: Repair, { log, hasHoles }: FoundLog): Promise<LogEntry[] | undefined> {
    const { logNumber, salvaged, fetched } = repair;
    const entries: LogEntry[] = [];
    for (const { first, last, term } of log.spans) {
      for (let index = first; index <= last; index++) {
        const held = salvaged.find(index, term);
        const entry = held === undefined ? fetched.get(index) : this.#salvage.read(logNumber, [held])[0];
        if (entry?.term === term) {
          entries.push(entry);
          continue;
        }
        const outcome = await this.#fetch(repair, { first: index, last, term }, hasHoles);
        if (outcome === 'given') index--;
        else if (outcome === 'unknown') return undefined;
        else if (hasHoles)
          entries.push(this.#salvageEntry(repair, index, entries.at(-1)?.term ?? log.baseTerm, term));
        else {
          repair.missing.push({ index, term });
          return undefined;
        }
      }
    }
    return entries;
  }

  /** Returns a salvaged entry for this index, although a later one may have overwritten it, or else a placeholder. */
  #salvageEntry(
    { logNumber, salvaged, protocol }: Repair,
    index: number,
    minTerm: number,
    term: number,
  ): LogEntry {
    const held = salvaged.find(index, term, minTerm);
    if (held !== undefined) return this.#salvage.read(logNumber, [held])[0]!;
    const buckets = (this.#options.map?.buckets ?? []).filter(
      ({ replication }) => replication === protocol?.replication,
    );
    return { index, term, payload: this.#lost.replace(logNumber, index, buckets) };
  }

  /**
   * Requests entries from the other nodes. `isLast` means that there is no other way to get them, and nodes with a complete log
   * have already reported its content. Resolves to `unknown` if a member that may have them did not respond in time.
   */
  async #fetch(
    { logNumber, others, summaries, fetched }: Repair,
    span: TermSpan,
    isLast: boolean,
  ): Promise<'given' | 'missing' | 'unknown'> {
    if (others.length === 0) return 'missing';
    const repairClient = await this.#open();
    const seemsToHave = (node: NodeId): boolean => {
      const summary = summaries.get(node);
      return summary !== undefined && termAt(summary, span.first) === span.term;
    };
    // Nodes that seem to have the entry come first, but others may have it without being certain of its position. Disconnected
    // nodes come last, because each request to them would cause a delay.
    const rank = (node: NodeId): number =>
      2 * Number(repairClient.isConnected(node)) + Number(seemsToHave(node));
    const silent: NodeId[] = [];
    for (const node of [...others].sort((a, b) => rank(b) - rank(a))) {
      const summary = summaries.get(node);
      if (isLast && !seemsToHave(node) && summary !== undefined && isLogComplete(summary)) continue;
      const given = await repairClient.request(node, logNumber, span);
      if (given?.kind !== 'entries') silent.push(node);
      else if (given.entries.length > 0) {
        for (const entry of given.entries) fetched.set(entry.index, entry);
        return 'given';
      }
    }
    if (silent.length === 0) return 'missing';
    await this.#waitFor(toGroupId(logNumber), silent, { missingEntry: span.first });
    return 'unknown';
  }

  async #fetchSummaries(repair: Repair, plan: RepairPlan): Promise<void> {
    const { logNumber, others, summaries } = repair;
    const repairClient = await this.#open();
    repair.missing = [];
    if (summaries.size === others.length) summaries.clear();
    const missing = others.filter((node) => !summaries.has(node));
    const responses = await Promise.all(missing.map((node) => repairClient.request(node, logNumber)));
    for (const [at, given] of responses.entries())
      if (given?.kind === 'outline') summaries.set(missing[at]!, given.summary);
    if (plan.kind === 'waits' && summaries.size === others.length) return;
    await this.#waitFor(
      toGroupId(logNumber),
      others.filter((node) => !summaries.has(node)),
      plan.kind === 'lost' ? { missingEntry: plan.index } : {},
    );
  }

  /**
   * Pauses before a retry, and periodically logs which nodes the repair waits for. Throws `LogAbandonedError` after the timeout if no
   * group depends on this node.
   */
  async #waitFor(group: number, waitsFor: readonly NodeId[], missing: object): Promise<void> {
    const { env, logger } = this.#options;
    const nowMs = env.clock.monotonicMs();
    if (nowMs >= this.#giveUpAtMs && (await this.#isDispensable())) throw new LogAbandonedError();
    if (nowMs >= this.#reportAtMs) {
      this.#reportAtMs = nowMs + REPORT_MS;
      logger.warn(
        { group, waitsFor, ...missing },
        'the log is damaged: fetching the missing entries from the other nodes; start any that are down',
      );
    }
    await new Promise<void>((resolve) => env.clock.setTimer(RETRY_MS, resolve));
  }

  /**
   * Returns whether each group has a majority of intact members without this node. The node must also hold no records of eventual
   * buckets, because its copy may be the last one besides that of a node that is away.
   */
  async #isDispensable(): Promise<boolean> {
    // Where operators appoint the primaries, a group does not continue without its primary.
    const isNeeded = this.#repairs.some(({ logNumber }) => this.#isDecidedByHand(logNumber));
    if (this.#hasEventualRecords || isNeeded) return false;
    const repairClient = await this.#open();
    for (const repair of this.#repairs) {
      const { logNumber, others } = repair;
      const responses = await Promise.all(others.map((node) => repairClient.request(node, logNumber)));
      const logs = responses.flatMap((given) => (given?.kind === 'outline' ? [given.summary] : []));
      const whole = logs.filter((log) => isLogComplete(log) && hasCaughtUp(log, repair, logs));
      if (whole.length <= (others.length + 1) / 2) return false;
    }
    return true;
  }

  get #hasEventualRecords(): boolean {
    const journal = this.#options.note(groupNoteName(JOURNAL_LOG));
    const written = journal === undefined ? 0 : decodeGroupNote(JOURNAL_LOG, journal).appliedIndex;
    return written > 0 || this.#salvaged(JOURNAL_LOG).heldAfter(0).length > 0;
  }

  async #open(): Promise<RepairClient> {
    const { env, self, map, settings, elsewhere, address, cause } = this.#options;
    if (this.#repairClient !== undefined) return this.#repairClient;
    if (map === undefined) throw cause;
    const repairClient = new RepairClient({ env, self, map, settings, elsewhere, source: this });
    this.#repairClient = repairClient;
    await repairClient.open(address);
    return repairClient;
  }

  #createRepairError({ logNumber }: Repair, plan: RepairPlan): QuoinError {
    const group = toGroupId(logNumber);
    return this.#createLossError(
      plan.kind === 'lost' ? `entry ${plan.index} of group ${group} is missing` : `group ${group}`,
    );
  }

  #createLossError(what: string): QuoinError {
    const { cause } = this.#options;
    const location = this.#salvage.regions.map(describeDamage).slice(0, 3).join('; ');
    return new QuoinError(
      'LOG_DAMAGED',
      `${cause.message} (${location}); ${what}, and no other node has it`,
      {
        cause,
        remedy: cause.remedy,
      },
    );
  }

  #warnOfWeakness(group: number): void {
    this.#options.logger.warn(
      { group },
      'most members of the group have lost the end of their logs: using the longest surviving log; acknowledged writes may be lost, so check recent ones',
    );
  }

  /** Returns the journal with the salvaged entries. */
  #journal(): RebuiltGroup[] {
    const { note, map, keepsJournal, onRecordsLost } = this.#options;
    if (!keepsJournal) return [];
    const salvaged = this.#salvaged(JOURNAL_LOG);
    const stored = note(groupNoteName(JOURNAL_LOG));
    const base =
      stored === undefined ? salvaged.markIndex : decodeGroupNote(JOURNAL_LOG, stored).appliedIndex;
    const held = salvaged.heldAfter(base).filter(({ isReadable }) => isReadable);
    const isWhole =
      salvaged.isEndKnown && salvaged.isReadable && held.every(({ index }, at) => index === base + 1 + at);
    if (!isWhole) {
      if ((map?.nodes.length ?? 1) === 1)
        throw this.#createLossError('records of eventual buckets are missing');
      onRecordsLost();
    }
    // These entries are merged one by one, so their numbers have no other meaning.
    const entries = this.#salvage
      .read(JOURNAL_LOG, held)
      .map(({ term, payload }, at) => ({ index: base + 1 + at, term, payload }));
    if (entries.length === 0 && base === 0) return [];
    return [{ number: JOURNAL_LOG, base: { index: base, term: 1 }, hardState: salvaged.hardState, entries }];
  }

  summary(logNumber: number): RaftLogSummary {
    const repair = this.#repairs.find((known) => known.logNumber === logNumber);
    if (repair === undefined) return this.#salvaged(logNumber).summarize(0);
    const { own, protocol, salvaged, state } = repair;
    if (protocol?.commitsAlone !== true) return own;
    // The other node would replace an entry that is named here and cannot be sent, although this state has it.
    const baseIndex = salvaged.lastUnreadable(state.index);
    const baseTerm = baseIndex > own.baseIndex ? termAt(own, baseIndex) : undefined;
    const sendable = baseTerm === undefined ? own : { ...withGapTo(own, baseIndex), baseIndex, baseTerm };
    return summarizeWithState(sendable, state);
  }

  entries(logNumber: number, { first, last, term }: TermSpan, maxBytes: number): readonly LogEntry[] {
    const salvaged = this.#salvaged(logNumber);
    const found = [];
    let bytes = 0;
    for (let index = first; index <= last; index++) {
      const held = salvaged.find(index, term);
      if (held === undefined || (found.length > 0 && bytes + held.payloadBytes > maxBytes)) break;
      bytes += held.payloadBytes;
      found.push(held);
    }
    return this.#salvage.read(logNumber, found);
  }
}

/** The map names new members before they have the log. Returns whether this one has all that the damaged log may have committed. */
function hasCaughtUp(
  log: RaftLogSummary,
  { own, state, protocol }: Repair,
  all: readonly RaftLogSummary[],
): boolean {
  const { index, term } = getLastEntry(log);
  if (index === 0 && all.some((other) => getLastEntry(other).index > 0)) return false;
  // The leader of a later term had every committed entry, while a deposed one may have many others.
  return [state, getLastEntry(own)].every(
    (last) => index >= last.index || (term > last.term && protocol?.ownedIndexes === undefined),
  );
}

function describeDamage({ path, offset, held }: DamagedRegion): string {
  return `${path} at offset ${offset}: ${held}`;
}
