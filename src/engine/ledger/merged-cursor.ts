/**
 * Walks both generations of a ledger as one, in the order of (key hash, key): an entry of the active generation hides its equal in
 * the frozen one, and so do the slots cleared in the active one.
 */
import { keyHashToSlot } from '../../base/slots.js';
import type { IndexCursor } from '../memory/index-cursor.js';
import type { EngineRecord } from '../record.js';
import type { LedgerGeneration } from './ledger.js';

export class MergedCursor {
  readonly #active: LedgerGeneration;
  readonly #frozen: LedgerGeneration | undefined;
  readonly #activeCursor: IndexCursor;
  readonly #frozenCursor: IndexCursor | undefined;
  /** Whether the current entry is in the active generation. */
  #atActive = true;
  /** The current entry's key hash; infinite past the end. */
  keyHash = 0;

  constructor(active: LedgerGeneration, frozen: LedgerGeneration | undefined, fromKeyHash: number) {
    this.#active = active;
    this.#frozen = frozen;
    this.#activeCursor = active.table.cursor(fromKeyHash);
    this.#frozenCursor = frozen?.table.cursor(fromKeyHash);
    this.#settle();
  }

  /** Chooses the smaller of both entries, after skipping hidden ones. */
  #settle(): void {
    const active = this.#activeCursor;
    const frozen = this.#frozenCursor;
    while (
      frozen !== undefined &&
      frozen.reference !== 0 &&
      this.#active.hidesSlot(keyHashToSlot(frozen.keyHash))
    ) {
      frozen.next();
    }
    if (frozen === undefined || frozen.reference === 0) {
      this.#atActive = true;
    } else if (active.reference === 0 || frozen.keyHash !== active.keyHash) {
      this.#atActive = active.keyHash < frozen.keyHash;
    } else {
      const order = this.#active.table.compare(
        active.reference,
        frozen.keyHash,
        this.#frozen!.table.key(frozen.reference),
      );
      this.#atActive = order <= 0;
      if (order === 0) {
        // The entry is hidden by its newer equal. The next one of the frozen generation sorts after it, cleared or not.
        frozen.next();
      }
    }
    this.keyHash = this.#atActive ? active.keyHash : frozen!.keyHash;
  }

  next(): void {
    if (this.#atActive) this.#activeCursor.next();
    else this.#frozenCursor!.next();
    this.#settle();
  }

  isTombstone(): boolean {
    return this.#table().isTombstone(this.#reference());
  }

  version(): number {
    return this.#table().version(this.#reference());
  }

  expiresAtMs(): number {
    return this.#table().expiresAtMs(this.#reference());
  }

  digest(): number {
    return this.#table().digest(this.#reference());
  }

  dataBytes(): number {
    return this.#table().dataBytes(this.#reference());
  }

  /** Returns the current entry's record, or undefined for a tombstone. */
  record(): EngineRecord | undefined {
    const table = this.#table();
    const reference = this.#reference();
    return table.isTombstone(reference) ? undefined : table.record(reference);
  }

  key(): Buffer {
    return this.#table().key(this.#reference());
  }

  /** Returns whether the current entry sorts before this key hash and key. */
  isBefore(keyHash: number, key: Buffer): boolean {
    if (this.keyHash !== keyHash) return this.keyHash < keyHash;
    return this.#table().compare(this.#reference(), keyHash, key) < 0;
  }

  isAt(keyHash: number, key: Buffer): boolean {
    return this.keyHash === keyHash && this.#table().compare(this.#reference(), keyHash, key) === 0;
  }

  #table(): LedgerGeneration['table'] {
    return this.#atActive ? this.#active.table : this.#frozen!.table;
  }

  #reference(): number {
    return this.#atActive ? this.#activeCursor.reference : this.#frozenCursor!.reference;
  }
}
