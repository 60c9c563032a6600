/**
 * Makes one backup, on any node: a stream of chunks (`format.ts`), as fast as the client reads them.
 *
 * Linearizable buckets come from copies that all groups have started at one moment (`group-copies.ts`). For eventual buckets,
 * each slot is read from enough replicas that every acknowledged write is among the records.
 *
 * A stream that follows the cluster does not end. It continues with all changes of linearizable buckets, and with further
 * moments.
 *
 * Invariants:
 * - missing data ends the stream with a failure, never with a regular end;
 * - at most one request per group is in flight;
 * - when a moment is written to the stream, everything that belongs to it has already been sent.
 */
import { ByteWriter } from '../../base/encoding/bytes.js';
import { asError, QuoinError } from '../../base/errors.js';
import { SLOT_COUNT } from '../../base/slots.js';
import { keepsLogsFor } from '../../cluster/logs.js';
import type { ClusterMap } from '../../cluster/map.js';
import { getReplication } from '../../keyspace/replication-kinds/index.js';
import type { BucketDescription } from '../../keyspace/types.js';
import type { NodeId } from '../../protocol/log-core.js';
import { haveEveryWrite, mergeResponses } from '../../replication/quorum/slot-reading.js';
import { FOLLOWED, type RecordBlock, writeCopiedRecord } from '../../store/machine/record-copies.js';
import type { BackupCalls } from './calls.js';
import { BackupEncoder } from './format.js';
import { GroupCopies, type GroupPart } from './group-copies.js';
import type { BackupCall, BackupParts } from './types.js';
import { UnfinishedRestores } from './unfinished-restores.js';
import { WallTimes } from './wall-times.js';

const RESPONSE_TIMEOUT_MS = 15_000;
/** How long the search for enough replicas of a slot may take. */
const SEARCH_TIMEOUT_MS = 30_000;
const PAUSE_MS = 20;
/** Polling interval for changes. After a response larger than `MANY_BYTES`, the next request is sent at once. */
const FOLLOW_MS = 100;
const MANY_BYTES = 64 * 1024;

export interface BackupRequest {
  /** Names of buckets; undefined: all buckets. */
  readonly buckets?: readonly string[] | undefined;
  /** If set, the backup follows the cluster and writes a restore point (a moment) at this interval. */
  readonly everyMs?: number | undefined;
}

export interface BackupProgress {
  /** Undefined for a backup of all buckets. */
  readonly buckets: readonly string[] | undefined;
  /** The fraction that has been read, from 0 to 1. */
  readonly doneShare: number;
  /** Whether the backup keeps streaming changes indefinitely. */
  readonly isFollowing: boolean;
}

/** Returns whether the bucket's records are in the groups' logs. A bucket has no logs before its first use. */
function isLogged(map: ClusterMap, bucket: BucketDescription): boolean {
  return getReplication(bucket).linearizable && keepsLogsFor(map, bucket.replication);
}

function chosenBuckets(map: ClusterMap, names: readonly string[] | undefined): BucketDescription[] {
  if (names === undefined) return [...map.buckets];
  return [...new Set(names)].map((name) => {
    const bucket = map.buckets.find((candidate) => candidate.name === name);
    if (bucket === undefined) throw new QuoinError('UNKNOWN_BUCKET', `no bucket '${name}'`);
    return bucket;
  });
}

export class BackupRun {
  readonly #parts: BackupParts;
  readonly #calls: BackupCalls;
  readonly #request: BackupRequest;
  readonly #encoder: BackupEncoder;
  readonly #copies: GroupCopies;
  readonly #wallTimes: WallTimes;
  readonly #restores = new UnfinishedRestores();
  /** Number of slots read so far, summed over all buckets, and the total number to read. */
  #done = 0;
  #total = 0;
  /** The part of `#total` that belongs to linearizable buckets. */
  #copied = 0;

  constructor(parts: BackupParts, calls: BackupCalls, request: BackupRequest) {
    this.#parts = parts;
    this.#encoder = new BackupEncoder(parts.level);
    this.#calls = calls;
    this.#request = request;
    this.#copies = new GroupCopies(parts, calls, this.#follows);
    this.#wallTimes = new WallTimes(parts, this.#follows);
  }

