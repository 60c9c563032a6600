/**
 * This node's contribution to the backups of other nodes: cuts and copies of groups that it leads, and records of eventual
 * buckets that it holds.
 *
 * Reading records blocks the event loop, which clients need too. While there are clients, a node spends only a small fraction of
 * its time on it.
 *
 * Invariant: a copy that gets no further requests is discarded, and then costs nothing.
 */
import { type Codec, encode, record, rest, varint } from '../../base/codec.js';
import { QuoinError } from '../../base/errors.js';
import type { NodeId } from '../../protocol/log-core.js';
import type { DataReplica } from '../../replication/log/data-replica.js';
import { groupOfLog } from '../../replication/log/log-protocol.js';
import type { GroupCopy, RecordBlock } from '../../store/record-copies.js';
import type { BackupParts, Question } from './types.js';

const FORGOTTEN_AFTER_MS = 60_000;
/** Maximum number of concurrent copies on one node, because each slows down writes. */
const MAX_COPIES = 64;
/** After each read there is a pause for clients, which is longer than the read by this factor. */
const LEFT_TO_OTHERS = 25;
/** Above this request rate, clients would notice backup reads that are not throttled. */
const BUSY_REQUESTS_PER_SECOND = 50;

interface Taken {
  readonly copy: GroupCopy;
  lastAskedMs: number;
}

/** The next records of a copy, and its progress. */
interface NextBlock extends RecordBlock {
  readonly slotsLeft: number;
  readonly takenMoment: number;
}

export const nextBlock: Codec<NextBlock> = record({
  slotsLeft: varint,
  takenMoment: varint,
  moment: varint,
  records: varint,
  bytes: rest,
});

/** Means that no records are available now. */
const NO_BLOCK: RecordBlock = { moment: 0, records: 0, bytes: Buffer.alloc(0) };

export class BackupSource {
  readonly #parts: Pick<BackupParts, 'env' | 'logs' | 'eventual' | 'router'>;
  readonly #taken = new Map<string, Taken>();
  #lastLook = { atMs: 0, requests: 0 };

  constructor(parts: Pick<BackupParts, 'env' | 'logs' | 'eventual' | 'router'>) {
    this.#parts = parts;
  }

  async answer(from: NodeId, question: Question): Promise<Buffer> {
    switch (question.ask) {
      case 'hold':
        return this.#hold(question.run, question.group, question.forMs);
      case 'cut':
        return await this.#cut(question);
      case 'mark':
        return await this.#mark(question);
      case 'end':
        return this.#end(question.run, question.group);
      case 'next':
        return await this.#paced(() => this.#next(question.run, question.group));
      case 'slots':
        return await this.#paced(() => {
          const records = this.#parts.eventual.readSlots(from, question.bucket, question.from, question.to);
          if (records === undefined)
            throw new QuoinError('STARTING', 'this node cannot answer for these keys');
          return records;
        });
    }
  }

  #replica(group: number): DataReplica {
    const replica = this.#parts.logs.data(group);
    if (replica === undefined)
      throw new QuoinError('NOT_LEADER', `this node does not lead group ${groupOfLog(group)}`);
    return replica;
  }

  #cutLog(
    replica: DataReplica,
    { run, pauseMs }: { readonly run: string; readonly pauseMs: number | undefined },
    done: (aheadMs: number | undefined) => void,
  ): void {
    if (pauseMs === undefined) replica.cut(run, done);
    else replica.cutOpenly(pauseMs, done);
  }

  #hold(run: string, group: number, forMs: number): Buffer {
    if (this.#taken.size >= MAX_COPIES)
      throw new QuoinError('OVERLOADED', 'too many backups are being made at the same time');
    if (!this.#replica(group).holdWrites(run, forMs))
      throw new QuoinError('NOT_LEADER', `group ${groupOfLog(group)} cannot hold its writes now`);
    return Buffer.alloc(0);
  }

  #cut({ run, group, buckets, follows, pauseMs }: Extract<Question, { ask: 'cut' }>): Promise<Buffer> {
    const replica = this.#replica(group);
    return new Promise((resolve, reject) => {
      this.#cutLog(replica, { run, pauseMs }, (aheadMs) => {
        if (aheadMs === undefined) {
          reject(
            new QuoinError(
              'NOT_LEADER',
              `group ${groupOfLog(group)} was not ready in time, or has another leader`,
            ),
          );
          return;
        }
        const copy = replica.machine.beginCopy(new Set(buckets), aheadMs, follows);
        this.#taken.set(nameOf(run, group), { copy, lastAskedMs: this.#parts.env.clock.monotonicMs() });
        resolve(Buffer.from(JSON.stringify(copy.slots), 'utf8'));
      });
    });
  }

  /** Makes another cut. The response contains the slots that the group owns now. */
  #mark({ run, group, moment, pauseMs }: Extract<Question, { ask: 'mark' }>): Promise<Buffer> {
    const replica = this.#replica(group);
    return new Promise((resolve, reject) => {
      this.#cutLog(replica, { run, pauseMs }, (aheadMs) => {
        const copy = this.#taken.get(nameOf(run, group))?.copy;
        if (aheadMs === undefined || copy === undefined) {
          reject(
            new QuoinError(
              'NOT_LEADER',
              `group ${groupOfLog(group)} was not ready in time, or has another leader`,
            ),
          );
          return;
        }
        copy.mark(moment);
        resolve(Buffer.from(JSON.stringify(replica.machine.slotTable.ownedHere()), 'utf8'));
      });
    });
  }

  #end(run: string, group: number): Buffer {
    this.#parts.logs.data(group)?.releaseWrites(run);
    this.#forget(nameOf(run, group));
    return Buffer.alloc(0);
  }

  #forget(name: string): void {
    const taken = this.#taken.get(name);
    if (taken !== undefined) this.#parts.logs.copies.end(taken.copy);
    this.#taken.delete(name);
  }

  #next(run: string, group: number): Buffer {
    const taken = this.#taken.get(nameOf(run, group));
    if (taken === undefined)
      throw new QuoinError('BACKUP_FAILED', 'the node has restarted, or dropped the copy after an idle time');
    taken.lastAskedMs = this.#parts.env.clock.monotonicMs();
    const { copy } = taken;
    const block = copy.take();
    if (copy.failure !== undefined) throw new QuoinError('BACKUP_FAILED', copy.failure);
    const { slotsLeft, takenMoment } = copy;
    return encode(nextBlock, { slotsLeft, takenMoment: Math.max(0, takenMoment), ...(block ?? NO_BLOCK) });
  }

  /** Reads, then delays the response to leave enough time for clients. */
  async #paced(read: () => Buffer): Promise<Buffer> {
    const { clock } = this.#parts.env;
    const startMs = clock.monotonicMs();
    const answer = read();
    const tookMs = clock.monotonicMs() - startMs;
    if (tookMs > 0 && this.#isBusy(startMs))
      await new Promise<void>((resolve) => {
        clock.setTimer(tookMs * LEFT_TO_OTHERS, resolve);
      });
    return answer;
  }

  #isBusy(nowMs: number): boolean {
    const { atMs, requests: before } = this.#lastLook;
    const requests = this.#parts.router.requests;
    this.#lastLook = { atMs: nowMs, requests };
    return (requests - before) * 1000 > BUSY_REQUESTS_PER_SECOND * (nowMs - atMs);
  }

  tick(nowMs: number): void {
    for (const [name, { lastAskedMs }] of this.#taken)
      if (nowMs - lastAskedMs > FORGOTTEN_AFTER_MS) this.#forget(name);
  }
}

function nameOf(run: string, group: number): string {
  return `${run}/${group}`;
}
