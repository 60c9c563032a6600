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
 * the log is cut there, which may need the operator's consent (`protocol/primary/log-repair.ts`, `uncut-log.ts`).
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
import type { PeerCredentials } from '../../peers/peer-credentials.js';
import type { HardState, LastEntry, LogEntry, NodeId } from '../../protocol/log-core.js';
import { toRecoveredHardState } from '../../protocol/primary/appointment.js';
import { type PrimaryRepairPlan, planPrimaryRepair } from '../../protocol/primary/log-repair.js';
import { isLogComplete, planRepair, summarizeWithState } from '../../protocol/raft/log-repair.js';
import {
  getLastEntry,
  type RaftLogSummary,
  type TermSpan,
  termAt,
  withGapTo,
} from '../../protocol/raft/log-summary.js';
import { isUnconfirmed, markUnconfirmed, UNREADABLE_ENTRY } from '../../protocol/unconfirmed-entry.js';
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
import { type RebuiltGroup, rebuildLog } from '../../wal/rebuild.js';
import type { Salvage } from '../../wal/salvage.js';
import type { DamagedRegion, SalvagedGroup } from '../../wal/salvaged-group.js';
import { RepairClient } from './repair-client.js';
import { describeLostEnd, findStateEnd, getSalvagedLog, salvageLog } from './salvaged-log.js';
import { UncutLog } from './uncut-log.js';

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
/** A node that needs the operator stops only after this time, in which other members can fetch its entries, or begin to lead. */
const STOP_AFTER_MS = 5000;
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
  readonly credentials: PeerCredentials;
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
  /** Called likewise when the log may lack entries that an absent member has. */
  readonly onWritesLost: () => void;
}

