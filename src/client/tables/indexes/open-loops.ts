/**
 * Keeps a loop over an index from meeting a row again that its own store has moved ahead. The ids of all rows would grow with the
 * loop, so writers report each entry that they remove, and a loop remembers only those rows.
 *
 * Invariant: a removal is reported before its commit. So a loop has either passed the entry, and is told, or finds it among the
 * recent removals when a page that was read before the commit brings it.
 */
import type { BucketIdentity } from '../../bucket/identity.js';
import type { RowSelection } from '../lookups/selection.js';

/** At least this many characters of the latest removed keys are kept, which covers the commits in flight. */
const RECENT_KEY_CHARACTERS = 1 << 20;

interface StoreMoves {
  /** The loops by their bucket and index. The references are weak, because an application may abandon an iterator. */
  readonly loops: Map<string, Set<WeakRef<IndexLoop>>>;
  recent: Set<string>;
  earlier: Set<string>;
  recentCharacters: number;
}

const STORE_MOVES = new WeakMap<object, StoreMoves>();

function getMoves({ storeIdentity }: BucketIdentity): StoreMoves {
  let moves = STORE_MOVES.get(storeIdentity);
  if (moves === undefined) {
    moves = { loops: new Map(), recent: new Set(), earlier: new Set(), recentCharacters: 0 };
    STORE_MOVES.set(storeIdentity, moves);
  }
  return moves;
}

/** `base` is what the keys of the index begin with. */
export function reportRemovedEntry(bucket: BucketIdentity, base: string, key: string, id: string): void {
  const moves = getMoves(bucket);
  moves.recentCharacters += key.length;
  if (moves.recentCharacters > RECENT_KEY_CHARACTERS)
    [moves.earlier, moves.recent, moves.recentCharacters] = [moves.recent, new Set(), key.length];
  moves.recent.add(key);
  const loops = moves.loops.size === 0 ? undefined : moves.loops.get(`${bucket.name} ${base}`);
  for (const reference of loops ?? []) {
    const loop = reference.deref();
    if (loop === undefined) loops?.delete(reference);
    else loop.noteRemoval(key, id);
  }
}

export class IndexLoop {
  readonly #moves: StoreMoves;
  readonly #name: string;
  readonly #selection: RowSelection;
  readonly #reference = new WeakRef<IndexLoop>(this);
  /** The rows that the loop has had, and that have left their entries since. */
  readonly #movedIds = new Set<string>();
  /** The rows that have left an entry ahead. A merge may have read that entry already, and meet the new one first. */
  readonly #movingIds = new Set<string>();
  #lastKey: Buffer | undefined;

  constructor(bucket: BucketIdentity, selection: RowSelection) {
    this.#moves = getMoves(bucket);
    this.#name = `${bucket.name} ${selection.base}`;
    this.#selection = selection;
    const { loops } = this.#moves;
    loops.set(this.#name, (loops.get(this.#name) ?? new Set<WeakRef<IndexLoop>>()).add(this.#reference));
  }

  /** Returns the rows of the next page that the loop has not had. */
  admit<Row extends { readonly key: Buffer; readonly id: string }>(page: Row[]): Row[] {
    const last = page.at(-1);
    if (last === undefined) return page;
    this.#lastKey = last.key;
    const { recent, earlier } = this.#moves;
    if (recent.size === 0) return page;
    return page.filter(({ key, id }) => {
      if (this.#movedIds.has(id)) return false;
      const text = key.toString('utf8');
      if (recent.has(text) || earlier.has(text) || this.#movingIds.has(id)) this.#movedIds.add(id);
      return true;
    });
  }

  noteRemoval(key: string, id: string): void {
    const [selection, last, removed] = [this.#selection, this.#lastKey, Buffer.from(key)];
    if (!selection.has(removed, 'remaining')) return;
    if (last !== undefined && !selection.precedes(selection.rank(last), selection.rank(removed)))
      this.#movedIds.add(id);
    else if (selection.isMerged) this.#movingIds.add(id);
  }

  close(): void {
    const loops = this.#moves.loops.get(this.#name);
    loops?.delete(this.#reference);
    if (loops?.size === 0) this.#moves.loops.delete(this.#name);
  }
}
