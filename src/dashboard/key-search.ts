/**
 * The keys with one prefix, as far as they have been listed. Each step reads a bounded number of keys. In an ordered bucket it
 * jumps over large folders, so all folders of a level appear however many keys they hold.
 */
import { signal } from '@preact/signals';
import type { JsonBytes } from '../api/status/key-details.js';
import type { BucketOverview } from '../api/status/overview.js';
import { fromLatin1, toLatin1 } from './bytes.js';
import { getErrorMessage } from './http.js';
import { findFolder, foldKeys, type KeyRow, listFlat, skipFolder } from './key-folders.js';
import {
  fetchKeyMetadata,
  fetchKeyPage,
  isOrdered,
  type KeyMetadataView,
  type ListPosition,
} from './keys.js';

const ROWS_PER_STEP = 200;
const KEYS_PER_STEP = 20_000;
const BYTES_PER_STEP = 8 * 1024 * 1024;
/** About this many keys of a folder are counted before the listing skips the rest of it. */
const COUNTED_KEYS = 500;
/** With more changed keys than this, listing again is cheaper than asking about each. */
const MAX_PATCHED_KEYS = 1000;
const KEPT_CHANGES = 30;

export interface KeyChange {
  readonly key: JsonBytes;
  readonly atMs: number;
  readonly metadata: KeyMetadataView;
}

class Listing {
  readonly keys = new Set<string>();
  readonly skippedFolders = new Set<string>();
  /** The position is undefined once the listing has reached the end. */
  position: ListPosition | undefined = {};
  lastKey = '';
  /** The number of keys that changes have added. */
  addedKeys = 0;
}

export class KeySearch {
  readonly #bucket: BucketOverview;
  readonly #isFolded: boolean;
  readonly #ending = new AbortController();
  /** The prefix, encoded by `toLatin1`. */
  readonly prefix: string;
  readonly rows = signal<readonly KeyRow[]>([]);
  readonly metadata = signal<ReadonlyMap<string, KeyMetadataView>>(new Map());
  /** The latest changes while the prefix is followed, newest first. */
  readonly changes = signal<readonly KeyChange[]>([]);
  readonly hasMore = signal(false);
  readonly isBusy = signal(true);
  readonly failure = signal('');
  #listing = new Listing();
  #maxRows = ROWS_PER_STEP;
  /** Steps run one after the other, since each continues where the last one ended. */
  #queue = Promise.resolve();

  constructor(bucket: BucketOverview, prefix: JsonBytes, isFolded: boolean) {
    this.#bucket = bucket;
    this.prefix = toLatin1(prefix);
    this.#isFolded = isFolded;
  }

  /** Lists from the start. The old rows stay until the new ones are there. */
  reload(): Promise<void> {
    return this.#enqueue(() => this.#relist());
  }

  more(): Promise<void> {
    this.isBusy.value = true;
    this.#maxRows = this.rows.value.length + ROWS_PER_STEP;
    return this.#enqueue(() => this.#listStep());
  }

  /** Updates the listing for these changed keys. If `keys` is undefined, everything is listed again. */
  update(keys: readonly JsonBytes[] | undefined): Promise<void> {
    if (keys === undefined) return this.reload();
    return this.#enqueue(async () => {
      const mustRelist = keys.length > MAX_PATCHED_KEYS || this.#listing.addedKeys > KEYS_PER_STEP;
      await this.#patch(mustRelist ? keys.slice(-KEPT_CHANGES) : keys);
      if (mustRelist) await this.#relist();
    });
  }

  stop(): void {
    this.#ending.abort();
  }

  #enqueue(step: () => Promise<void>): Promise<void> {
    this.#queue = this.#queue.then(async () => {
      try {
        await step();
        await this.#describeRows();
        this.failure.value = '';
      } catch (error) {
        this.failure.value = getErrorMessage(error);
      }
      this.isBusy.value = false;
    });
    return this.#queue;
  }

  async #relist(): Promise<void> {
    this.#listing = new Listing();
    await this.#listStep();
    await this.#describeRows(new Map());
  }

  async #listStep(): Promise<void> {
    const listing = this.#listing;
    const prefix = fromLatin1(this.prefix);
    let [keysRead, bytesRead] = [0, 0];
    while (listing.position !== undefined && keysRead < KEYS_PER_STEP && bytesRead < BYTES_PER_STEP) {
      if (this.#fold().length > this.#maxRows) break;
      const { keys, cursor } = await fetchKeyPage(
        this.#bucket,
        prefix,
        listing.position,
        this.#ending.signal,
      );
      const names = keys.map(toLatin1);
      for (const name of names) {
        listing.keys.add(name);
        bytesRead += name.length;
      }
      keysRead += names.length;
      listing.lastKey = names.at(-1) ?? listing.lastKey;
      listing.position = cursor === undefined ? undefined : this.#findNextPosition(names, cursor);
      // A search through a large bucket shows what it has found so far.
      if (this.isBusy.value) this.#publish();
    }
    this.#publish();
  }

  #findNextPosition(page: readonly string[], cursor: string): ListPosition {
    const { lastKey, skippedFolders, position } = this.#listing;
    const folder = this.#isFolded && isOrdered(this.#bucket) ? findFolder(lastKey, this.prefix) : undefined;
    const isLarge = folder !== undefined && (page.at(-COUNTED_KEYS) ?? page[0])?.startsWith(folder) === true;
    if (!isLarge) return { from: position?.from, cursor };
    skippedFolders.add(folder);
    return { from: fromLatin1(skipFolder(folder)) };
  }

  #fold(): readonly KeyRow[] {
    const { keys, skippedFolders, position, lastKey } = this.#listing;
    if (!this.#isFolded) return listFlat(keys);
    const isListed = (folder: string): boolean =>
      position === undefined || (isOrdered(this.#bucket) && skipFolder(folder) <= lastKey);
    return foldKeys(keys, this.prefix, (folder) => skippedFolders.has(folder) || !isListed(folder));
  }

  #publish(): void {
    const rows = this.#fold();
    this.rows.value = rows.slice(0, this.#maxRows);
    this.hasMore.value = rows.length > this.#maxRows || this.#listing.position !== undefined;
  }

  /** Fetches the metadata of the shown keys that `known` lacks, and drops that of keys that are not shown. */
  async #describeRows(known = this.metadata.value): Promise<void> {
    const names = this.rows.value.filter(({ count }) => count === undefined).map(({ name }) => name);
    const missing = names.filter((name) => !known.has(name));
    const described = await fetchKeyMetadata(this.#bucket, missing.map(fromLatin1), this.#ending.signal);
    const metadata = new Map(missing.map((name, index) => [name, described[index]!]));
    this.metadata.value = new Map(names.map((name) => [name, known.get(name) ?? metadata.get(name)!]));
  }

  async #patch(keys: readonly JsonBytes[]): Promise<void> {
    const listing = this.#listing;
    const described = await fetchKeyMetadata(this.#bucket, keys, this.#ending.signal);
    const changes = keys.map((key, index) => ({ key, atMs: Date.now(), metadata: described[index]! }));
    const metadata = new Map(this.metadata.value);
    for (const change of changes) {
      const name = toLatin1(change.key);
      if (!name.startsWith(this.prefix)) continue;
      metadata.set(name, change.metadata);
      if (change.metadata.type === 'none') listing.keys.delete(name);
      else if (!listing.keys.has(name)) {
        listing.keys.add(name);
        listing.addedKeys++;
      }
    }
    this.metadata.value = metadata;
    this.changes.value = [...changes.reverse(), ...this.changes.value].slice(0, KEPT_CHANGES);
    this.#publish();
  }
}
