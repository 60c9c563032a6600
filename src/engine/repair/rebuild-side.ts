/**
 * Builds a new side store from the readable content of a damaged one, slot by slot. The missing parts are listed in the home
 * store's notes of damage.
 *
 * A side store that does not match the home store's checkpoint has other records than were written: nothing of it is used.
 */
import { QuoinError } from '../../base/errors.js';
import { KEY_HASH_END, keyHashToSlot, SLOT_COUNT, slotToFirstKeyHash } from '../../base/slots.js';
import { describeStoredKey, isKeyIntact } from '../disk/record-codec.js';
import { decodeRedoNote, encodeRedoNote, REDO } from '../disk/redo-codec.js';
import { REDO_FILES_NOTE } from '../disk/redo-files.js';
import type { SideStore, SideWrite } from '../disk/side-store.js';
import { getTableKeyMapping, getTableRange, parseBucketId } from '../disk/table-names.js';
import { noteName } from '../engine-host.js';
import { RECOUNT_NOTE } from '../ledger/ledger-engine.js';
import { FILES_NOTE, listNotedTables } from '../sequential/files-note.js';
import type { DiskStore, DiskTable, EngineKind } from '../types.js';
import { DAMAGE_NOTE, DamageTracker } from './damage.js';
import { decodeNoteLoss, includesName, LOST_NOTES_NOTE } from './note-loss.js';
import { commitTo } from './salvaged-store.js';

/** Slots read in one step, as long as they are readable. */
const SLOTS_PER_STEP = 256;
/** Bytes read in one step: a slot may be of any size. */
const BATCH_BYTES = 16 << 20;

type Notes = Pick<DiskStore, 'note'>;

/** The home store of `disk-stores.ts`, open for this purpose only. */
export interface NotedStore extends DiskStore {
  noteNames(): string[];
}

export interface SideRebuild {
  readonly home: NotedStore;
  readonly kind: EngineKind;
  /** The store to rebuild, or undefined if it cannot be opened. */
  readonly old: SideStore | undefined;
  /** Opens a new, empty store in another directory. */
  readonly openFresh: () => SideStore;
}

/**
 * Returns the number of damaged parts. 0 means that the store is intact and no new one was built. Otherwise the new store is
 * closed and ready to replace the old one.
 */
export async function rebuildSide({ home, kind, old, openFresh }: SideRebuild): Promise<number> {
  const hasLostNumber =
    home.note(REDO) === undefined && includesName(decodeNoteLoss(home.note(LOST_NOTES_NOTE)).names, REDO);
  // A store lags only while there is redo. If the list of that is lost too, its tables are marked as damaged already.
  if (hasLostNumber && old !== undefined && home.note(REDO_FILES_NOTE) === undefined) {
    const stores = [{ kind, number: old.applied, dropped: [], cleared: new Map(), tables: [] }];
    await commitTo(home, {
      tables: new Map(),
      notes: new Map([[REDO, encodeRedoNote({ isApplied: true, stores })]]),
    });
  }
  const number = expectedNumber(home, kind);
  const isNumberKnown = !hasLostNumber || home.note(REDO) !== undefined;
  const source =
    old !== undefined && isNumberKnown && matchesHomeCheckpoint(home, kind, old) ? old : undefined;
  const tables = new Set([...notedTables(home), ...(old === undefined ? [] : readableTables(old))]);
  // The engines' statistics may have been lost with the home store's notes.
  const notes = new Map<string, Buffer>();
  for (const table of tables) notes.set(noteName(table, RECOUNT_NOTE), Buffer.from('1'));
  if (source !== undefined && [...tables].every((table) => isIntact(source.openTable(table)))) {
    await commitTo(home, { tables: new Map(), notes });
    return 0;
  }
  const damages = new Map([...tables].map((table) => [table, knownDamage(home, table)]));
  const fresh = openFresh();
  try {
    await fresh.opened;
    const writes = source === undefined ? markAllDamaged(damages) : readableWrites(source, damages);
    const applied = source?.applied ?? number;
    if (applied === 0) for (const _write of writes);
    else await fresh.apply({ number: applied, dropped: [], cleared: new Map(), writes });
  } finally {
    await fresh.close();
  }
  let damagedParts = 0;
  for (const [table, damage] of damages) {
    damagedParts += damage.size;
    if (damage.size > 0) notes.set(noteName(table, DAMAGE_NOTE), damage.encode());
  }
  await commitTo(home, { tables: new Map(), notes });
  return Math.max(1, damagedParts);
}

/** The number of the last batch that the side store should have. */
function expectedNumber(home: Notes, kind: EngineKind): number {
  const note = home.note(REDO);
  return note === undefined ? 0 : (decodeRedoNote(note).stores.find((one) => one.kind === kind)?.number ?? 0);
}

function matchesHomeCheckpoint(home: Notes, kind: EngineKind, { applied }: SideStore): boolean {
  const number = expectedNumber(home, kind);
  if (applied === number) return true;
  const note = home.note(REDO);
  const isPending = note !== undefined && !decodeRedoNote(note).isApplied;
  // A store that is one batch behind can catch up from the home store's redo, unless that is damaged.
  return isPending && applied === number - 1 && home.note(noteName(REDO, DAMAGE_NOTE)) === undefined;
}

