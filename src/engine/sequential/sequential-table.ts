/**
 * A table in files that hold records in the order in which they were written. A memory engine reads the whole table once,
 * sequentially (`load`). All other reads collect the records of a range of key hashes: only code that verifies the files needs
 * them, and they cost more.
 */
import { KEY_HASH_END, KEY_HASHES_PER_SLOT, keyHashToSlot } from '../../base/slots.js';
import { recordChecksum } from '../checksum.js';
import type { EngineRecord } from '../record.js';
import { DamageTracker, formatKey, RecordDamaged } from '../repair/damage.js';
import type { DamageVisitor, DiskTable, RecordSink, RecordSummary, ScanVisitor } from '../types.js';
import { BLOCK_HEADER_BYTES } from './blocks.js';
import type { Part } from './part.js';
import { RangeContent } from './range-content.js';

/** Approximate bytes collected in one step. */
const COLLECTED_BYTES = 8 << 20;
/** Approximate bytes that `findDamage` reads in one step. */
const CHECKED_BYTES = 256 * 1024;
/** Key hashes collected in one step from a table of an earlier version, where the positions of the records are unknown. */
const LEGACY_STEP_KEY_HASHES = 16 * KEY_HASHES_PER_SLOT;

export class SequentialTable implements DiskTable {
  readonly name: string;
  /** In the order of their slots; together they cover all slots. Empty: nothing was written yet. */
  parts: readonly Part[] = [];
  /** The table in which an earlier version stored the records, until the next checkpoint that writes to this table. */
  legacyTable: DiskTable | undefined;

  constructor(name: string) {
    this.name = name;
  }

  /**
   * Passes every record that was ever written to the sink, in write order, including superseded ones. Returns undefined if the
   * caller must use `scan` instead.
   */
  load(sink: RecordSink): Iterable<number> | undefined {
    return this.legacyTable === undefined ? this.#load(sink) : undefined;
  }

  *#load(sink: RecordSink): Generator<number> {
    const sizeBytes = this.parts.reduce((sum, part) => sum + part.sizeBytes, 0);
    let readBytes = 0;
    for (const part of this.parts) {
      for (const blockBytes of part.blocks(0, KEY_HASH_END, sink)) {
        readBytes += blockBytes;
        yield readBytes / sizeBytes;
      }
    }
  }

  findDamage(): Iterator<void, ReadonlyMap<number, Error>> | undefined {
    return this.legacyTable === undefined ? this.#findDamage() : undefined;
  }

  /** No file is open between two steps, because a checkpoint may replace a part, and the caller may never continue. */
  *#findDamage(): Generator<void, ReadonlyMap<number, Error>> {
    const found = new Map<number, Error>();
    for (const part of this.parts) {
      const damage = new DamageTracker();
      const sink = toDamageSink(damage);
      let next = 0;
      // Blocks that are appended meanwhile wait for the next time, so that the search ends.
      let count: number | undefined;
      while (this.parts.includes(part) && next < (count ?? 1)) {
        count ??= part.blockCount;
        const read = readStep(part, next, sink);
        if (read === 0) break;
        next += read;
        yield;
      }
      if (!this.parts.includes(part)) continue;
      for (const { fromKeyHash, toKeyHash, key, version } of damage.listParts(0, KEY_HASH_END)) {
        const error = this.#damaged(fromKeyHash, key, version);
        for (let slot = keyHashToSlot(fromKeyHash); slot <= keyHashToSlot(toKeyHash - 1); slot++)
          if (!found.has(slot)) found.set(slot, error);
      }
    }
    return found;
  }

  /** Yields the content of this key hash range in batches. */
  *collect(fromKeyHash: number, toKeyHash: number): Generator<RangeContent> {
    if (this.legacyTable !== undefined) {
      for (let from = fromKeyHash; from < toKeyHash; from += LEGACY_STEP_KEY_HASHES)
        yield collectFrom(this.legacyTable, from, Math.min(from + LEGACY_STEP_KEY_HASHES, toKeyHash));
      return;
    }
    for (const part of this.parts) {
      const end = Math.min(part.toKeyHash, toKeyHash);
      for (let from = Math.max(part.fromKeyHash, fromKeyHash); from < end;) {
        const to = findStepEnd(part, from, end);
        const content = new RangeContent(from, to);
        part.read(from, to, content);
        yield content;
        from = to;
      }
    }
  }

  get(keyHash: number, key: Buffer): EngineRecord | undefined {
    if (this.legacyTable !== undefined) return this.legacyTable.get(keyHash, key);
    for (const { records, damage } of this.collect(keyHash, keyHash + 1)) {
      const damaged = damage.find(keyHash, key);
      if (damaged !== undefined) throw this.#damaged(keyHash, key, damaged.version);
      const reference = records.find(keyHash, key);
      if (reference !== 0) return records.record(reference);
    }
    return undefined;
  }

  summary(keyHash: number, key: Buffer): RecordSummary | undefined {
    let found: RecordSummary | undefined;
    this.scanSummaries(keyHash, keyHash + 1, (_keyHash, own, summary) => {
      if (own.equals(key)) found = summary;
      return found === undefined;
    });
    return found;
  }

  scan(fromKeyHash: number, toKeyHash: number, visitor: ScanVisitor, onDamaged?: DamageVisitor): void {
    if (this.legacyTable !== undefined) {
      this.legacyTable.scan(fromKeyHash, toKeyHash, visitor, onDamaged);
      return;
    }
    this.#visit(
      fromKeyHash,
      toKeyHash,
      ({ records }, keyHash, reference) =>
        visitor(keyHash, records.key(reference), records.record(reference)),
      onDamaged,
    );
  }

  scanSummaries(
    fromKeyHash: number,
    toKeyHash: number,
    visitor: (keyHash: number, key: Buffer, summary: RecordSummary) => boolean,
    onDamaged?: DamageVisitor,
  ): void {
    if (this.legacyTable !== undefined) {
      this.legacyTable.scanSummaries(fromKeyHash, toKeyHash, visitor, onDamaged);
      return;
    }
    this.#visit(
      fromKeyHash,
      toKeyHash,
      ({ records }, keyHash, reference) =>
        visitor(keyHash, records.key(reference), {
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
    fromKeyHash: number,
    toKeyHash: number,
    visit: (content: RangeContent, keyHash: number, reference: number) => boolean,
    onDamaged: DamageVisitor | undefined,
  ): void {
    for (const content of this.collect(Math.max(0, fromKeyHash), Math.min(toKeyHash, KEY_HASH_END))) {
      for (const { fromKeyHash: keyHash, key, version } of content.damage.listParts(0, KEY_HASH_END)) {
        const damaged = this.#damaged(keyHash, key, version);
        if (onDamaged === undefined) throw damaged;
        onDamaged(damaged);
      }
      const cursor = content.records.cursor(0);
      for (; cursor.reference !== 0; cursor.next())
        if (!visit(content, cursor.keyHash, cursor.reference)) return;
    }
  }

  #damaged(keyHash: number, key: Buffer | undefined, version: number): RecordDamaged {
    const what = key === undefined ? 'a block' : `the value of key ${formatKey(key)}`;
    return new RecordDamaged(`${what} in table ${this.name} fails its checksum`, {
      keyHash,
      key: key ?? Buffer.alloc(0),
      version,
    });
  }
}

