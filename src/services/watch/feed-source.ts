/**
 * Serves the nodes that follow the changes of a bucket, this node included, from the histories of its replicas. A request for
 * which there are no changes is held (a long poll), so that the reader learns of the next one at once. The reader keeps its own
 * position, and nothing is queued for it here.
 *
 * A reader starts after everything that was acknowledged before, as a linearizable read would, and can request the same guarantee
 * later.
 */
import { LIMITS } from '../../base/limits.js';
import { KEY_HASH_END } from '../../base/slots.js';
import { TimeBudget } from '../../base/time-budget.js';
import type { Clock } from '../../env/env.js';
import type { KeyChangeRecord } from '../../keyspace/change.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { DataReplica } from '../../replication/log/replica/data-replica.js';
import type { ReplicatedLogs } from '../../replication/log/replicated-logs.js';
import type { FeedPosition } from '../../store/feed/change-feed.js';
import { sizeOfChange } from '../../store/feed/change-history.js';
import { HistoryBudget } from '../../store/feed/history-budget.js';
import type { FindValue } from '../../store/feed/large-values.js';
import type { SnapshotRecords } from '../../store/feed/snapshot-records.js';
import type { FeedRequest, FeedResponse } from './feed-codec.js';

/** How long history is kept. A watcher that was disconnected for less than this can resume from its position. */
const KEPT_MS = 300_000;
const AGE_EVERY_MS = 1000;
/** After this time a waiting reader is told that the log has advanced. With a recent position it can resume at a new member. */
const PROGRESS_MS = 200;
/** When reads take more than this share of the event loop's time, responses get shorter. No reader waits, so none times out. */
const SHARE = 0.5;
/** The fractions of a full response that a reader gets even then. */
const MIN_CHANGES_FRACTION = 1 / 8;
const MIN_SNAPSHOT_FRACTION = 1 / 64;

export function toRejection(number: number, outcome: 'gone' | 'refused'): FeedResponse {
  const position = { term: 0, version: 0 };
  return {
    number,
    outcome,
    position,
    ownsSlots: true,
    isComplete: false,
    slotImports: [],
    changes: [],
    snapshot: undefined,
  };
}

/** Looks up omitted values in the store. Each key is read once, however often it has changed. */
function createValueFinder({ machine }: DataReplica, bucketId: number): FindValue {
  const records = new Map<string, KeyChangeRecord | undefined>();
  return ({ keyHash, key, version }) => {
    const name = key.toString('latin1');
    if (!records.has(name)) {
      const found = machine.snapshotRecords(bucketId, keyHash, 1)?.records ?? [];
      records.set(
        name,
        found.find((record) => record.key.equals(key)),
      );
    }
    const record = records.get(name);
    return record?.version === version ? record.value : undefined;
  };
}

function noteAppliedTerm({ machine: { feed }, groupLog, appliedIndex }: DataReplica): void {
  if (!feed.knowsTerm) feed.noteTerm(Math.max(0, groupLog.term(appliedIndex)));
}

/**
 * Returns whether a reader at this position should get a response now. While slots are leaving, progress without changes counts too:
 * the reader needs it to follow them to their new group, and a group that has given away its last slot cannot be asked later.
 */
function hasChanges(
  { machine: { feed, slotTable } }: DataReplica,
  bucketId: number,
  after: FeedPosition,
): boolean {
  return feed.hasAfter(bucketId, after) || (slotTable.hasLeaving && feed.hasMovedSince(after));
}

/** Returns whether the bucket's keys live together in a slot that this group has never had, so that it has no change of them. */
function isUnrelated({ machine: { buckets, slotTable } }: DataReplica, bucketId: number): boolean {
  const slot = buckets.get(bucketId)?.slot;
  return slot !== undefined && !slotTable.slots.owns(slot) && slotTable.getLatestMigration(slot) === 0;
}

interface Waiting {
  readonly logNumber: number;
  readonly request: FeedRequest;
  readonly respond: (respond: FeedResponse) => void;
  readonly sinceMs: number;
}

export class FeedSource {
  readonly #logs: ReplicatedLogs;
  /** Held requests, by the requesting node and the request number. */
  readonly #waiting = new Map<string, Waiting>();
  readonly #budget: HistoryBudget;
  readonly #time: TimeBudget;
  readonly #prepared = new WeakSet<DataReplica>();
  /** The value of `replicasCreated` when replicas were last prepared. */
  #preparedCount = 0;
  #nextAgingMs = 0;