/** Tables for which engines have written notes, and which are neither in the home store nor in files. */
function notedTables(home: NotedStore): string[] {
  const own = new Set([...home.tables(), ...listNotedTables(home.note(FILES_NOTE))]);
  const noted = new Set(home.noteNames().flatMap((name) => /^engine\/([^/]+)\//.exec(name)?.[1] ?? []));
  return [...noted].filter((table) => parseBucketId(table) !== undefined && !own.has(table));
}

function knownDamage(home: DiskStore, table: string): DamageTracker {
  return DamageTracker.decode(home.note(noteName(table, DAMAGE_NOTE)));
}

function readableTables(side: SideStore): string[] {
  return unlessUnreadable(() => side.tables()) ?? [];
}

/** Returns the result of `read`, or undefined if it fails with CHECKPOINT_DAMAGED. */
function unlessUnreadable<Result>(read: () => Result): Result | undefined {
  try {
    return read();
  } catch (error) {
    if (error instanceof QuoinError && error.code === 'CHECKPOINT_DAMAGED') return undefined;
    throw error;
  }
}

/**
 * Returns whether the whole table can be read. The engine verifies its blocks; the checksums of single records are left to their
 * readers.
 */
function isIntact(table: DiskTable): boolean {
  const scanned = unlessUnreadable(() => {
    table.scanSummaries(
      0,
      KEY_HASH_END,
      () => true,
      () => {},
    );
    return true;
  });
  return scanned === true;
}

function* readableWrites(side: SideStore, damages: ReadonlyMap<string, DamageTracker>): Generator<SideWrite> {
  for (const [table, damage] of damages)
    for (let slot = 0; slot < SLOT_COUNT; slot += SLOTS_PER_STEP)
      yield* readRangeWrites(
        side,
        table,
        damage,
        slotToFirstKeyHash(slot),
        slotToFirstKeyHash(slot + SLOTS_PER_STEP),
      );
}

/** Reads the writes of a range. A range that cannot be read is halved, down to single slots or what remains of them. */
function* readRangeWrites(
  side: SideStore,
  table: string,
  damage: DamageTracker,
  fromKeyHash: number,
  toKeyHash: number,
): Generator<SideWrite> {
  let from = fromKeyHash;
  while (from < toKeyHash) {
    const batch = readBatch(side, table, damage, from, toKeyHash);
    if (batch === undefined) break;
    yield* batch.writes;
    from = batch.nextKeyHash;
  }
  if (from >= toKeyHash) return;
  const middle = (keyHashToSlot(from) + keyHashToSlot(toKeyHash)) >>> 1;
  if (middle === keyHashToSlot(from)) damage.addRange(from, toKeyHash);
  else {
    yield* readRangeWrites(side, table, damage, from, slotToFirstKeyHash(middle));
    yield* readRangeWrites(side, table, damage, slotToFirstKeyHash(middle), toKeyHash);
  }
}

interface RecordBatch {
  readonly writes: readonly SideWrite[];
  /** Where the next batch begins. */
  readonly nextKeyHash: number;
}

/** Reads the first batch of records in a range. Returns undefined if part of it cannot be read. */
function readBatch(
  side: SideStore,
  table: string,
  damage: DamageTracker,
  fromKeyHash: number,
  toKeyHash: number,
): RecordBatch | undefined {
  const writes: SideWrite[] = [];
  let leftBytes = BATCH_BYTES;
  let nextKeyHash = toKeyHash;
  return unlessUnreadable(() => {
    side.openTable(table).scan(
      fromKeyHash,
      toKeyHash,
      (keyHash, key, { value, version, expiresAtMs }) => {
        // Keys with the same key hash are read together, because the next batch starts at a key hash.
        if (leftBytes <= 0 && keyHash !== writes.at(-1)?.keyHash) {
          nextKeyHash = keyHash;
          return false;
        }
        leftBytes -= key.length + value.length;
        writes.push({ table, keyHash, key, value, version, expiresAtMs });
        return true;
      },
      (damaged) => {
        const slot = keyHashToSlot(damaged.keyHash);
        if (isKeyIntact(damaged, getTableKeyMapping(table)))
          damage.add(damaged.keyHash, damaged.key, damaged.version);
        else damage.addRange(slotToFirstKeyHash(slot), slotToFirstKeyHash(slot + 1));
      },
    );
    return { writes, nextKeyHash };
  });
}

function markAllDamaged(damages: ReadonlyMap<string, DamageTracker>): SideWrite[] {
  for (const [table, damage] of damages) damage.distrust(getTableRange(table));
  return [];
}

/** Returns one description for each damaged part of a side store, given the notes of the home store. */
export function findSideDamage(home: Notes, kind: EngineKind, side: SideStore | undefined): string[] {
  if (side === undefined) return ['the store cannot be opened'];
  if (!matchesHomeCheckpoint(home, kind, side))
    return ['the store does not match the checkpoint of the home store'];
  const tables = unlessUnreadable(() => side.tables());
  if (tables === undefined) return ['the list of tables'];
  const damages = new Map(tables.map((table) => [table, new DamageTracker()]));
  const writes = readableWrites(side, damages);
  while (writes.next().done !== true);
  return [...damages].flatMap(([table, damage]) =>
    [...damage.listParts(0, KEY_HASH_END)].map(({ key, fromKeyHash, toKeyHash }) => {
      if (key !== undefined) return `table ${table}: the record of ${describeStoredKey(table, key)}`;
      const [from, to] = [keyHashToSlot(fromKeyHash), keyHashToSlot(toKeyHash - 1)];
      return `table ${table}: records of slots ${from} to ${to}`;
    }),
  );
}
