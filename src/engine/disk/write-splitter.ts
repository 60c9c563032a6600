/** Splits the writes of a batch into smaller batches, each for a commit of its own. */
import type { DiskBatch, DiskWrite } from '../types.js';

export interface TransactionSize {
  readonly writes: number;
  readonly bytes: number;
}

/** The remaining writes of a table. */
interface Source {
  readonly table: string;
  readonly writes: Iterator<DiskWrite>;
  isOver: boolean;
}

export class WriteSplitter {
  readonly #sources: readonly Source[];
  readonly #size: TransactionSize;
  /** The writes of the last batch, by source. */
  #taken: DiskWrite[][] = [];
  /** The number of writes in all batches so far. */
  written = 0;

  constructor(tables: DiskBatch['tables'], size: TransactionSize) {
    this.#sources = [...tables].map(([table, writes]) => ({
      table,
      writes: writes[Symbol.iterator](),
      isOver: false,
    }));
    this.#size = size;
  }

  /** Whether writes remain that no batch has included yet. */
  get hasMore(): boolean {
    return this.#sources.some(({ isOver }) => !isOver);
  }

  /** Returns the next batch, which must be read before the next call. Until then it can be read again, if its commit is retried. */
  next(maxWrites: number): DiskBatch['tables'] {
    // Finished transactions stay reachable until a full collection, so each scavenge would copy all writes since the last one.
    for (const taken of this.#taken) taken.length = 0;
    this.#taken = [];
    const left = { writes: Math.min(maxWrites, this.#size.writes), bytes: this.#size.bytes };
    return new Map(
      this.#sources.filter(({ isOver }) => !isOver).map((source) => [source.table, this.#take(source, left)]),
    );
  }

  /** Takes writes from the source lazily, because a commit yields to the event loop between them. */
  #take(source: Source, left: { writes: number; bytes: number }): Iterable<DiskWrite> {
    const taken: DiskWrite[] = [];
    this.#taken.push(taken);
    const takeOne = (): boolean => {
      if (source.isOver || left.writes <= 0 || left.bytes <= 0) return false;
      const next = source.writes.next();
      source.isOver = next.done === true;
      if (next.done === true) return false;
      const write = next.value;
      taken.push(write);
      left.writes--;
      left.bytes -= write.key.length + (write.value?.length ?? 0);
      this.written++;
      return true;
    };
    return {
      *[Symbol.iterator]() {
        for (let at = 0; at < taken.length || takeOne(); at++) yield taken[at]!;
      },
    };
  }
}
