/**
 * Measures the load of this node once a second. Membership gossip spreads it as a digest, and other nodes send fewer reads to a
 * busy node.
 */
import type { KnownMap } from '../../cluster/known-map.js';
import type { EngineHost } from '../../engine/engine-host.js';
import type { Membership } from '../../peers/membership.js';
import type { LoadDigest } from '../../protocol/swim/types.js';
import type { EventualBuckets } from '../../replication/quorum/eventual-buckets.js';
import type { Router } from '../routing/router.js';

const INTERVAL_MS = 1000;
/** A digest without a relevant change is repeated after this time. */
const REPEAT_MS = 60_000;

export interface LoadSources {
  readonly router: Pick<Router, 'requests'>;
  readonly engines: Pick<EngineHost, 'memoryBytes'>;
  readonly eventual: Pick<EventualBuckets, 'readP99Ms'>;
  readonly known: Pick<KnownMap, 'epoch'>;
  readonly membership: Pick<Membership, 'setLoad'>;
}

export class LoadMeter {
  readonly #sources: LoadSources;
  #reportedAtMs: number;
  #reportedCommands = 0;
  #worstLagMs = 0;
  #lastSent: LoadDigest | undefined;
  #repeatAtMs = 0;

  constructor(sources: LoadSources, nowMs: number) {
    this.#sources = sources;
    this.#reportedAtMs = nowMs;
  }

  /** Gossips a digest once a second, unless it is almost the same as the last one. `lateMs` is the delay of this tick. */
  tick(nowMs: number, lateMs: number): void {
    this.#worstLagMs = Math.max(this.#worstLagMs, lateMs);
    const elapsedMs = nowMs - this.#reportedAtMs;
    if (elapsedMs < INTERVAL_MS) return;
    const { router, engines, eventual, known, membership } = this.#sources;
    const commands = router.requests;
    const digest: LoadDigest = {
      loopLagMs: Math.round(this.#worstLagMs),
      requestsPerSecond: Math.round(((commands - this.#reportedCommands) * 1000) / elapsedMs),
      memoryBytes: engines.memoryBytes(),
      readP99Ms: Math.round(eventual.readP99Ms()),
      epoch: known.epoch,
    };
    this.#reportedAtMs = nowMs;
    this.#reportedCommands = commands;
    this.#worstLagMs = 0;
    if (nowMs < this.#repeatAtMs && !hasChangedEnough(digest, this.#lastSent)) return;
    this.#lastSent = digest;
    this.#repeatAtMs = nowMs + REPEAT_MS;
    membership.setLoad(digest);
  }
}

/** Returns whether the difference is large enough to change where other nodes send reads. */
function hasChangedEnough(digest: LoadDigest, lastSent: LoadDigest | undefined): boolean {
  if (lastSent === undefined || digest.epoch !== lastSent.epoch) return true;
  const differs = (current: number, before: number, minimum: number): boolean =>
    Math.abs(current - before) > Math.max(minimum, before / 10);
  return (
    differs(digest.loopLagMs, lastSent.loopLagMs, 20) ||
    differs(digest.requestsPerSecond, lastSent.requestsPerSecond, 10) ||
    differs(digest.memoryBytes, lastSent.memoryBytes, 2 ** 20) ||
    differs(digest.readP99Ms, lastSent.readP99Ms, 2)
  );
}