  /** Cluster time. */
  get #timeMs(): number {
    return this.#parts.time.at(this.#parts.env.clock.monotonicMs());
  }

  get progress(): BackupProgress {
    const doneShare = this.#total === 0 ? 0 : Math.min(1, this.#done / this.#total);
    return { buckets: this.#request.buckets, doneShare, isFollowing: this.#follows };
  }

  get #follows(): boolean {
    return this.#request.everyMs !== undefined;
  }

  /** A failure before the first chunk rejects. A later failure ends the stream with a chunk that contains the reason. */
  async *stream(): AsyncGenerator<Buffer, void, undefined> {
    const map = this.#parts.known.current;
    if (map === undefined) throw new QuoinError('STARTING', 'the node does not know its cluster yet');
    const buckets = chosenBuckets(map, this.#request.buckets);
    const linearizable = buckets.filter((bucket) => isLogged(map, bucket));
    const eventual = buckets.filter((bucket) => !getReplication(bucket).linearizable);
    if (this.#follows && linearizable.length === 0)
      throw new QuoinError('NOT_SUPPORTED', 'only linearizable buckets that have been used can be followed');
    this.#copied = SLOT_COUNT * new Set(linearizable.map(({ replication }) => replication)).size;
    this.#total = SLOT_COUNT * eventual.length + this.#copied;
    const loggedIds = this.#linearizableIds();
    const startedAtMs = Math.floor(this.#timeMs);
    try {
      if (linearizable.length > 0) await this.#copies.begin(linearizable);
      const atMs = this.#wallTimes.toWallMs(linearizable.length > 0 ? this.#copies.atMs : startedAtMs);
      const id = this.#parts.env.random.hex(8);
      const { everyMs } = this.#request;
      const quoin = this.#parts.level.release.version;
      const every = everyMs === undefined ? {} : { everyMs };
      const { versions } = this.#copies;
      yield* this.#encoder.metadata({
        id,
        cluster: map.clusterName,
        quoin,
        atMs,
        buckets,
        versions,
        ...every,
      });
      try {
        yield* this.#copiedRecords();
        const unverified = this.#copies.listUnverified(linearizable);
        if (!this.#follows) this.#copies.end();
        for (const bucket of eventual) {
          const isDamaged = yield* this.#merged(bucket);
          unverified.push({ name: bucket.name, reason: isDamaged ? 'damaged' : 'eventual' });
        }
        unverified.push(...this.#restores.listAt(0, buckets));
        if (everyMs === undefined) yield* this.#encoder.end(unverified);
        else {
          yield* this.#encoder.moment({ moment: 0, atMs, versions, unverified });
          yield* this.#changes(everyMs, buckets, loggedIds);
        }
      } catch (error) {
        const { message } = asError(error);
        yield* this.#encoder.failure({
          code: error instanceof QuoinError ? error.code : 'INTERNAL',
          message,
        });
      }
    } finally {
      this.#copies.end();
    }
  }

  // Linearizable buckets

  async *#copiedRecords(): AsyncGenerator<Buffer, void, undefined> {
    const copies = this.#copies;
    const next = (part: GroupPart): Promise<RecordBlock> => {
      const block = this.#readBase(part);
      // The client may stop reading before this response is awaited.
      block.catch(() => undefined);
      return block;
    };
    // Each group's next block is requested while the previous one is being written.
    const pending = new Map(copies.parts.map((part) => [part, next(part)]));
    while (pending.size > 0) {
      for (const [part, response] of pending) {
        const block = await response;
        this.#done = this.#copied - copies.slotsLeft;
        if (this.#isLastOfBase(part, block)) pending.delete(part);
        else pending.set(part, next(part));
        yield* this.#block(block);
      }
    }
  }

  #isLastOfBase({ slotsLeft }: GroupPart, { records }: RecordBlock): boolean {
    return slotsLeft === 0 && (records === 0 || this.#follows);
  }

  async #readBase(part: GroupPart): Promise<RecordBlock> {
    const block = await this.#copies.next(part);
    if (this.#isLastOfBase(part, block)) await this.#copies.verify(part);
    else if (block.records === 0)
      throw new QuoinError(
        'BACKUP_FAILED',
        `node ${part.node} has ended its copy with ${part.slotsLeft} slots left`,
      );
    return block;
  }

  #block(block: RecordBlock): Buffer[] {
    const { moment, records, bytes } = this.#wallTimes.convertRecords(block, this.#restores);
    if (records === 0) return [];
    const doneShare = this.#done / this.#total;
    return this.#follows
      ? this.#encoder.changes(doneShare, moment, records, bytes)
      : this.#encoder.records(doneShare, records, bytes);
  }

  /** Ends only with an error, or when the client stops reading. */
  async *#changes(
    everyMs: number,
    firstBuckets: readonly BucketDescription[],
    firstLoggedIds: string,
  ): AsyncGenerator<Buffer, void, undefined> {
    const { env } = this.#parts;
    const copies = this.#copies;
    let nextMs = env.clock.monotonicMs();
    /** A moment that was found but not yet written, because some of its changes still have to be read. */
    let found: number | undefined;
    for (;;) {
      if (found === undefined && env.clock.monotonicMs() >= nextMs) {
        nextMs = env.clock.monotonicMs() + everyMs;
        found = await copies.mark();
      }
      for (const part of copies.parts)
        for (let isMore = true; isMore;) {
          const block = await copies.next(part);
          isMore = block.bytes.length >= MANY_BYTES;
          yield* this.#block(block);
        }
      const moment = found;
      if (moment !== undefined && copies.parts.every(({ takenMoment }) => takenMoment >= moment)) {
        await Promise.all(copies.parts.map((part) => copies.verify(part)));
        const changedBuckets = this.#findChanged(firstBuckets);
        const changes = changedBuckets.length === 0 ? {} : { changedBuckets };
        const atMs = this.#wallTimes.toWallMs(copies.atMs);
        const restoring = this.#restores.listAt(moment, firstBuckets);
        const unverified = restoring.length === 0 ? undefined : restoring;
        yield* this.#encoder.moment({ moment, atMs, versions: copies.versions, unverified, ...changes });
        found = undefined;
      }
      if (this.#linearizableIds() !== firstLoggedIds)
        throw new QuoinError('BACKUP_FAILED', 'buckets were created or dropped');
      await copies.sleep(Math.min(FOLLOW_MS, everyMs));
    }
  }

  /** Returns the current descriptions of the linearizable buckets that have changed. */
  #findChanged(before: readonly BucketDescription[]): BucketDescription[] {
    const texts = new Map(before.map((bucket) => [bucket.id, JSON.stringify(bucket)]));
    return (this.#parts.known.current?.buckets ?? []).filter(
      (bucket) =>
        getReplication(bucket).linearizable &&
        texts.has(bucket.id) &&
        texts.get(bucket.id) !== JSON.stringify(bucket),
    );
  }

  #linearizableIds(): string {
    const map = this.#parts.known.current;
    return map === undefined ? '' : map.buckets.flatMap((one) => (isLogged(map, one) ? one.id : [])).join();
  }

  // Eventual buckets

  /** Returns whether damage has destroyed records of the bucket. */
  async *#merged(bucket: BucketDescription): AsyncGenerator<Buffer, boolean, undefined> {
    let isDamaged = false;
    let slot = 0;
    while (slot < SLOT_COUNT) {
      const { nextSlot, records, hasLoss } = await this.#readSlots(bucket, slot);
      isDamaged ||= hasLoss;
      this.#done += nextSlot - slot;
      slot = nextSlot;
      const writer = new ByteWriter(4096);
      let count = 0;
      for (const record of records) {
        if (this.#follows) writer.u8(FOLLOWED.base);
        writeCopiedRecord(writer, bucket.id, record.key, record);
        count++;
        // A slot may be of any size, but a reader of the backup holds a whole chunk in memory.
        if (writer.lengthBytes < MANY_BYTES) continue;
        yield* this.#block({ moment: 0, records: count, bytes: writer.take() });
        count = 0;
      }
      yield* this.#block({ moment: 0, records: count, bytes: writer.take() });
    }
    return isDamaged;
  }

  async #readSlots(
    { id, name }: BucketDescription,
    slot: number,
  ): Promise<ReturnType<typeof mergeResponses>> {
    const { env } = this.#parts;
    const untilMs = env.clock.monotonicMs() + SEARCH_TIMEOUT_MS;
    for (;;) {
      const quorum = this.#parts.known.current?.buckets.find((bucket) => bucket.id === id)?.quorum;
      if (quorum === undefined)
        throw new QuoinError('BACKUP_FAILED', `bucket '${name}' was dropped while it was copied`);
      const replicas = this.#parts.eventual.replicasAt(slot, id);
      let end = slot + 1;
      while (end < SLOT_COUNT && this.#parts.eventual.replicasAt(end, id) === replicas) end++;
      const responses = new Map<NodeId, Buffer>();
      let problem = '';
      await Promise.all(
        replicas.members.map(async (node) => {
          try {
            const request: BackupCall = { ask: 'slots', bucket: id, from: slot, to: end };
            responses.set(node, await this.#calls.send(node, request, RESPONSE_TIMEOUT_MS));
          } catch (error) {
            problem = asError(error).message;
          }
        }),
      );
      if (haveEveryWrite(replicas, new Set(responses.keys()), quorum))
        return mergeResponses([...responses.values()], quorum.flushedThrough ?? 0, this.#timeMs);
      if (env.clock.monotonicMs() >= untilMs)
        throw new QuoinError(
          'QUORUM_UNREACHABLE',
          `too few replicas of bucket '${name}' answer to be sure of all its keys: ${problem}`,
        );
      await this.#copies.sleep(PAUSE_MS);
    }
  }
}
