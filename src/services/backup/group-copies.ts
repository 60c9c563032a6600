/**
 * Copies all logs of all groups for one backup. The copies start at the same moment (`replication/log/replica/write-hold.ts`) and are
 * then read block by block. Copies that follow the cluster are cut again at later moments.
 *
 * Invariant: for each replication every slot is in exactly one copy at each moment, or else the moment is not used.
 */
import { decode } from '../../base/encoding/codec.js';
import { asError, QuoinError } from '../../base/errors.js';
import { SLOT_COUNT } from '../../base/slots.js';
import { findReplication } from '../../keyspace/replication-kinds/index.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { RecordBlock } from '../../store/machine/record-copies.js';
import type { BackupCalls } from './calls.js';
import type { UnverifiedBucket } from './format.js';
import { nextBlock } from './source.js';
import type { BackupCall, BackupCopyReport, BackupParts } from './types.js';

/** All groups usually hold their writes within a few milliseconds. */
const FIRST_HOLD_MS = 50;
const MAX_HOLD_MS = 1000;
const CUT_TIMEOUT_MS = 5000;
/** The fraction of the pause that is relied on, because the clocks of other nodes may run faster than this one's. */
const PAUSE_USED = 0.8;
const RESPONSE_TIMEOUT_MS = 15_000;
/** How long the search for a common moment may take. */
const SEARCH_TIMEOUT_MS = 30_000;
const PAUSE_MS = 20;

type CopiesParts = Pick<BackupParts, 'env' | 'known' | 'leaders' | 'logs' | 'time'>;

export interface GroupPart {
  /** The number of the group's log. */
  readonly group: number;
  readonly replication: string;
  readonly node: NodeId;
  slotsLeft: number;
  /** All changes up to this moment have been read. */
  takenMoment: number;
  receivedRecords: number;
  /** The latest report of the source. */
  report?: BackupCopyReport;
}

function toSlotsKey(slots: readonly number[]): string {
  return slots.join();
}

/** Thrown when a group's leader or slots have changed, so that the copies can no longer be followed. */
class GroupsChangedError extends Error {}

export class GroupCopies {
  readonly #node: CopiesParts;
  readonly #calls: BackupCalls;
  readonly #follows: boolean;
  /** Identifies the holds and the copies. Each attempt uses a new value. */
  #run = '';
  parts: readonly GroupPart[] = [];
  /** The slots of each part at the start. */
  #tags: readonly string[] = [];
  #moment = 0;
  /** The last common moment that was found. */
  atMs = 0;

  constructor(node: CopiesParts, calls: BackupCalls, follows: boolean) {
    this.#node = node;
    this.#calls = calls;
    this.#follows = follows;
  }

  get slotsLeft(): number {
    return this.parts.reduce((sum, { slotsLeft }) => sum + slotsLeft, 0);
  }

