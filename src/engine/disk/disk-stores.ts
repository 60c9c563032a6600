/**
 * Combines all disk stores of a node, so that a checkpoint shows one instant of all of them (reasons:
 * docs/internals/decisions/storage/redo-in-files.md).
 *
 * The home store has the notes (checkpoint metadata), the tables of the node itself, and the buckets that ask for it. The stores
 * of other engines are the side stores. A small checkpoint that concerns only the home store is one transaction there. Any other
 * checkpoint is first written to files, as redo (`redo-files.ts`). Then a transaction of the home store, with the notes, is the
 * commit point, and the stores apply their parts in steps: large transactions in a B+tree cost more for each write, and leave as
 * much unused space as they have changed. The commit is reported when everything is durable; after a crash it is repeated from
 * the files. Closing the stores does not wait for the steps either, because a stop has a deadline.
 *
 * Invariants:
 * - no store has any part of a checkpoint that has not reached its commit point;
 * - before the first read each store has the whole last checkpoint, unless the caller of `recover` has taken over its writes.
 *
 * While a commit is in flight, reads may show a part of it.
 */
import { asError, QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { KEY_HASH_END } from '../../base/slots.js';
import type { Clock } from '../../env/env.js';
import { isTransientDiskError } from '../../env/system-errors.js';
import { noteName } from '../engine-host.js';
import { isSideEngine } from '../engines.js';
import { RECOUNT_NOTE } from '../ledger/ledger-engine.js';
import { readRedoTable } from '../legacy/redo-table.js';
import type { KeyHashRange } from '../record.js';
import { DAMAGE_NOTE, type DamageTracker, type RecordDamaged } from '../repair/damage.js';
import { commitTo } from '../repair/salvaged-store.js';
import type {
  BatchThrottle,
  DiskBatch,
  DiskStore,
  DiskTable,
  EngineKind,
  InterruptedCommit,
} from '../types.js';
import { decodeRedoNote, encodeRedoNote, REDO, type RedoNote, type StoreRedo } from './redo-codec.js';
import { REDO_FILES_NOTE, type RedoFiles, type TableRedo } from './redo-files.js';
import type { SideStore, SideWrite } from './side-store.js';
import { throttleForRemainder, WriteSlices } from './write-slices.js';
import { type TransactionSize, WriteSplitter } from './write-splitter.js';

/** Size of one transaction of the home store. A smaller batch needs no redo, unless it has time for smaller transactions. */
const TRANSACTION_SIZE: TransactionSize = { writes: 8192, bytes: 16 << 20 };
/**
 * A commit that keeps to its schedule rests between transactions, and then writes what is due, but at least this many records. The
 * sync of a large transaction holds up those of the log, and its writes stay on the heap until collections of garbage must copy them.
 */
const MIN_THROTTLED_WRITES = 64;
/** A sync takes its time for pages. So if writes share pages, a transaction waits for those of this many. */
const MIN_THROTTLED_PAGES = 40;
/** A larger batch is split if it has the time. */
const MAX_UNHURRIED_WRITES = 1024;
/** Share of a commit's time for writing the redo. */
const REDO_SHARE = 1 / 4;
const NO_REDO: RedoNote = { isApplied: true, stores: [] };

export interface DiskStoresOptions {
  readonly home: DiskStore;
  readonly clock: Clock;
  /** Begins to open a store for another engine than the home store's, or throws. */
  readonly openSide: (kind: EngineKind) => SideStore;
  /** Side stores that have files on disk. */
  readonly existingSides?: readonly EngineKind[];
  readonly redoFiles: RedoFiles;
  readonly transactionSize?: TransactionSize;
}

export class DiskStores implements DiskStore {
  readonly kind: EngineKind;
  readonly file: DiskStore['file'];
  readonly #home: DiskStore;
  readonly #clock: Clock;
  readonly #openSide: (kind: EngineKind) => SideStore;
  readonly #existingSides: readonly EngineKind[];
  readonly #redoFiles: RedoFiles;
  readonly #transactionSize: TransactionSize;
  readonly #sides = new Map<EngineKind, SideStore>();
  /** The side stores of the tables that are not in the home store. */
  readonly #sideOfTable = new Map<string, SideStore>();
  /** Tables of side stores that the next commit removes. */
  #pendingDrops = new Set<string>();
  /** The part of the last commit for side stores; undefined: there is none. */
  #redo: RedoNote | undefined;
  /** The commit in flight, if it needs redo. */
  #committing: Promise<void> = Promise.resolve();
  /** Throttles the transactions of the last such commit. */
  #slices: WriteSlices | undefined;
  #failure: Error | undefined;
  #closed = false;
  #hasStoppedWaiting = false;

  constructor({
    home,
    clock,
    openSide,
    existingSides = [],
    redoFiles,
    transactionSize = TRANSACTION_SIZE,
  }: DiskStoresOptions) {
    this.kind = home.kind;
    this.file = home.file;
    this.#home = home;
    this.#clock = clock;
    this.#openSide = openSide;
    this.#existingSides = existingSides;
    this.#redoFiles = redoFiles;
    this.#transactionSize = transactionSize;
  }

  get failure(): Error | undefined {
    if (this.#failure !== undefined) return this.#failure;
    for (const side of this.#sides.values()) if (side.failure !== undefined) return side.failure;
    return this.#home.failure;
  }

  get blockingError(): Error | undefined {
    for (const side of this.#sides.values()) if (side.blockingError !== undefined) return side.blockingError;
    return this.#home.blockingError;
  }

  stopWaiting(): void {
    this.#hasStoppedWaiting = true;
    this.#home.stopWaiting?.();
    for (const side of this.#sides.values()) side.stopWaiting?.();
  }

  async recover(defer?: (commit: InterruptedCommit) => void): Promise<void> {
    const note = this.#home.note(REDO);
    this.#redo = note && decodeRedoNote(note);
    await this.#requireKnown();
    const filesNote = this.#home.note(REDO_FILES_NOTE);
    const redone = this.#redoFiles.open(filesNote);
    const tables = new Map([...redone].map(([table, { writes }]) => [table, writes]));
    if (defer !== undefined && this.#mayDefer([...redone.values()])) {
      for (const store of this.#redo?.stores ?? []) {
        const side = await this.#openMatchingSide(store);
        for (const table of [...side.tables(), ...(store.tables ?? [])]) this.#sideOfTable.set(table, side);
      }
      defer({
        tables,
        complete: (batch, onDurable) => {
          this.#committing = this.#complete(batch).then(() => onDurable(undefined), onDurable);
        },
      });
      return;
    }
    const notes = await this.#clearDamaged(redone);
    await this.#apply(tables);
    if (this.#home.tables().includes(REDO)) this.#home.dropTable(REDO);
    if (filesNote !== undefined || this.#redo?.isApplied === false) await this.#noteApplied(notes);
    this.#redoFiles.removeAll();
    for (const side of this.#sides.values())
      for (const table of side.tables()) this.#sideOfTable.set(table, side);
  }

  /**
   * Returns whether the redo can be applied while the stores are read. A side store may still lack drops and cleared ranges, and
   * damage changes the notes. The redo must also fit into memory, whose budget may have been larger when it was written.
   */
  #mayDefer(tables: readonly TableRedo[]): boolean {
    if (this.#redo?.stores.every(hasOnlyWritesInFiles) === false) return false;
    if (tables.some(({ damage }) => damage.size > 0)) return false;
    const sizeBytes = tables.reduce((sum, table) => sum + table.sizeBytes, 0);
    return sizeBytes >= LIMITS.backgroundRedoBytes && sizeBytes <= LIMITS.maxLedgerBytes;
  }

  async #complete({ tables, throttle }: Pick<DiskBatch, 'tables' | 'throttle'>): Promise<void> {
    try {
      await this.#apply(tables, throttle);
      if (this.#closed) return;
      await this.#noteApplied();
      this.#redoFiles.removeAll();
    } catch (error) {
      this.#failure = asError(error);
      throw error;
    }
  }

  /** Rejects side stores that the home store does not know: they were written together with a different home store. */
  async #requireKnown(): Promise<void> {
    for (const kind of this.#existingSides) {
      if (this.#redo?.stores.some((one) => one.kind === kind) === true) continue;
      const side = this.#side(kind);
      await side.opened;
      if (side.applied !== 0) throw this.#checkpointMismatchError(side, 0);
    }
  }

  #checkpointMismatchError({ kind, applied }: SideStore, number: number): QuoinError {
    return new QuoinError(
      'CHECKPOINT_DAMAGED',
      `the ${kind} store has checkpoint ${applied}, and the ${this.kind} store beside it ${number}: they are from different points in time`,
    );
  }

  /**
   * Empties the ranges whose redo cannot be read, since it is unknown what was written there, and marks them as damaged so that
   * other replicas restore them. Returns the notes that record this.
   */
  async #clearDamaged(redone: ReadonlyMap<string, TableRedo>): Promise<Map<string, Buffer | undefined>> {
    const notes = new Map<string, Buffer | undefined>();
    const cleared = new Map<string, readonly KeyHashRange[]>();
    for (const [table, { damage }] of redone) {
      if (damage.size === 0) continue;
      cleared.set(table, listDamagedRanges(damage));
      const known = this.#home.note(noteName(table, DAMAGE_NOTE));
      if (known !== undefined) damage.restore(known);
      notes.set(noteName(table, DAMAGE_NOTE), damage.encode());
      notes.set(noteName(table, RECOUNT_NOTE), Buffer.from('1'));
    }
    const ofSides = new Set(this.#redo?.stores.flatMap(({ tables }) => tables ?? []));
    const own = [...cleared].filter(([table]) => !ofSides.has(table));
    for (const [table] of own) this.#home.openTable(table);
    if (own.length > 0)
      await commitTo(this.#home, { tables: new Map(), cleared: new Map(own), notes: new Map() });
    if (this.#redo !== undefined && own.length < cleared.size)
      this.#redo = {
        ...this.#redo,
        stores: this.#redo.stores.map((store) => ({
          ...store,
          cleared: new Map([
            ...store.cleared,
            ...[...cleared].filter(([table]) => store.tables?.includes(table) === true),
          ]),
        })),
      };
    return notes;
  }

  #side(kind: EngineKind): SideStore {
    let side = this.#sides.get(kind);
    if (side === undefined) {
      side = this.#openSide(kind);
      if (this.#hasStoppedWaiting) side.stopWaiting?.();
      this.#sides.set(kind, side);
    }
    return side;
  }

  tables(): string[] {
    const names = this.#home.tables().filter((name) => name !== REDO);
    for (const side of this.#sides.values()) names.push(...side.tables());
    return names;
  }

  openTable(name: string, kind: EngineKind = this.kind): DiskTable {
    if (!isSideEngine(kind)) return this.#home.openTable(name);
    const side = this.#side(kind);
    this.#sideOfTable.set(name, side);
    return side.openTable(name);
  }

  async copyTo(directory: string): Promise<void> {
    const [side] = this.#sides.values();
    const copyHome = this.#home.copyTo?.bind(this.#home);
    if (side !== undefined || copyHome === undefined)
      throw new QuoinError(
        'NOT_SUPPORTED',
        `the ${side?.kind ?? this.kind} store cannot be copied while it is open`,
      );
    await this.#redoFiles.copyWith(() => copyHome(directory), directory);
  }

  dropTable(name: string): void {
    if (this.#sideOfTable.has(name)) this.#pendingDrops.add(name);
    else this.#home.dropTable(name);
  }

  note(name: string): Buffer | undefined {
    return this.#home.note(name);
  }

  commit(batch: DiskBatch, onDurable: (error: Error | undefined) => void): void {
    const dropped = this.#pendingDrops;
    this.#pendingDrops = new Set();
    const affectsSides =
      dropped.size > 0 ||
      [...batch.tables.keys(), ...(batch.cleared?.keys() ?? [])].some((name) => this.#sideOfTable.has(name));
    const isUnhurried = (batch.throttle?.dueShare() ?? 1) < 1;
    const maxWrites = Math.min(
      this.#maxWrites,
      isUnhurried ? MAX_UNHURRIED_WRITES : Number.POSITIVE_INFINITY,
    );
    const isLarge = batch.tables.size > 0 && (batch.throttle?.writeCount ?? 0) > maxWrites;
    if (affectsSides || isLarge || this.#failure !== undefined)
      this.#committing = this.#commitWithRedo(batch, dropped).then(() => onDurable(undefined), onDurable);
    else this.#home.commit(batch, onDurable);
  }

  get #maxWrites(): number {
    return Math.min(
      this.#transactionSize.writes,
      this.file?.maxTransactionWrites ?? Number.POSITIVE_INFINITY,
    );
  }

  get #minThrottledWrites(): number {
    const writes = Math.floor(MIN_THROTTLED_PAGES * (this.file?.writesPerPage ?? 1));
    return Math.max(MIN_THROTTLED_WRITES, Math.min(writes, MAX_UNHURRIED_WRITES, this.#maxWrites));
  }

  async #commitWithRedo(batch: DiskBatch, dropped: ReadonlySet<string>): Promise<void> {
    if (this.#failure !== undefined) throw this.#failure;
    let isDecided = false;
    try {
      const files = await this.#redoFiles.write(
        batch.tables,
        this.#throttleForPhase(batch.throttle, 0, REDO_SHARE),
      );
      await this.#decide(batch, dropped, files.note);
      isDecided = true;
      await this.#apply(batch.tables, this.#throttleForPhase(batch.throttle, REDO_SHARE, 1));
      if (this.#closed) return;
      await this.#noteApplied();
      files.remove();
    } catch (error) {
      // A commit rejected for lack of space has changed nothing, and can be retried.
      if (!isDecided && isTransientDiskError(error)) for (const name of dropped) this.#pendingDrops.add(name);
      else this.#failure = asError(error);
      throw error;
    }
  }

  /** Commits the notes to the home store. This is the commit point: from here on the checkpoint survives a crash. */
  async #decide(batch: DiskBatch, dropped: ReadonlySet<string>, filesNote: Buffer): Promise<void> {
    const redo = { isApplied: false, stores: this.#buildRedo(batch, dropped) };
    const notes = new Map(batch.notes).set(REDO_FILES_NOTE, filesNote);
    if (redo.stores.length > 0) notes.set(REDO, encodeRedoNote(redo));
    const cleared = [...(batch.cleared ?? [])].filter(([table]) => !this.#sideOfTable.has(table));
    await commitTo(this.#home, { tables: new Map(), cleared: new Map(cleared), notes });
    this.#redo = redo;
  }

  #buildRedo(batch: DiskBatch, dropped: ReadonlySet<string>): StoreRedo[] {
    return [...this.#sides.values()].map((side): StoreRedo => {
      const belongsToSide = (table: string): boolean => this.#sideOfTable.get(table) === side;
      const own = {
        dropped: [...dropped].filter(belongsToSide),
        cleared: new Map([...(batch.cleared ?? [])].filter(([table]) => belongsToSide(table))),
        tables: [...batch.tables.keys()].filter(belongsToSide),
      };
      const isAffected = own.dropped.length + own.cleared.size + own.tables.length > 0;
      const last = this.#redo?.stores.find(({ kind }) => kind === side.kind)?.number ?? 0;
      return { kind: side.kind, number: isAffected ? last + 1 : last, ...own };
    });
  }

  /** Applies the committed checkpoint to every store, unless they are being closed. */
  async #apply(tables: DiskBatch['tables'], throttle?: BatchThrottle): Promise<void> {
    const { stores } = this.#redo ?? NO_REDO;
    const ofSides = new Set(stores.flatMap((store) => store.tables ?? []));
    const own = new Map([...tables].filter(([table]) => !ofSides.has(table)));
    const batches = new WriteSplitter(own, this.#transactionSize);
    for (const table of own.keys()) this.#home.openTable(table);
    const rest = (): { readonly throttle?: BatchThrottle } =>
      throttle ? { throttle: throttleForRemainder(throttle, batches.written) } : {};
    this.#slices = new WriteSlices(this.#clock, throttle);
    while (batches.hasMore) {
      const minWrites = this.#minThrottledWrites;
      if (countDueWrites(rest().throttle) < this.#maxWrites)
        await this.#slices.rest(batches.written + minWrites);
      if (this.#closed) return;
      const remainder = rest();
      const maxWrites = Math.min(this.#maxWrites, Math.max(minWrites, countDueWrites(remainder.throttle)));
      await commitTo(this.#home, { tables: batches.next(maxWrites), notes: new Map(), ...remainder });
    }
    for (const store of stores) {
      if (this.#closed) return;
      const { kind, number, dropped, cleared, tables: names } = store;
      const side = await this.#openMatchingSide(store);
      if (side.applied === number) continue;
      const read = (): Iterator<SideWrite> =>
        names === undefined ? readRedoTable(this.#home, kind, refuseDamaged) : sideWrites(names, tables);
      await side.apply({ number, dropped, cleared, writes: { [Symbol.iterator]: read }, ...rest() });
    }
  }

  /** Opens a side store, which must have the last checkpoint, or the one before it while there is redo. */
  async #openMatchingSide({ kind, number }: StoreRedo): Promise<SideStore> {
    const side = this.#side(kind);
    await side.opened;
    const canRedo = this.#redo?.isApplied === false && side.applied === number - 1;
    if (side.applied !== number && !canRedo) throw this.#checkpointMismatchError(side, number);
    return side;
  }

  /** Notes that all stores have the whole last checkpoint. */
  async #noteApplied(notes = new Map<string, Buffer | undefined>()): Promise<void> {
    notes.set(REDO_FILES_NOTE, undefined);
    if (this.#redo?.isApplied === false) {
      const stores = this.#redo.stores.map(({ kind, number }): StoreRedo => {
        return { kind, number, dropped: [], cleared: new Map(), tables: [] };
      });
      this.#redo = { isApplied: true, stores };
      if (stores.length > 0) notes.set(REDO, encodeRedoNote(this.#redo));
    }
    await commitTo(this.#home, { tables: new Map(), notes });
  }

  /**
   * Returns the rate limit for the phase between the fractions `from` and `to` of a commit's time. Closing the stores lifts the
   * limit, because it waits for the commit point.
   */
  #throttleForPhase(
    throttle: BatchThrottle | undefined,
    from: number,
    to: number,
  ): BatchThrottle | undefined {
    if (throttle === undefined) return undefined;
    const dueShare = (doneShare = 0): number =>
      this.#closed ? 1 : (throttle.dueShare(from + doneShare * (to - from)) - from) / (to - from);
    return { writeCount: throttle.writeCount, dueShare };
  }

  async close(): Promise<void> {
    this.#closed = true;
    this.#slices?.disableThrottle();
    this.stopWaiting();
    await this.#committing;
    await this.#home.close();
    await Promise.all([...this.#sides.values()].map((side) => side.close()));
  }
}

/** Returns the number of writes that are due by now, which has no limit when all are. */
function countDueWrites(throttle: BatchThrottle | undefined): number {
  const dueShare = throttle?.dueShare() ?? 1;
  return throttle === undefined || dueShare >= 1 ? Number.POSITIVE_INFINITY : dueShare * throttle.writeCount;
}

function hasOnlyWritesInFiles({ tables, dropped, cleared }: StoreRedo): boolean {
  return tables !== undefined && dropped.length === 0 && cleared.size === 0;
}

function* sideWrites(names: readonly string[], tables: DiskBatch['tables']): Generator<SideWrite> {
  for (const table of names) for (const write of tables.get(table) ?? []) yield { table, ...write };
}

function listDamagedRanges(damage: DamageTracker): KeyHashRange[] {
  return [...damage.listParts(0, KEY_HASH_END)].filter(({ key }) => key === undefined);
}

/** A side store cannot continue without its whole redo. */
function refuseDamaged(damaged: RecordDamaged): never {
  throw new QuoinError('CHECKPOINT_DAMAGED', `the redo of a checkpoint is damaged: ${damaged.message}`);
}
