/**
 * Has a node follow an index to its rows (`quoin.read-index`). Where the node does not, the caller reads key by key, as for a user
 * whose rights cover only some of the rows.
 */
import { decodeIndexPage, type IndexPage } from '../../base/encoding/index-page.js';
import type { PlainReply } from '../../base/encoding/plain-reply.js';
import { type KeyRange, restOfRange } from '../../base/key-range.js';
import { LIMITS } from '../../base/limits.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import {
  type CollectionCommandRunner,
  decodeBytesReply,
  decodeIntegerReply,
  decodeListReply,
} from '../collections/command.js';

/** A loop over an index reads this many rows ahead, unless its limit says how many it needs. */
export const INDEX_BATCH_ROWS = 100;
/** The node logs each denial, so a user with narrow rights tries seldom. */
const DENIAL_RETRY_MS = 600_000;

export type IndexPageRunner = Pick<CollectionCommandRunner, 'clock' | 'runCommand'>;

export interface TableScan {
  /** All keys of the range begin with this. */
  readonly prefix: string;
  readonly range: KeyRange;
  readonly isReverse: boolean;
  /** The limit only sizes the pages. The caller ends the loop, because it may skip entries. */
  readonly limit: number;
  /** A range that is merged with others begins with a small page, and doubles it up to `max`. */
  readonly pageRows?: { readonly first: number; readonly max: number };
  readonly signal: AbortSignal | undefined;
}

export async function* groupIntoBatches<Item>(
  items: AsyncIterable<Item>,
  size: number,
): AsyncIterable<Item[]> {
  const batch: Item[] = [];
  for await (const item of items) if (batch.push(item) === size) yield batch.splice(0);
  if (batch.length > 0) yield batch;
}

export function decodePageReply([page, aheadMs]: readonly PlainReply[]): IndexPage {
  return decodeIndexPage(decodeBytesReply(page), decodeIntegerReply(aheadMs));
}

/** A read that the caller can do without. After a denial it is not sent for a while. */
export class OptionalCommand {
  readonly #name: string;
  #retryAtMs = Number.NEGATIVE_INFINITY;

  constructor(name: string) {
    this.#name = name;
  }

  /** Resolves to undefined if the node has not run it. */
  async run(
    runner: IndexPageRunner,
    args: readonly Buffer[],
    signal: AbortSignal | undefined,
  ): Promise<readonly PlainReply[] | undefined> {
    if (runner.clock.monotonicMs() < this.#retryAtMs) return undefined;
    try {
      const command = { name: this.#name, key: args[0]!, args, isWrite: false };
      const reply = decodeListReply(await runner.runCommand(command, { signal }));
      return reply.length === 0 ? undefined : reply;
    } catch (error) {
      if (hasErrorCode(error, 'NOT_PERMITTED'))
        this.#retryAtMs = runner.clock.monotonicMs() + DENIAL_RETRY_MS;
      // The cluster may be held at a lower level, or still have nodes of 0.9. An eventual bucket runs none of these commands.
      else if (!hasErrorCode(error, 'LEVEL_TOO_LOW', 'UNKNOWN_COMMAND', 'NOT_SUPPORTED')) throw error;
      return undefined;
    }
  }
}

/** The first page of several ranges, and the positions of those that have no keys. */
export interface MergedPage {
  readonly page: IndexPage;
  readonly empty: readonly number[];
}

export class IndexPageFetcher {
  readonly #mergeCommand = new OptionalCommand('QUOIN.MERGE-INDEX');
  readonly #command = new OptionalCommand('QUOIN.READ-INDEX');

  /** Resolves to undefined if the caller has to read key by key. */
  fetchEntry(
    runner: IndexPageRunner,
    key: string,
    signal: AbortSignal | undefined,
  ): Promise<IndexPage | undefined> {
    return this.#fetch(runner, [Buffer.from(key)], signal);
  }

  /** The scans share their direction, limit and signal. Resolves to undefined if the caller has to merge them. */
  async fetchMerged(
    runner: IndexPageRunner,
    base: string,
    scans: readonly TableScan[],
  ): Promise<MergedPage | undefined> {
    const { isReverse, limit, signal } = scans[0]!;
    const args: Buffer[] = [base, isReverse ? 'down' : 'up', String(limit)].map((arg) => Buffer.from(arg));
    for (const { prefix, range } of scans)
      args.push(Buffer.from(prefix), range.from, range.to ?? Buffer.alloc(0));
    const reply = await this.#mergeCommand.run(runner, args, signal);
    return (
      reply && {
        page: decodePageReply(reply),
        empty: decodeListReply(reply[2] ?? null).map((at) => decodeIntegerReply(at)),
      }
    );
  }

  /** Yields the pages of a range. The last item may instead be the rest of the scan, which the caller has to read key by key. */
  async *fetchRange(runner: IndexPageRunner, scan: TableScan): AsyncIterable<IndexPage | TableScan> {
    const { prefix, isReverse, limit, pageRows, signal } = scan;
    let size =
      pageRows?.first ??
      (Number.isFinite(limit) ? Math.min(limit, LIMITS.maxIndexPageRows) : INDEX_BATCH_ROWS);
    for (
      let { range } = scan;
      ;
      size = pageRows ? Math.min(2 * size, pageRows.max) : Math.max(size, INDEX_BATCH_ROWS)
    ) {
      const args = [prefix, range.from, range.to ?? '', isReverse ? 'down' : 'up', String(size)];
      const page = await this.#fetch(
        runner,
        args.map((arg) => Buffer.from(arg)),
        signal,
      );
      yield page ?? { ...scan, range };
      if (page?.next === undefined) return;
      range = restOfRange(range, page.next, isReverse);
    }
  }

  async #fetch(
    runner: IndexPageRunner,
    args: readonly Buffer[],
    signal: AbortSignal | undefined,
  ): Promise<IndexPage | undefined> {
    const reply = await this.#command.run(runner, args, signal);
    return reply && decodePageReply(reply);
  }
}