  /** Finds a moment at which all groups make a cut and every slot is in exactly one of them. */
  async begin(buckets: readonly BucketDescription[]): Promise<void> {
    const run = (): string => this.#run;
    const follows = this.#follows;
    await this.#until(async (holdMs) => {
      this.end();
      this.#run = this.#node.env.random.hex(8);
      this.parts = this.#leaders(new Set(buckets.map(({ replication }) => replication)));
      const responses = await this.#cut(holdMs, ({ group }, pauseMs) => ({
        ask: 'cut',
        pauseMs,
        run: run(),
        group,
        buckets: buckets.map(({ id }) => id),
        follows,
      }));
      for (const [index, slots] of responses.entries()) this.parts[index]!.slotsLeft = slots.length;
      this.#tags = responses.map(toSlotsKey);
      await Promise.all(this.parts.map((part) => this.verify(part)));
    }, 'no moment was found at which all groups of nodes agree');
  }

  /**
   * Finds the next moment, and resolves to its number. A failed attempt may have cut some groups, so its number is not used
   * again. Rejects when a group has changed its leader or its slots.
   */
  async mark(): Promise<number> {
    await this.#until(async (holdMs) => {
      if (this.parts.some(({ group, node }) => this.#node.leaders.of(group) !== node))
        throw new GroupsChangedError('a group has another leader');
      const moment = ++this.#moment;
      const slots = await this.#cut(holdMs, ({ group }, pauseMs) => ({
        ask: 'mark',
        run: this.#run,
        group,
        moment,
        pauseMs,
      }));
      if (slots.some((owned, index) => toSlotsKey(owned) !== this.#tags[index]))
        throw new GroupsChangedError('slots have moved from group to group');
    }, 'no further moment was found');
    return this.#moment;
  }

  async #until(attempt: (holdMs: number) => Promise<void>, failureMessage: string): Promise<void> {
    const { env } = this.#node;
    const untilMs = env.clock.monotonicMs() + SEARCH_TIMEOUT_MS;
    for (let holdMs = FIRST_HOLD_MS; ; holdMs = Math.min(MAX_HOLD_MS, holdMs * 2))
      try {
        await attempt(holdMs);
        return;
      } catch (error) {
        const { message } = asError(error);
        if (env.clock.monotonicMs() >= untilMs || error instanceof GroupsChangedError)
          throw new QuoinError('BACKUP_FAILED', `${failureMessage}: ${message}`, { cause: error });
        // Writes are held for at most a tenth of the time.
        await this.sleep(PAUSE_MS + holdMs * (9 + env.random.float()));
      }
  }

  #leaders(replications: ReadonlySet<string>): GroupPart[] {
    const map = this.#node.known.current;
    const parts: GroupPart[] = [];
    for (const { id } of map?.groups ?? [])
      for (const replication of replications) {
        if (id === 0) continue;
        const group = this.#node.logs.getLogNumber(id, replication);
        const node = this.#node.leaders.of(group);
        if (node !== undefined)
          parts.push({ group, replication, node, slotsLeft: 0, takenMoment: 0, receivedRecords: 0 });
        else if (map?.slotOwners.includes(id) === true)
          throw new QuoinError('NO_LEADER', `group ${id} has no leader for ${replication} buckets`);
      }
    return parts;
  }

  /** Resolves to the slots of each part. */
  async #cut(
    holdMs: number,
    request: (part: GroupPart, pauseMs: number | undefined) => BackupCall,
  ): Promise<readonly (readonly number[])[]> {
    const run = this.#run;
    const { clock } = this.#node.env;
    const open = this.parts.filter(({ replication }) => findReplication(replication)?.hasManyProposers);
    const held = this.parts.filter((part) => !open.includes(part));
    await this.#all(held, ({ group }) => ({ ask: 'hold', run, group, forMs: holdMs }), holdMs);
    const beganMs = clock.monotonicMs();
    const atMs = this.#node.time.at(clock.monotonicMs());
    const owned = new Map<GroupPart, readonly number[]>();
    const cut = async (parts: readonly GroupPart[], pauseMs: number | undefined): Promise<void> => {
      const responses = await this.#all(parts, (part) => request(part, pauseMs), CUT_TIMEOUT_MS);
      for (const [index, response] of responses.entries())
        owned.set(parts[index]!, JSON.parse(response.toString('utf8')) as number[]);
    };
    await cut(open, holdMs);
    await cut(held, undefined);
    // The pause may have ended, so the members of these logs may already be replying to clients again.
    if (open.length > 0 && clock.monotonicMs() - beganMs > holdMs * PAUSE_USED)
      throw new QuoinError('TIMEOUT', 'the logs of all groups were not cut in time');
    const responses = this.parts.map((part) => owned.get(part)!);
    const seen = new Map(this.parts.map(({ replication }) => [replication, new Uint8Array(SLOT_COUNT)]));
    for (const [index, slots] of responses.entries()) {
      const counts = seen.get(this.parts[index]!.replication)!;
      for (const slot of slots) counts[slot]!++;
    }
    // A slot that is moving between groups may be in none of them.
    for (const counts of seen.values())
      if (!counts.every((count) => count === 1))
        throw new QuoinError('NOT_LEADER', 'slots are moving from group to group');
    this.atMs = Math.floor(atMs);
    return responses;
  }

  #all(
    parts: readonly GroupPart[],
    request: (part: GroupPart) => BackupCall,
    timeoutMs: number,
  ): Promise<Buffer[]> {
    return Promise.all(parts.map((part) => this.#calls.send(part.node, request(part), timeoutMs)));
  }

  /** Returns the next records of a part. An empty block means that none are available now. */
  async next(part: GroupPart): Promise<RecordBlock> {
    const request: BackupCall = { ask: 'next', run: this.#run, group: part.group };
    const response = await this.#calls.send(part.node, request, RESPONSE_TIMEOUT_MS);
    const { slotsLeft, takenMoment, ...block } = decode(nextBlock, response);
    part.slotsLeft = slotsLeft;
    part.takenMoment = takenMoment;
    part.receivedRecords += block.records;
    return block;
  }

  /** Requests the report of a part, and rejects unless all that its source has sent has arrived. No `next` may be in flight. */
  async verify(part: GroupPart): Promise<void> {
    const request: BackupCall = { ask: 'report', run: this.#run, group: part.group };
    const response = await this.#calls.send(part.node, request, RESPONSE_TIMEOUT_MS);
    part.report = JSON.parse(response.toString('utf8')) as BackupCopyReport;
    if (part.report.records !== part.receivedRecords)
      throw new QuoinError(
        'BACKUP_FAILED',
        `node ${part.node} has sent ${part.report.records} records, but ${part.receivedRecords} have arrived`,
      );
  }

  /** The highest reported version for each replication, or undefined if the sources do not report. */
  get versions(): Record<string, number> | undefined {
    const versions: Record<string, number> = {};
    for (const { replication, report } of this.parts) {
      if (report === undefined) return undefined;
      versions[replication] = Math.max(versions[replication] ?? 0, report.version);
    }
    return versions;
  }

  /** Returns those of the copied buckets that their sources have not verified. */
  listUnverified(buckets: readonly BucketDescription[]): UnverifiedBucket[] {
    const damaged = new Set(this.parts.flatMap(({ report }) => report?.damagedBuckets ?? []));
    return buckets.filter(({ id }) => damaged.has(id)).map(({ name }) => ({ name, reason: 'damaged' }));
  }

  end(): void {
    const { parts } = this;
    this.parts = [];
    // A node that does not receive this message forgets the copy after a while.
    for (const { group, node } of parts)
      this.#calls.send(node, { ask: 'end', run: this.#run, group }, CUT_TIMEOUT_MS).catch(() => undefined);
  }

  sleep(delayMs: number): Promise<void> {
    return new Promise((resolve) => {
      this.#node.env.clock.setTimer(delayMs, resolve);
    });
  }
}
