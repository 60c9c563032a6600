/**
 * Handles a store that has lost both copies of some notes. A table whose list of damage may be among them cannot tell a destroyed key
 * from an absent one, so it is put in doubt (`engine/repair/damage.ts`). The usual repairs end the doubt. For a sole copy only the
 * operator can, by accepting the loss.
 *
 * Invariant: the doubts are durable before the node serves, and stay until a repair or the operator ends them.
 */
import { toElementsBucketId } from '../base/key-mapping.js';
import type { ClusterMap } from '../cluster/map.js';
import { formatTableName, getTableRange, parseBucketId } from '../engine/disk/table-names.js';
import { type EngineHost, noteName } from '../engine/engine-host.js';
import type { KeyHashRange } from '../engine/record.js';
import { DAMAGE_NOTE, type DamagedPart, DamageTracker } from '../engine/repair/damage.js';
import {
  decodeNoteLoss,
  encodeNoteLoss,
  includesName,
  LOST_NOTES_NOTE,
  TABLES_NOTE,
} from '../engine/repair/note-loss.js';
import { FILES_NOTE } from '../engine/sequential/files-note.js';
import type { EngineKind } from '../engine/types.js';
import type { BucketDescription } from '../keyspace/types.js';
import type { WriteAheadLog } from '../wal/types.js';

type Notes = Pick<EngineHost, 'note'>;

/** The notes that list an engine's tables. A side store has none, and forgets a table whose records were all destroyed. */
const TABLE_LISTS: Readonly<Partial<Record<EngineKind, string>>> = { lmdb: TABLES_NOTE, memory: FILES_NOTE };

function listBucketTables(bucket: BucketDescription): string[] {
  const elements = bucket.quorum === undefined ? [{ id: toElementsBucketId(bucket.id) }] : [];
  return [bucket, ...elements].map(formatTableName);
}

function listSoleCopies({ groups, nodes, buckets }: ClusterMap, self: string): BucketDescription[] {
  const own = groups.filter(({ id, members }) => id !== 0 && members.includes(self));
  const isAlone = own.every(({ members }) => members.length === 1);
  return own.length === 0
    ? []
    : buckets.filter(({ quorum }) => (quorum === undefined ? isAlone : quorum.n === 1 || nodes.length === 1));
}

function readDamage(notes: Notes, table: string): DamageTracker {
  return DamageTracker.decode(notes.note(noteName(table, DAMAGE_NOTE)));
}

function isWhollyDamaged(damage: DamageTracker, { fromKeyHash, toKeyHash }: KeyHashRange): boolean {
  const [first] = damage.listParts(fromKeyHash, toKeyHash);
  return first?.isLost === false && first.fromKeyHash <= fromKeyHash && first.toKeyHash >= toKeyHash;
}

/** Returns whether a rebuild has lost notes, and `recordDoubts` has not run since. */
export function hasUnrecordedDoubts(notes: Notes): boolean {
  return decodeNoteLoss(notes.note(LOST_NOTES_NOTE)).names.length > 0;
}

/** Must be called before any engine is opened. */
export async function recordDoubts(
  engines: EngineHost,
  map: ClusterMap | undefined,
  self: string,
  log: WriteAheadLog,
): Promise<void> {
  const { names } = decodeNoteLoss(engines.note(LOST_NOTES_NOTE));
  const stored = engines.listTables().filter((table) => parseBucketId(table) !== undefined);
  const soleTables = new Set(map && listSoleCopies(map, self).flatMap(listBucketTables));
  const unlisted = (map?.buckets ?? []).filter(({ engine }) => {
    const list = TABLE_LISTS[engine];
    return list === undefined || includesName(names, list);
  });
  const notes = new Map<string, Buffer>();
  for (const table of new Set([...stored, ...unlisted.flatMap(listBucketTables)])) {
    const name = noteName(table, DAMAGE_NOTE);
    const damage = readDamage(engines, table);
    const range = getTableRange(table);
    if (!includesName(names, name) && !isWhollyDamaged(damage, range)) continue;
    damage.addDoubt(range, soleTables.has(table));
    notes.set(name, damage.encode());
  }
  const logEnds = Object.fromEntries(log.groups().map((number) => [number, log.group(number).lastIndex()]));
  await engines.commitNotes(notes.set(LOST_NOTES_NOTE, encodeNoteLoss({ names: [], logEnds })));
}

/** Returns the sole copies that have lost records whose keys are unknown, and the eventual buckets that no replica could repair. */
export function listUnknownLosses(notes: Notes, map: ClusterMap, self: string): BucketDescription[] {
  const soleCopies = new Set(listSoleCopies(map, self));
  const listRanges = (bucket: BucketDescription): DamagedPart[] =>
    listBucketTables(bucket)
      .flatMap((table) => [...readDamage(notes, table).listForRepair()])
      .filter(({ key }) => key === undefined);
  return map.buckets.filter((bucket) => {
    if (soleCopies.has(bucket)) return listRanges(bucket).length > 0;
    const ranges = bucket.quorum === undefined ? [] : listRanges(bucket);
    return ranges.length > 0 && ranges.every(({ isLost }) => isLost);
  });
}

/** Makes the readable records the whole content of these buckets. Damaged records with known keys stay, since they can be deleted. */
export async function acceptLosses(
  engines: EngineHost,
  buckets: readonly BucketDescription[],
): Promise<void> {
  const notes = new Map<string, Buffer | undefined>();
  for (const table of buckets.flatMap(listBucketTables)) {
    const damage = readDamage(engines, table);
    damage.forgetRanges();
    notes.set(noteName(table, DAMAGE_NOTE), damage.size === 0 ? undefined : damage.encode());
  }
  await engines.commitNotes(notes);
}
