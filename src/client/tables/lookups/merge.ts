/**
 * Merges the ranges of a selection into its order (`selection.ts`).
 *
 * Invariant: the rows so far are yielded before a range is read further, so a caller who has enough causes no further read.
 */
import type { RowSelection } from './selection.js';

interface Keyed {
  readonly key: Buffer;
}

interface Cursor<Row> {
  readonly pages: AsyncIterator<readonly Row[]>;
  page: readonly Row[];
  at: number;
  rank: string;
}

/** Returns false at the end of the range. */
async function readNextPage<Row>(cursor: Cursor<Row>): Promise<boolean> {
  for (;;) {
    const next = await cursor.pages.next();
    if (next.done === true) return false;
    [cursor.page, cursor.at] = [next.value, 0];
    if (cursor.page.length > 0) return true;
  }
}

export async function* mergeRanges<Row extends Keyed>(
  selection: RowSelection,
  ranges: readonly AsyncIterable<readonly Row[]>[],
): AsyncIterable<Row[]> {
  const cursors = ranges.map(
    (range): Cursor<Row> => ({ pages: range[Symbol.asyncIterator](), page: [], at: 0, rank: '' }),
  );
  /** The cursor with the next row comes last. */
  const queue: Cursor<Row>[] = [];
  const enqueue = (cursor: Cursor<Row>): void => {
    cursor.rank = selection.rank(cursor.page[cursor.at]!.key);
    let [low, high] = [0, queue.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if (selection.precedes(queue[middle]!.rank, cursor.rank)) high = middle;
      else low = middle + 1;
    }
    queue.splice(low, 0, cursor);
  };
  try {
    const haveRows = await Promise.all(cursors.map(readNextPage));
    for (const [at, cursor] of cursors.entries()) if (haveRows[at] === true) enqueue(cursor);
    const rows: Row[] = [];
    for (let cursor = queue.pop(); cursor !== undefined; cursor = queue.pop()) {
      rows.push(cursor.page[cursor.at]!);
      if (++cursor.at === cursor.page.length) {
        yield rows.splice(0);
        if (!(await readNextPage(cursor))) continue;
      }
      enqueue(cursor);
    }
  } finally {
    await Promise.allSettled(cursors.map(async ({ pages }) => await pages.return?.()));
  }
}