/** One log of a group during its repair. */
interface Repair {
  readonly logNumber: number;
  readonly protocol: LogProtocol | undefined;
  readonly salvaged: SalvagedGroup;
  readonly state: LastEntry;
  readonly own: RaftLogSummary;
  others: readonly NodeId[];
  readonly summaries: Map<NodeId, RaftLogSummary>;
  readonly fetched: Map<number, LogEntry>;
  /** Entries that no node had at the last attempt. */
  missing: LastEntry[];
  /** Since when the responses of all members have shown that a cut needs the operator. */
  blockedSinceMs?: number | undefined;
}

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
  readonly #uncutLog: UncutLog;

  constructor(options: LogRepairOptions) {
    const { env, directory, self } = options;
    this.#options = options;
    this.#salvage = salvageLog(env.disk, directory, self);
    this.#uncutLog = new UncutLog(env.disk, directory, this.#salvage);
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
      this.#uncutLog.removeConsent();
      logger.warn(
        { file: first.path, offset: first.offset, held: first.held, places: regions.length },
        'the log was damaged, and has been repaired: check the disk for faults',
      );
      for (const { path, offset, lengthBytes, held } of regions)
        logger.debug({ file: path, offset, lengthBytes, held }, 'damaged region of the log');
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
        const reflected = findStateEnd(salvaged, note);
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
    return getSalvagedLog(this.#salvage, logNumber);
  }

  async #repaired(repair: Repair): Promise<RebuiltGroup> {
    const { state, salvaged, protocol } = repair;
    let { own } = repair;
    const isIntact =
      isLogComplete(own) &&
      salvaged.isReadable &&
      salvaged.isHardStateKnown &&
      getLastEntry(own).index >= state.index;
    if (protocol?.ownedIndexes !== undefined && !isIntact)
      return repair.others.length === 0
        ? this.#rebuildAlone(repair)
        : this.#rebuildFromSalvage(repair, protocol.ownedIndexes);
    for (;;) {
      if (this.#options.env.clock.monotonicMs() >= this.#completeUntilMs) {
        own = withGapTo(own, salvaged.lastUnreadable(state.index));
        this.#giveUpAbsentMembers(repair);
      }
      const plan = this.#plan(repair, own);
      if (plan.kind === 'waits') repair.blockedSinceMs = undefined;
      if (
        plan.kind === 'found' ||
        (plan.kind === 'cut' && (!plan.needsOperator || this.#checkConsent(repair, plan.log)))
      ) {
        const entries = await this.#entries(repair, plan.log);
        if (entries === undefined) continue;
        if (plan.kind === 'cut') this.#recordCut(repair, plan.log);
        else if (plan.isWeak) this.#warnOfWeakness(toGroupId(repair.logNumber));
        const { baseIndex: index, baseTerm: term } = plan.log;
        return {
          number: repair.logNumber,
          base: { index, term },
          hardState: this.#hardState(repair, plan.log),
          entries,
        };
      }
      if (repair.others.length === 0) throw this.#createRepairError(repair, plan);
      await this.#fetchSummaries(repair, plan);
    }
  }

  #plan(repair: Repair, own: RaftLogSummary): PrimaryRepairPlan {
    const { logNumber, protocol, salvaged, state, others, summaries, missing } = repair;
    const haveAllResponded = summaries.size === others.length;
    const input = { own, state, others: [...summaries.values()], haveAllResponded, missing };
    if (protocol?.commitsAlone !== true) return planRepair(input);
    return planPrimaryRepair({
      ...input,
      ...describeLostEnd(salvaged, this.#options.self, others.length === 0),
      hasElections: others.length > 0 && !this.#isDecidedByHand(logNumber),
    });
  }

  /** A shard with manual failover can serve without its replicas, so the operator's consent also ends the wait for them. */
  #giveUpAbsentMembers(repair: Repair): void {
    if (!this.#isDecidedByHand(repair.logNumber) || !this.#uncutLog.isLossAccepted) return;
    const absent = repair.others.filter((node) => this.#repairClient?.isConnected(node) === false);
    // As after a power failure, a primary then publishes where its log ended, and a returning replica sets the rest aside.
    if (absent.length > 0) this.#options.onWritesLost();
    repair.others = repair.others.filter((node) => !absent.includes(node));
    for (const node of absent) repair.summaries.delete(node);
  }

  /**
   * Returns true if the operator has accepted the loss, and otherwise throws LOG_DAMAGED. Before either, it returns false, so that
   * the members are asked again: one may have compacted the entry since it has reported its log.
   */
  #checkConsent(repair: Repair, log: RaftLogSummary): boolean {
    const { env, directory } = this.#options;
    const { logNumber, others, blockedSinceMs } = repair;
    const nowMs = env.clock.monotonicMs();
    repair.blockedSinceMs ??= nowMs;
    if (this.#uncutLog.isLossAccepted) return others.length === 0 || blockedSinceMs !== undefined;
    if (others.length > 0 && nowMs - repair.blockedSinceMs < STOP_AFTER_MS) return false;
    throw this.#createLossError(
      `group ${toGroupId(logNumber)} lacks what followed entry ${getLastEntry(log).index}`,
      `Put an intact copy of the file back. Or run \`quoin recover ${directory} --accept-loss\`, which gives up the writes to primary buckets from there on, and keeps the uncut log.`,
    );
  }

  /** An election drops the same entries without a copy, so none is kept for it. */
  #recordCut({ logNumber }: Repair, log: RaftLogSummary): void {
    const isKept = this.#isDecidedByHand(logNumber) || this.#uncutLog.isLossAccepted;
    if (isKept) this.#uncutLog.keep();
    this.#options.logger.error(
      {
        group: toGroupId(logNumber),
        log: logNumber,
        lastEntry: getLastEntry(log).index,
        ...(isKept ? { uncutLog: this.#uncutLog.path } : {}),
      },
      'the log is cut before a damaged entry that no other node can send: later writes that only this node had are lost, so check recent ones',
    );
  }

  /**
   * The only member of a group needs no entry that its state reflects, but all later ones. It keeps the intact entries before those
   * too, because damaged records of the store are restored from them.
   */
  #rebuildAlone({ logNumber, salvaged, state }: Repair): RebuiltGroup {
    const { isEndKnown, hardState, lastIndex, getCondition } = salvaged.describeDamage(state.index);
    let index = lastIndex;
    while (index > salvaged.markIndex && getCondition(index) === 'intact') index--;
    if (!isEndKnown || index > state.index)
      throw this.#createLossError(`promises in group ${toGroupId(logNumber)} are missing`);
    const base = { index, term: index === 0 ? 0 : state.term };
    return {
      number: logNumber,
      base,
      hardState,
      entries: this.#salvage.read(logNumber, salvaged.heldAfter(index)),
    };
  }

  /**
   * Rebuilds the log from the salvaged records alone. Other members must have the missing ones, but need not respond now. Entries
   * that the state already reflects stay too, because other members may need them, and damaged records may have no other copy.
   */
  #rebuildFromSalvage({ logNumber, salvaged, state }: Repair, protocol: OwnedIndexes): RebuiltGroup {
    const held = salvaged.heldAfter(Math.min(salvaged.markIndex, state.index));
    const baseIndex = Math.min(state.index, (held[0]?.index ?? Number.POSITIVE_INFINITY) - 1);
    const conditions = salvaged.isHardStateKnown ? salvaged.findConditions() : undefined;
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
    for (const found of held) {
      const { index, term } = found;
      const payload = payloads.get(index);
      const isCertain = conditions?.get(index) === (payload === undefined ? 'unreadable' : 'intact');
      fillTo(index, term);
      if (payload !== undefined) add({ index, term, payload }, isCertain || isUnconfirmed(payload));
      else {
        const isKnown = isCertain && index <= state.index;
        add({ index, term, payload: isKnown ? UNREADABLE_ENTRY : NOTHING }, isKnown);
      }
    }
    fillTo(state.index + 1, state.term);
    const base = { index: baseIndex, term: baseIndex === 0 ? 0 : state.term };
    const hardState = protocol.stateOfDamagedLog(salvaged.describeDamage(state.index));
    return { number: logNumber, base, hardState, entries };
  }

  #hardState({ logNumber, salvaged, state, summaries }: Repair, log: RaftLogSummary): HardState {
    if (salvaged.isHardStateKnown) return salvaged.hardState;
    const terms = [log.term, salvaged.hardState.term, ...[...summaries.values()].map(({ term }) => term)];
    // If the whole log is lost, only the checkpoint shows the term.
    const newest = Math.max(state.term, ...terms);
    if (this.#isDecidedByHand(logNumber)) return toRecoveredHardState(newest);
    return { term: newest + TERMS_SKIPPED, votedFor: '' };
  }

  #isDecidedByHand(logNumber: number): boolean {
    const group = this.#options.map?.groups.find(({ id }) => id === toGroupId(logNumber));
    return group !== undefined && hasManualFailover(group);
  }

  /** Resolves to undefined when no node has one of the entries (`missing`), or when a node that may have it does not answer. */
  async #entries(repair: Repair, log: RaftLogSummary): Promise<LogEntry[] | undefined> {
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
        const outcome = await this.#fetch(repair, { first: index, last, term });
        if (outcome === 'given') index--;
        else if (outcome === 'unknown') return undefined;
        else {
          repair.missing.push({ index, term });
          return undefined;
        }
      }
    }
    return entries;
  }

  /** Requests entries from the other nodes. Resolves to `unknown` if a member that may have them did not respond in time. */
  async #fetch(
    { logNumber, others, summaries, fetched }: Repair,
    span: TermSpan,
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

  async #fetchSummaries(repair: Repair, plan: PrimaryRepairPlan): Promise<void> {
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
    const { env, logger, directory } = this.#options;
    const nowMs = env.clock.monotonicMs();
    if (nowMs >= this.#giveUpAtMs && (await this.#isDispensable())) throw new LogAbandonedError();
    if (nowMs >= this.#reportAtMs) {
      this.#reportAtMs = nowMs + REPORT_MS;
      const advice = `if they are gone for good, stop this node and run \`quoin recover ${directory} --accept-loss\``;
      logger.warn(
        {
          group,
          waitsFor,
          ...missing,
          ...(waitsFor.length > 0 && this.#isDecidedByHand(group) ? { advice } : {}),
        },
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
    const { env, self, map, settings, elsewhere, credentials, address, cause } = this.#options;
    if (this.#repairClient !== undefined) return this.#repairClient;
    if (map === undefined) throw cause;
    const repairClient = new RepairClient({ env, self, map, settings, elsewhere, credentials, source: this });
    this.#repairClient = repairClient;
    await repairClient.open(address);
    return repairClient;
  }

  #createRepairError({ logNumber }: Repair, plan: PrimaryRepairPlan): QuoinError {
    const group = toGroupId(logNumber);
    return this.#createLossError(
      plan.kind === 'lost' ? `entry ${plan.index} of group ${group} is missing` : `group ${group}`,
    );
  }

  #createLossError(what: string, remedy = this.#options.cause.remedy): QuoinError {
    const { cause } = this.#options;
    const location = this.#salvage.regions.map(describeDamage).slice(0, 3).join('; ');
    return new QuoinError(
      'LOG_DAMAGED',
      `${cause.message} (${location}); ${what}, and no other node has it`,
      { cause, remedy },
    );
  }

  #warnOfWeakness(group: number): void {
    this.#options.logger.warn(
      { group },
      'the primary or most members of the group have lost the end of their logs: using the longest surviving log; acknowledged writes may be lost, so check recent ones',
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
      salvaged.isEndKnown &&
      salvaged.lastUnreadable(Number.POSITIVE_INFINITY) <= base &&
      salvaged.markIndex <= base + held.length &&
      held.every(({ index }, at) => index === base + 1 + at);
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
    // The other node would give up an entry that is named here and cannot be sent, although this state has it.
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
