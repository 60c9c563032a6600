/** Records from when on each replica has all changes for watchers: it lacks those before it was asked for them, or had to skip some. */
import { ChangeFeed } from '../../src/store/feed/change-feed.js';
import { patchMethod, undoAll } from '../patch.js';

export class HistoryGaps {
  readonly #clock: { readonly nowMs: number };
  readonly #replicas = new WeakMap<ChangeFeed, string>();
  readonly #watched = new WeakSet<ChangeFeed>();
  readonly #completeFromMs = new Map<string, number>();
  /** When a replica last emptied the bucket `default`. */
  clearedAtMs = Number.NEGATIVE_INFINITY;

  constructor(clock: { readonly nowMs: number }) {
    this.#clock = clock;
  }

  register(feed: ChangeFeed, node: string, group: number): void {
    if (!this.#replicas.has(feed)) this.#replicas.set(feed, `${node}/${group}`);
  }

  hasGap(node: string, group: number, sinceMs: number): boolean {
    return (this.#completeFromMs.get(`${node}/${group}`) ?? Number.POSITIVE_INFINITY) >= sinceMs;
  }

  observe(): () => void {
    const noteGap = (feed: ChangeFeed): void => {
      const replica = this.#replicas.get(feed);
      if (replica !== undefined && this.#watched.has(feed))
        this.#completeFromMs.set(replica, this.#clock.nowMs);
    };
    const noteWatched = (feed: ChangeFeed): void => {
      if (this.#watched.has(feed)) return;
      this.#watched.add(feed);
      noteGap(feed);
    };
    const noteCleared = (): void => {
      this.clearedAtMs = this.#clock.nowMs;
    };
    return undoAll([
      patchMethod(
        ChangeFeed.prototype,
        'missed',
        (original) =>
          function (this: ChangeFeed) {
            noteGap(this);
            original.call(this);
          },
      ),
      patchMethod(
        ChangeFeed.prototype,
        'keep',
        (original) =>
          function (this: ChangeFeed, ...args) {
            noteWatched(this);
            original.apply(this, args);
          },
      ),
      patchMethod(
        ChangeFeed.prototype,
        'cleared',
        (original) =>
          function (this: ChangeFeed, bucketId) {
            if (bucketId === 0) noteCleared();
            original.call(this, bucketId);
          },
      ),
    ]);
  }
}
