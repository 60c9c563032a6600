/**
 * Keeps a loop over an index from meeting a row again that its own store has moved ahead. The ids of all rows would grow with the
 * loop, so writers report each entry that they remove, and a loop remembers only those rows.
 *
 * Invariant: a removal is reported before its commit. So a loop has either passed the entry, and is told, or finds it among the
 * recent removals when a page that was read before the commit brings it.
 */
import { isInRange, type KeyRange, restOfRange } from '../../../base/key-range.js';
import type { BucketIdentity } from '../../bucket/identity.js';
import type { TableScan } from '../index-pages.js';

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
  readonly #scan: TableScan;
  readonly #reference = new WeakRef<IndexLoop>(this);
  /** The rows that the loop has had, and that have left their entries since. */
  readonly #movedIds = new Set<string>();
  #passed: KeyRange | undefined;

  constructor(bucket: BucketIdentity, base: string, scan: TableScan) {
    this.#moves = getMoves(bucket);
    this.#name = `${bucket.name} ${base}`;
    this.#scan = scan;
    const { loops } = this.#moves;
    loops.set(this.#name, (loops.get(this.#name) ?? new Set<WeakRef<IndexLoop>>()).add(this.#reference));
  }

  /** Returns the rows of the next page that the loop has not had. */
  admit<Row extends { readonly key: Buffer; readonly id: string }>(page: Row[]): Row[] {
    const last = page.at(-1);
    if (last === undefined) return page;
    this.#passed = restOfRange(this.#scan.range, last.key, !this.#scan.isReverse);
    const { recent, earlier } = this.#moves;
    if (recent.size === 0) return page;
    return page.filter(({ key, id }) => {
      if (this.#movedIds.has(id)) return false;
      const text = key.toString('utf8');
      if (recent.has(text) || earlier.has(text)) this.#movedIds.add(id);
      return true;
    });
  }

  noteRemoval(key: string, id: string): void {
    if (this.#passed !== undefined && isInRange(this.#passed, Buffer.from(key))) this.#movedIds.add(id);
  }

  close(): void {
    const loops = this.#moves.loops.get(this.#name);
    loops?.delete(this.#reference);
    if (loops?.size === 0) this.#moves.loops.delete(this.#name);
  }
}
