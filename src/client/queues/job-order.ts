/**
 * The order of the jobs that share a key (`orderedBy`). It is a doubly linked list of plain keys, because a transaction that reads a
 * collection conflicts with each write to it: a busy producer would keep a key's first job from completing.
 *
 *   queue:NAME:ordered:link:ID    a job's key and neighbours, as JSON. The job's record cannot hold them, since a start drops unknown fields
 *   queue:NAME:ordered:last:KEY   the id of a key's last job
 *   queue:NAME:ordered:blocked    a sorted set of the ids that have a predecessor. Only counts and listings read it
 *
 * Invariants:
 * - the jobs of a key are linked in the order of their commits, because each `join` reads and writes the key's last id;
 * - a job with a predecessor is *blocked*: its record is ready, but it has no delivery;
 * - the commit that removes a key's first job delivers the next one.
 */
import { QuoinError } from '../../base/errors.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import { encodeTuple, toKeyScalar } from '../tables/tuples.js';
import type { ApplicationClock } from '../timers.js';
import type { TransactionBuffer } from '../transactions/buffer.js';

/** Jobs of one key that are added within a millisecond get scores this far apart, so that they are listed in their order. */
const SCORE_STEP = 0.001;

interface JobLink {
  readonly key: string;
  /** The ticket of the delivery that the job gets when its predecessor is gone. */
  readonly ticket: string;
  readonly score: number;
  readonly previous?: string | undefined;
  readonly next?: string | undefined;
}

interface OrderedLane {
  readonly bucket: { readonly clock: ApplicationClock };
  toKey(part: 'blocked' | `link:${string}` | `last:${string}`): string;
  deliver(buffer: TransactionBuffer, id: string, ticket: string): void;
}

/** Returns the encoded key of a job. Throws WRONG_ARGUMENTS if it has none. */
export function toOrderKey(queue: string, field: string, value: unknown): string {
  const key = (value as Readonly<Record<string, unknown>> | null | undefined)?.[field];
  if (toKeyScalar(key) !== undefined) return encodeTuple([key]);
  throw new QuoinError(
    'WRONG_ARGUMENTS',
    `queue '${queue}' is ordered by '${field}', so that field of a job must be text, a number, a boolean or a date`,
  );
}

/** A key that other code has overwritten counts as missing, so that the jobs around it can still be completed or deleted. */
async function readText(buffer: TransactionBuffer, key: string): Promise<string | undefined> {
  try {
    return (await buffer.read(key))?.value.toString('utf8');
  } catch (error) {
    if (hasErrorCode(error, 'WRONG_TYPE')) return undefined;
    throw error;
  }
}

function parseLink(text: string): JobLink | undefined {
  try {
    const link = JSON.parse(text) as JobLink;
    const hasTexts = [link.key, link.ticket, link.previous ?? '', link.next ?? ''].every(
      (field) => typeof field === 'string',
    );
    return hasTexts && Number.isFinite(link.score) ? link : undefined;
  } catch {
    return undefined;
  }
}

export class JobOrder {
  readonly #lane: OrderedLane;

  constructor(lane: OrderedLane) {
    this.#lane = lane;
  }

  /** Appends a job to its key, unless it has a position there. Returns the ticket for its record if it is blocked. */
  async join(buffer: TransactionBuffer, id: string, key: string): Promise<string | undefined> {
    const { clock } = this.#lane.bucket;
    const lastKey = this.#lane.toKey(`last:${key}`);
    const [earlier, lastId] = await Promise.all([this.#read(buffer, id), readText(buffer, lastKey)]);
    if (earlier?.key === key) return await this.findBlockedTicket(buffer, id);
    if (earlier !== undefined) await this.leave(buffer, id);
    const last = await this.#read(buffer, lastId);
    const link = { key, ticket: clock.runtime.createUniqueId(), score: clock.wallMs() };
    buffer.set(lastKey, Buffer.from(id), 0);
    if (lastId === undefined || last?.key !== key) {
      this.#write(buffer, id, link);
      return undefined;
    }
    const score = Math.max(link.score, last.score + SCORE_STEP);
    this.#write(buffer, lastId, { ...last, next: id });
    this.#write(buffer, id, { ...link, score, previous: lastId });
    buffer.addCommand(this.#lane.toKey('blocked'), 'ZADD', [String(score), id]);
    return link.ticket;
  }

  /** Returns whether the job had a position. */
  async leave(buffer: TransactionBuffer, id: string): Promise<boolean> {
    const link = await this.#read(buffer, id);
    if (link === undefined) return false;
    const [previous, next] = await Promise.all([
      this.#read(buffer, link.previous),
      this.#read(buffer, link.next),
    ]);
    const [previousId, nextId] = [previous && link.previous, next && link.next];
    const [blockedKey, lastKey] = [this.#lane.toKey('blocked'), this.#lane.toKey(`last:${link.key}`)];
    buffer.delete(this.#lane.toKey(`link:${id}`));
    if (link.previous !== undefined) buffer.addCommand(blockedKey, 'ZREM', [id]);
    if (previous !== undefined) this.#write(buffer, previousId!, { ...previous, next: nextId });
    if (next === undefined) {
      if (previousId === undefined) buffer.delete(lastKey);
      else buffer.set(lastKey, Buffer.from(previousId), 0);
      return true;
    }
    this.#write(buffer, nextId!, { ...next, previous: previousId });
    if (previous === undefined) {
      buffer.addCommand(blockedKey, 'ZREM', [nextId!]);
      this.#lane.deliver(buffer, nextId!, next.ticket);
    }
    return true;
  }

  /** Returns undefined unless the job is blocked. */
  async findBlockedTicket(buffer: TransactionBuffer, id: string): Promise<string | undefined> {
    const link = await this.#read(buffer, id);
    return link?.previous === undefined ? undefined : link.ticket;
  }

  async #read(buffer: TransactionBuffer, id: string | undefined): Promise<JobLink | undefined> {
    const text = id === undefined ? undefined : await readText(buffer, this.#lane.toKey(`link:${id}`));
    return text === undefined ? undefined : parseLink(text);
  }

  #write(buffer: TransactionBuffer, id: string, link: JobLink): void {
    buffer.set(this.#lane.toKey(`link:${id}`), Buffer.from(JSON.stringify(link)), 0);
  }
}
