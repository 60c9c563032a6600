/**
 * Has a node count the rows of a range (`quoin.count-rows`). It sends only the first row and those that it cannot confirm, and they
 * take the path of any other read, with its checks of the catalog and the bounds.
 *
 * Invariant: each row of the range is either added to the tally or yielded.
 */
import type { IndexPage } from '../../base/encoding/index-page.js';
import type { CountedIndex } from '../../base/encoding/key-scalars.js';
import { restOfRange } from '../../base/key-range.js';
import { decodeIntegerReply } from '../collections/command.js';
import type { StructureBucket } from '../transactions/structures.js';
import { decodePageReply, OptionalCommand, type TableScan } from './index-pages.js';
import { getIndexFields } from './indexes/fields.js';
import type { DeclaredIndex, TableLayout } from './layout.js';
import type { RowSource } from './row-sources.js';

export class RowCounter {
  readonly #bucket: StructureBucket;
  readonly #layout: TableLayout;
  /** A user may have the rights for one of them only. */
  readonly #byKey = new OptionalCommand('QUOIN.COUNT-ROWS');
  readonly #byIndex = new OptionalCommand('QUOIN.COUNT-ROWS');

  constructor(bucket: StructureBucket, layout: TableLayout) {
    this.#bucket = bucket;
    this.#layout = layout;
  }

  /** Returns a source for one count. Its ranges leave out the rows that `tally` has. */
  tally(source: RowSource, index: DeclaredIndex | undefined): RowSource & { readonly tally: Tally } {
    const tally = { rows: 0, ranges: new Set<string>() };
    const fetchRange = (scan: TableScan, bounded?: { readonly to: number }) =>
      this.#fetchRange(tally, scan, index, bounded?.to);
    return {
      tally,
      isTransaction: false,
      lastWrite: undefined,
      read: (key, signal) => source.read(key, signal),
      followEntry: (key, signal) => source.followEntry(key, signal),
      async *listRows(scan, keysOnly) {
        for await (const part of fetchRange(scan))
          if ('entries' in part)
            yield part.entries.map(({ key, entry }) => ({ ...entry, key: key.toString(), keyBytes: key }));
          else yield* source.listRows(part, keysOnly);
      },
      async *followRange(scan, bounded) {
        for await (const part of fetchRange(scan, bounded))
          if ('entries' in part) yield part;
          else yield* source.followRange(part);
      },
    };
  }

  /** The last item may be the rest of the scan, which the caller has to walk. */
  async *#fetchRange(
    tally: Tally,
    scan: TableScan,
    index: DeclaredIndex | undefined,
    boundedFields = Number.MAX_SAFE_INTEGER,
  ): AsyncIterable<IndexPage | TableScan> {
    const command = index === undefined ? this.#byKey : this.#byIndex;
    let nullsFrom = index?.sparse === true ? Number.MAX_SAFE_INTEGER : boundedFields;
    const name = `${scan.range.from.toString('hex')} ${scan.range.to?.toString('hex')}`;
    const isRepeated = tally.ranges.has(name);
    tally.ranges.add(name);
    for (let { range } = scan; ;) {
      const described = index === undefined ? [] : [JSON.stringify(describeIndex(index, nullsFrom))];
      const args = [scan.prefix, range.from, range.to ?? '', ...described].map((arg) => Buffer.from(arg));
      const reply = await command.run(this.#bucket, args, scan.signal);
      if (reply === undefined) {
        yield { ...scan, range };
        return;
      }
      const page = decodePageReply(reply);
      if (index !== undefined && nullsFrom < index.fields.length && !this.#hasNulls(index, page)) {
        nullsFrom = index.fields.length;
        continue;
      }
      if (!isRepeated) tally.rows += decodeIntegerReply(reply[2]);
      yield page;
      if (page.next === undefined || tally.rows >= scan.limit) return;
      range = restOfRange(range, page.next, false);
    }
  }

  /** Entries with null count only once all rows have theirs. */
  #hasNulls(index: DeclaredIndex, { catalog }: IndexPage): boolean {
    return this.#layout.findListed(this.#layout.parseCatalog(catalog?.value), index)?.nulls === 'indexed';
  }
}

interface Tally {
  rows: number;
  /** Two values of `oneOf` give the same range if the schema converts them alike. */
  readonly ranges: Set<string>;
}

function describeIndex(index: DeclaredIndex, nullsFrom: number): CountedIndex {
  const paths = getIndexFields(index).map(({ name, isPath }) =>
    isPath
      ? name
          .replace('[]', '.[]')
          .split('.')
          .map((step) => (step === '[]' ? null : step))
      : [name],
  );
  return { paths, isUnique: index.isUnique, nullsFrom };
}
