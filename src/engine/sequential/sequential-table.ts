/**
 * A table in files that hold records in the order in which they were written. A memory engine reads the whole table once,
 * sequentially (`load`). All other reads collect the records of a range of key hashes: only code that verifies the files needs
 * them, and they cost more.
 */
import { TOKEN_END, TOKENS_PER_SLOT } from '../../base/slots.js';
import { recordChecksum } from '../checksum.js';
import { RecordDamaged, shownKey } from '../damage.js';
import type { EngineRecord } from '../record.js';
import type { DamageVisitor, DiskTable, RecordSink, RecordSummary, ScanVisitor } from '../types.js';
import { Gathered } from './gathered.js';
import type { Part } from './part.js';

/** Approximate bytes collected in one step. */
const GATHERED_BYTES = 8 << 20;
/** Key hashes collected in one step from a table of an earlier version, where the positions of the records are unknown. */
const EARLIER_TOKENS = 16 * TOKENS_PER_SLOT;

export class SequentialTable implements DiskTable {
  readonly name: string;
  /** In the order of their slots; together they cover all slots. Empty: nothing was written yet. */
  parts: readonly Part[] = [];
  /** The table in which an earlier version stored the records, until the next checkpoint that writes to this table. */
  earlier: DiskTable | undefined;

  constructor(name: string) {
    this.name = name;
  }

  /**
   * Passes every record that was ever written to the sink, in write order, including superseded ones. Returns undefined if the
   * caller must use `scan` instead.
   */
  load(sink: RecordSink): Iterable<number> | undefined {
    return this.earlier === undefined ? this.#load(sink) : undefined;
  }

  *#load(sink: RecordSink): Generator<number> {
    const sizeBytes = this.parts.reduce((sum, part) => sum + part.sizeBytes, 0);
    let readBytes = 0;
    for (const part of this.parts) {
      for (const blockBytes of part.blocks(0, TOKEN_END, sink)) {
        readBytes += blockBytes;
        yield readBytes / sizeBytes;
      }
    }
  }

  /** Yields the content of this key hash range in batches. */
  *gather(fromToken: number, toToken: number): Generator<Gathered> {
    if (this.earlier !== undefined) {
      for (let from = fromToken; from < toToken; from += EARLIER_TOKENS)
        yield gatherFrom(this.earlier, from, Math.min(from + EARLIER_TOKENS, toToken));
      return;
    }
    for (const part of this.parts) {
      const end = Math.min(part.toToken, toToken);
      for (let from = Math.max(part.fromToken, fromToken); from < end; ) {
        const to = stepOf(part, from, end);
        const gathered = new Gathered(from, to);
        part.read(from, to, gathered);
        yield gathered;
        from = to;
      }
    }
  }

  get(token: number, key: Buffer): EngineRecord | undefined {
    if (this.earlier !== undefined) return this.earlier.get(token, key);
    for (const { records, damage } of this.gather(token, token + 1)) {
      const damaged = damage.find(token, key);
      if (damaged !== undefined) throw this.#damaged(token, key, damaged.version);
      const reference = records.find(token, key);
      if (reference !== 0) return records.record(reference);
    }
    return undefined;
  }

  summary(token: number, key: Buffer): RecordSummary | undefined {
    let found: RecordSummary | undefined;
    this.scanSummaries(token, token + 1, (_token, own, summary) => {
      if (own.equals(key)) found = summary;
      return found === undefined;
    });
    return found;
  }

  scan(fromToken: number, toToken: number, visitor: ScanVisitor, onDamaged?: DamageVisitor): void {
    if (this.earlier !== undefined) {
      this.earlier.scan(fromToken, toToken, visitor, onDamaged);
      return;
    }
    this.#visit(
      fromToken,
      toToken,
      ({ records }, token, reference) => visitor(token, records.key(reference), records.record(reference)),
      onDamaged,
    );
  }

  scanSummaries(
    fromToken: number,
    toToken: number,
    visitor: (token: number, key: Buffer, summary: RecordSummary) => boolean,
    onDamaged?: DamageVisitor,
  ): void {
    if (this.earlier !== undefined) {
      this.earlier.scanSummaries(fromToken, toToken, visitor, onDamaged);
      return;
    }
    this.#visit(
      fromToken,
      toToken,
      ({ records }, token, reference) =>
        visitor(token, records.key(reference), {
          digest: records.digest(reference),
          dataBytes: records.dataBytes(reference),
          version: records.version(reference),
          expiresAtMs: records.expiresAtMs(reference),
          checksum: records.checksum(reference),
        }),
      onDamaged,
    );
  }

  #visit(
    fromToken: number,
    toToken: number,
    visit: (gathered: Gathered, token: number, reference: number) => boolean,
    onDamaged: DamageVisitor | undefined,
  ): void {
    for (const gathered of this.gather(Math.max(0, fromToken), Math.min(toToken, TOKEN_END))) {
      for (const { fromToken: token, key, version } of gathered.damage.partsIn(0, TOKEN_END)) {
        const damaged = this.#damaged(token, key, version);
        if (onDamaged === undefined) throw damaged;
        onDamaged(damaged);
      }
      const cursor = gathered.records.cursor(0);
      for (; cursor.reference !== 0; cursor.next())
        if (!visit(gathered, cursor.token, cursor.reference)) return;
    }
  }

  #damaged(token: number, key: Buffer | undefined, version: number): RecordDamaged {
    const what = key === undefined ? 'a block' : `the value of key ${shownKey(key)}`;
    return new RecordDamaged(`${what} in table ${this.name} fails its checksum`, {
      token,
      key: key ?? Buffer.alloc(0),
      version,
    });
  }
}

function gatherFrom(table: DiskTable, fromToken: number, toToken: number): Gathered {
  const gathered = new Gathered(fromToken, toToken);
  table.scan(
    fromToken,
    toToken,
    (token, key, { value, version, expiresAtMs }) => {
      gathered.put(token, key, value, version, expiresAtMs, recordChecksum(key, value));
      return true;
    },
    ({ token, key, version }) => gathered.damaged(token, key, version),
  );
  return gathered;
}

/** Returns the end of the next batch from `from` on, so that little is in memory at once. */
function stepOf(part: Part, from: number, end: number): number {
  let to = end;
  let bytes = part.bytesBetween(from, to);
  while (bytes > GATHERED_BYTES && to - from > 1) {
    const half = from + Math.ceil((to - from) / 2);
    const halfBytes = part.bytesBetween(from, half);
    // The records have few key hashes, or no order: a smaller range would read as much.
    if (halfBytes > bytes * 0.9) break;
    to = half;
    bytes = halfBytes;
  }
  return to;
}
