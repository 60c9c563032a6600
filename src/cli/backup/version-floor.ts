/**
 * Makes the cluster of a restore continue above the versions of the backup's source, which clients still hold as ETags and fencing
 * tokens. Versions follow the clock, so there is work only if those of the source are ahead of it, as after `quoin recover`,
 * or if the time of the target lags behind it, as after a sleep.
 *
 * Invariant: the versions are raised before a record is written, so a restored key has a greater version than it had.
 */
import { asList, asObject } from '../../base/encoding/json-values.js';
import { type ErrorCode, QuoinError } from '../../base/errors.js';
import { VERSION_EPOCH_MS, VERSIONS_PER_MS } from '../../base/eventual-version.js';
import type { BackupChunk, BackupMetadata } from '../../services/backup/format.js';
import { firstVersionAt, SKIPPED_VERSIONS } from '../../store/machine/log-versions.js';
import { formatUtcTime } from './progress.js';
import { retryWhileSlow } from './slow-cluster.js';
import type { TargetsOptions } from './targets.js';

/** The source is assumed to have run at least this long after its backup, whatever the clocks say. */
const MIN_ELAPSED_MS = 60_000;
/** A target whose cluster time is behind its wall clock by more than this has slept. */
const MAX_LAG_MS = 1000;
/** These errors do not end the restore, which is still better than none. */
const CANNOT_RAISE: ReadonlySet<ErrorCode> = new Set(['LEVEL_TOO_LOW', 'NOT_PERMITTED', 'WRONG_ARGUMENTS']);

type FloorOptions = Pick<TargetsOptions, 'client' | 'commands' | 'warn'>;

export class RestoreVersionFloor {
  readonly #options: FloorOptions;
  /** The highest version that the source is known to have reached, and the time of its latest cut. */
  #version = 0;
  #atMs = 0;
  /** A backup below level 4 lacks the versions of removed keys and released locks, which a recovery may have raised up to here. */
  #assumedVersion = 0;
  #buckets: readonly string[] = [];
  /** The time of the cluster when the restore began. */
  #nowMs = 0;
  #raisedTo = 0;
  /** The version of the wall clock, if the versions of the target lag behind it. */
  #wallVersion = 0;
  #rejection: string | undefined;
  #hasWarned = false;
  /** The time by which the target's keys expired when the restore began. */
  clusterTimeMs = 0;

  constructor(options: FloorOptions) {
    this.#options = options;
  }

  observe(chunk: BackupChunk): void {
    if (chunk.kind === 'head') this.observeCut(chunk.metadata);
    else if (chunk.kind === 'moment') this.observeCut(chunk.moment);
    else if (chunk.kind === 'records')
      for (const { version } of chunk.records) this.#version = Math.max(this.#version, version);
  }

  observeCut({ atMs, versions }: Pick<BackupMetadata, 'atMs' | 'versions'>): void {
    this.#atMs = Math.max(this.#atMs, atMs);
    if (versions === undefined) this.#assumedVersion = firstVersionAt(this.#atMs) + SKIPPED_VERSIONS;
    else this.#version = Math.max(this.#version, ...Object.values(versions));
  }

  /** Chooses one existing bucket of each linearizable replication among `names`, because its buckets share their logs. */
  async begin(names: ReadonlySet<string>): Promise<void> {
    const { client, commands } = this.#options;
    const buckets = asList((await client.request('GET', '/v1/buckets')).buckets).map(asObject);
    const chosen = new Map<string, string>();
    for (const name of names) {
      const bucket = buckets.find((candidate) => candidate.name === name);
      const replication = String(bucket?.replication);
      if (bucket?.linearizable === true && !chosen.has(replication)) chosen.set(replication, name);
    }
    this.#buckets = [...chosen.values()];
    // A user without the right to TIME relies on the clock of this machine.
    const time = await commands
      .in(this.#buckets[0])
      .read('TIME')
      .catch(() => null);
    this.#nowMs = Array.isArray(time)
      ? Number(String(time[0])) * 1000 + Math.floor(Number(String(time[1])) / 1000)
      : Date.now();
    const { timeMs } = await client.request('GET', '/v1/cluster').catch(() => ({ timeMs: undefined }));
    const isLagging = typeof timeMs === 'number' && this.#nowMs - timeMs > MAX_LAG_MS;
    this.clusterTimeMs = typeof timeMs === 'number' ? timeMs : this.#nowMs;
    this.#raisedTo = firstVersionAt(isLagging ? timeMs : this.#nowMs);
    if (isLagging) this.#wallVersion = firstVersionAt(this.#nowMs);
  }

  /** Raises the versions of the cluster above all that have been observed. */
  async raise(): Promise<void> {
    // The source has issued further versions since its cut. They grow more slowly than the clock, until the clock overtakes them.
    const lead = Math.max(0, this.#version - firstVersionAt(this.#atMs));
    const elapsedMs = Math.max(MIN_ELAPSED_MS, this.#nowMs - this.#atMs);
    const known = this.#version + Math.min(lead, elapsedMs * VERSIONS_PER_MS);
    const floor = Math.max(known, this.#assumedVersion, this.#wallVersion);
    if (floor > this.#raisedTo) {
      this.#raisedTo = floor;
      for (const name of this.#buckets) await this.#raiseBucket(name, floor);
    }
    if (this.#rejection === undefined || this.#hasWarned || known <= firstVersionAt(this.#nowMs)) return;
    this.#hasWarned = true;
    const until = formatUtcTime(VERSION_EPOCH_MS + known / VERSIONS_PER_MS);
    this.#options.warn(
      `versions and fencing tokens may be lower than those of the source until ${until}, because QUOIN.RAISEVERSION ${floor} was rejected: ${this.#rejection}`,
    );
  }

  async #raiseBucket(name: string, floor: number): Promise<void> {
    try {
      await retryWhileSlow(() =>
        this.#options.commands.in(name).writeIdempotent([['QUOIN.RAISEVERSION', String(floor)]]),
      );
    } catch (error) {
      if (!(error instanceof QuoinError) || !CANNOT_RAISE.has(error.code)) throw error;
      this.#rejection = error.message;
    }
  }
}