/** Returns a sink that keeps only the damage which no later record has made irrelevant. */
function toDamageSink(damage: DamageTracker): RecordSink {
  const heal = (keyHash: number, key: Buffer): void => {
    if (damage.size > 0) damage.heal(keyHash, key);
  };
  return {
    put: heal,
    remove: heal,
    clear: (fromKeyHash, toKeyHash) => damage.clearRange(fromKeyHash, toKeyHash),
    damaged: (keyHash, key, version) => void damage.add(keyHash, key, version),
    unreadable: (fromKeyHash, toKeyHash) => damage.addRange(fromKeyHash, toKeyHash),
  };
}

/** Reads some blocks from the index `first` on, and returns their number. */
function readStep(part: Part, first: number, sink: RecordSink): number {
  let count = 0;
  let readBytes = 0;
  for (const sizeBytes of part.blocks(0, KEY_HASH_END, sink, first)) {
    count++;
    readBytes += BLOCK_HEADER_BYTES + sizeBytes;
    if (readBytes >= CHECKED_BYTES) break;
  }
  return count;
}

function collectFrom(table: DiskTable, fromKeyHash: number, toKeyHash: number): RangeContent {
  const content = new RangeContent(fromKeyHash, toKeyHash);
  table.scan(
    fromKeyHash,
    toKeyHash,
    (keyHash, key, { value, version, expiresAtMs }) => {
      content.put(keyHash, key, value, version, expiresAtMs, recordChecksum(key, value));
      return true;
    },
    ({ keyHash, key, version }) => content.damaged(keyHash, key, version),
  );
  return content;
}

/** Returns the end of the next batch from `from` on, so that little is in memory at once. */
function findStepEnd(part: Part, from: number, end: number): number {
  let to = end;
  let bytes = part.bytesBetween(from, to);
  while (bytes > COLLECTED_BYTES && to - from > 1) {
    const half = from + Math.ceil((to - from) / 2);
    const halfBytes = part.bytesBetween(from, half);
    // The records have few key hashes, or no order: a smaller range would read as much.
    if (halfBytes > bytes * 0.9) break;
    to = half;
    bytes = halfBytes;
  }
  return to;
}
