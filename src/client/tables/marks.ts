/**
 * Remembers which rows older code has written, so that the newest code can migrate them. Code is older if its declared version is
 * below the catalog's. It leaves one *mark* in each commit that writes rows.
 *
 * Invariants:
 * - a mark is written without being read, so it makes no writers conflict;
 * - a mark does not expire before its rows;
 * - while its rows exist, a mark is removed only by the newest code, after it has migrated them, and only if no commit has written
 *   it since.
 */
import { invariant } from '../../base/errors.js';
import type { TransactionBuffer } from '../transactions/buffer.js';
import { parseStoredFields, type TableCatalog, type TableLayout } from './layout.js';

export interface RowMark {
  /** The rows have the form of this version. Code without a version has -1. */
  readonly version: number;
  readonly ids: readonly string[];
}

interface WrittenRows {
  readonly ids: Set<string>;
  ttlMs: number | undefined;
}

/** The rows that a run has written, by their table and its declared version. */
const WRITTEN_ROWS = new WeakMap<TransactionBuffer, Map<string, WrittenRows>>();

export function toMarkBytes(mark: RowMark): Buffer {
  return Buffer.from(JSON.stringify(mark));
}

/** A value that is no mark names no rows. */
export function parseMark(value: Buffer): RowMark {
  const { version, ids } = parseStoredFields(value);
  const isValid = typeof version === 'number' && Array.isArray(ids);
  return isValid ? { version, ids: ids.filter((id) => typeof id === 'string') } : { version: -1, ids: [] };
}

/** Returns a time to live that is as long as both. 0 is forever, and `undefined` is that of the bucket, which is unknown here. */
function outlast(one: number | undefined, other: number | undefined): number | undefined {
  if (one === other) return one;
  return one === undefined || other === undefined || one === 0 || other === 0 ? 0 : Math.max(one, other);
}

/** Adds a row to the mark of the run's commit. */
export function markRow(
  buffer: TransactionBuffer,
  layout: TableLayout,
  catalog: TableCatalog,
  id: string,
  ttlMs: number | undefined,
): void {
  invariant(layout.isOutdated(catalog), 'the newest code leaves no marks');
  const tables = WRITTEN_ROWS.get(buffer) ?? new Map<string, WrittenRows>();
  const name = `${layout.name} ${layout.version}`;
  const rows = tables.get(name) ?? { ids: new Set<string>(), ttlMs };
  const { ids } = rows;
  const { version = -1 } = layout;
  WRITTEN_ROWS.set(buffer, tables.set(name, rows));
  if (ids.size === 0)
    buffer.addLastWrite((hasFreeKey) => {
      const unique = buffer.source.clock.runtime.createUniqueId();
      // A transaction that is at its limit has read the catalog, so that is the only key left to write.
      if (!hasFreeKey) {
        const markOfAll = { version: Math.min(version, catalog.markOfAll?.version ?? version), unique };
        return {
          key: layout.catalogKey,
          value: Buffer.from(JSON.stringify({ ...catalog, markOfAll })),
          ttlMs: 0,
        };
      }
      // A row that is written again and again keeps one mark.
      const key = layout.markPrefix + (ids.size === 1 ? id : unique);
      return { key, value: toMarkBytes({ version, ids: [...ids] }), ttlMs: rows.ttlMs };
    });
  ids.add(id);
  rows.ttlMs = outlast(rows.ttlMs, ttlMs);
}