  constructor(logs: ReplicatedLogs, clock: Pick<Clock, 'monotonicMs'>) {
    this.#time = new TimeBudget(clock, SHARE);
    this.#logs = logs;
    this.#budget = new HistoryBudget(() =>
      [...logs.allData()].flatMap(({ machine }) => [...machine.feed.histories]),
    );
  }

  get hasNewReplicas(): boolean {
    return this.#logs.replicasCreated !== this.#preparedCount;
  }

  /**
   * Lets new replicas keep their changes before they apply entries, because the bucket may be watched already.
   * `hasLateLogs` says whether the cluster has logs that began after it was formed.
   */
  prepareReplicas(hasLateLogs: boolean): void {
    this.#preparedCount = this.#logs.replicasCreated;
    for (const replica of this.#logs.allData()) {
      if (this.#prepared.has(replica)) continue;
      this.#prepared.add(replica);
      const { machine, groupLog, isMember } = replica;
      const hasSlots = machine.slotTable.slots.ranges.length > 0;
      // A cluster that is just being formed has no watchers.
      if (!hasLateLogs && isMember && groupLog.lastIndex() === 0 && hasSlots) continue;
      machine.feed.keepAll();
      // A watcher may be at the end of the term in which the restored state was stored.
      noteAppliedTerm(replica);
    }
  }

  handleRequest(
    from: NodeId,
    logNumber: number,
    request: FeedRequest,
    nowMs: number,
    respond: (respond: FeedResponse) => void,
  ): void {
    const { number, bucketId, after, recordsFrom, waitMs, wantsSync, replaces } = request;
    this.#waiting.delete(`${from} ${replaces}`);
    const replica = this.#replica(logNumber);
    if (replica === undefined) {
      respond(toRejection(number, 'refused'));
      return;
    }
    const { feed } = replica.machine;
    feed.keep(bucketId, nowMs, this.#budget);
    if (number === 0) return;
    if (after === undefined || wantsSync)
      replica.awaitUpToDate({
        passed: () => respond(this.#read(logNumber, request)),
        refused: () => respond(toRejection(number, 'refused')),
      });
    else if (waitMs > 0 && recordsFrom === undefined && !hasChanges(replica, bucketId, after))
      this.#waiting.set(`${from} ${number}`, { logNumber, request, respond, sinceMs: nowMs });
    else respond(this.#read(logNumber, request));
  }

  #replica(logNumber: number): DataReplica | undefined {
    const replica = this.#logs.data(logNumber);
    return replica?.isMember === true && replica.isReady ? replica : undefined;
  }

  #read(logNumber: number, request: FeedRequest): FeedResponse {
    const replica = this.#replica(logNumber);
    let response = toRejection(request.number, 'refused');
    // A snapshot reads the store, which may be damaged.
    replica?.guard(() => {
      response = this.#time.run(() => this.#buildResponse(replica, request));
    });
    return response;
  }

  #buildResponse(replica: DataReplica, { number, bucketId, after, recordsFrom }: FeedRequest): FeedResponse {
    const { machine } = replica;
    const { feed } = machine;
    noteAppliedTerm(replica);
    const maxBytes = Math.ceil(
      LIMITS.maxChangesReadBytes * (this.#time.hasTime() ? 1 : MIN_CHANGES_FRACTION),
    );
    const found =
      after === undefined
        ? feed.end()
        : feed.read(bucketId, after, maxBytes, {
            findValue: createValueFinder(replica, bucketId),
          });
    const read =
      found === 'gone' && isUnrelated(replica, bucketId) ? { ...feed.end(), slotImports: [] } : found;
    if (read === 'gone') {
      const gone = toRejection(number, 'gone');
      const position = feed.findDivergence(after!) ?? gone.position;
      return { ...gone, position, isComplete: feed.isClearedAfter(bucketId, after!) };
    }
    if (read === 'behind') return toRejection(number, 'refused');
    const isComplete = read.position.version === machine.lastChange.version;
    const mayReadRecords = recordsFrom !== undefined && isComplete;
    return {
      ...read,
      number,
      outcome: 'read',
      isComplete,
      ownsSlots: machine.slotTable.slots.ranges.length > 0 || machine.slotTable.hasImported,
      snapshot: mayReadRecords ? this.#readSnapshot(replica, bucketId, recordsFrom) : undefined,
    };
  }

  #readSnapshot(
    { machine }: DataReplica,
    bucketId: number,
    fromKeyHash: number,
  ): SnapshotRecords | undefined {
    const records: KeyChangeRecord[] = [];
    const partBytes = LIMITS.maxChangesReadBytes * MIN_SNAPSHOT_FRACTION;
    let [nextKeyHash, sizeBytes] = [fromKeyHash, 0];
    do {
      const part = machine.snapshotRecords(bucketId, nextKeyHash, partBytes);
      if (part === undefined) break;
      records.push(...part.records);
      for (const record of part.records) sizeBytes += sizeOfChange(record);
      nextKeyHash = part.nextKeyHash;
    } while (nextKeyHash < KEY_HASH_END && sizeBytes < LIMITS.maxChangesReadBytes && this.#time.hasTime());
    return nextKeyHash === fromKeyHash ? undefined : { records, nextKeyHash };
  }

  /** Responds to the held requests for which there are changes. Called at the end of a loop iteration. */
  respondToChanged(): void {
    for (const [name, waiting] of this.#waiting) {
      const { logNumber, request } = waiting;
      const replica = this.#replica(logNumber);
      if (replica === undefined || hasChanges(replica, request.bucketId, request.after!))
        this.#respond(name, waiting);
    }
  }

  #respond(name: string, { logNumber, request, respond }: Waiting): void {
    this.#waiting.delete(name);
    respond(this.#read(logNumber, request));
  }

  tick(nowMs: number): void {
    for (const [name, waiting] of this.#waiting) {
      const { logNumber, request, sinceMs } = waiting;
      const hasMoved = this.#replica(logNumber)?.machine.feed.hasMovedSince(request.after!) !== false;
      if (nowMs - sinceMs >= (hasMoved ? PROGRESS_MS : request.waitMs)) this.#respond(name, waiting);
    }
    if (nowMs < this.#nextAgingMs) return;
    this.#nextAgingMs = nowMs + AGE_EVERY_MS;
    for (const { machine, isMember, isReady } of this.#logs.allData())
      if (machine.feed.isKept && isMember && isReady) machine.feed.age(nowMs - KEPT_MS);
  }

  /** Drops the requests of a reader whose process has ended. */
  forget(node: NodeId): void {
    for (const name of this.#waiting.keys()) if (name.startsWith(`${node} `)) this.#waiting.delete(name);
  }
}
