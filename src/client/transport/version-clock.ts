/**
 * Assigns versions to writes to eventual buckets. All attempts of a write carry the same version, by which replicas recognize a
 * retry. Versions are based on the cluster time that nodes report, not on this machine's clock.
 *
 * Invariants: versions are unique and strictly increasing; they differ from cluster time by at most half the round trip of the
 * fastest report. If a version is below the key's current one, or another client or a node has used the same one for the key,
 * replicas report a newer version.
 */
import { VERSION_EPOCH_MS, VERSIONS_PER_MS } from '../../base/eventual-version.js';

/** Versions that a client can assign per millisecond. The remaining low bits distinguish clients. */
const CLIENT_VERSIONS_PER_MS = 128;
const CLIENTS = VERSIONS_PER_MS / CLIENT_VERSIONS_PER_MS;

export class VersionClock {
  readonly #client = Math.floor(Math.random() * CLIENTS);
  /** The bounds of the offset of cluster time from `performance.now`, or undefined until a node has reported its time. */
  #aheadMs: { readonly least: number; readonly most: number } | undefined;
  /** The last version assigned, without the client's bits. */
  #latest = 0;
  #aheadOfWallMs = Number.NEGATIVE_INFINITY;

  /** The offset of cluster time from `Date.now` at the latest report. It still holds after a sleep, which stops `performance.now`. */
  get aheadOfWallMs(): number {
    return this.#aheadOfWallMs;
  }

  /** Records that the cluster time was `timeMs` at some point between `sentAtMs` and `receivedAtMs`, both by `performance.now`. */
  learn(timeMs: number, sentAtMs: number, receivedAtMs: number): void {
    this.#aheadOfWallMs = timeMs - Date.now();
    const least = timeMs - receivedAtMs;
    const most = timeMs - sentAtMs;
    const known = this.#aheadMs;
    // Contradictory reports prove that a clock was set or has stood still. The latest report then wins.
    const agrees = known !== undefined && least <= known.most && known.least <= most;
    this.#aheadMs = agrees
      ? { least: Math.max(least, known.least), most: Math.min(most, known.most) }
      : { least, most };
  }

  /** Returns a new version greater than `above`, or undefined while the cluster time is unknown. */
  next(above = 0): number | undefined {
    if (this.#aheadMs === undefined) return undefined;
    const { least, most } = this.#aheadMs;
    const nowMs = Math.floor(performance.now() + (least + most) / 2) - VERSION_EPOCH_MS;
    this.#latest = Math.max(
      nowMs * CLIENT_VERSIONS_PER_MS,
      this.#latest + 1,
      Math.floor(above / CLIENTS) + 1,
    );
    return this.#latest * CLIENTS + this.#client;
  }
}
