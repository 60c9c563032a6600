/**
 * Keeps the distance between the wall clock and cluster time in `clock.json`, while the wall clock is ahead. That follows a
 * step of the wall clock, or a suspension that the system does not count as a sleep, as of some virtual machines. Without the file
 * the next start would jump to the wall clock, and take the distance from every key that was written after the step.
 *
 * A node with peers also keeps the time on which they have agreed. After a start with clocks that were set back, the nodes without
 * recent records would otherwise outvote those that have some, and these records would be ahead of cluster time by the whole step.
 *
 * Invariants:
 * - a start never begins before the agreed time, and otherwise never later than the wall clock;
 * - a distance counts only for the start that follows its own, because a version that ignores it may have run in between.
 *   `quoin recover` is no start, although it raises the number;
 * - a file that is missing, damaged or cannot be written stops nothing: the next start then begins at the wall clock.
 */
import { sealJson, unsealJson } from '../../base/encoding/sealed-json.js';
import { invariant, QuoinError } from '../../base/errors.js';
import { VERSION_EPOCH_MS } from '../../base/eventual-version.js';
import type { Logger } from '../../base/logger.js';
import type { Disk } from '../../env/env.js';
import { StateFile } from '../../env/state-file.js';
import { isSameOrRecoveredStart } from './starts.js';

const FILE = 'clock.json';
const FORMAT = 1;
/** Smaller distances, and smaller changes of the distance, are not worth a write. */
const TOLERANCE_MS = 250;
/** The file is rewritten this often, so that it bounds the time of the stop even if the wall clock is set back afterwards. */
export const CLOCK_REFRESH_MS = 10_000;

/** The wall clock and the time by which keys expire, at one moment. */
export interface ClockReading {
  readonly wallMs: number;
  readonly timeMs: number;
}

export interface ClockFileOptions {
  readonly disk: Disk;
  readonly logger: Logger;
  readonly directory: string;
  /** The number of the start that is about to be recorded (`starts.ts`). */
  readonly start: number;
}

function computeLeadMs({ wallMs, timeMs }: ClockReading): number {
  return Math.max(0, wallMs - timeMs);
}

export class ClockFile {
  readonly #options: ClockFileOptions;
  readonly #path: string;
  readonly #file: StateFile;
  /** The latest reading of a wall clock that was ahead, or undefined if the file has none. */
  #stored: ClockReading | undefined;
  /** The latest stored time on which the node had agreed with others, or 0. */
  #agreedMs = 0;
  #nextRefreshMs = Number.NEGATIVE_INFINITY;
  #hasFailed = false;

  /** Passes the file on to the new start before that is recorded, so that a kill at any moment leaves a file that counts. */
  constructor(options: ClockFileOptions) {
    const { disk, directory } = options;
    this.#options = options;
    this.#path = `${directory}/${FILE}`;
    this.#file = new StateFile(disk, this.#path);
    if (!disk.exists(this.#path)) return;
    const fields = unsealClock(options);
    this.#stored = parseLead(fields, options);
    if (fields.format === FORMAT && typeof fields.agreedMs === 'number') this.#agreedMs = fields.agreedMs;
    if (this.#stored !== undefined) disk.replace(this.#path, this.#encode(this.#stored));
    else if (this.#agreedMs === 0) disk.remove(this.#path);
  }

  /** Returns the time at which a node begins that starts at `wallMs`. */
  computeStartMs(wallMs: number): number {
    return Math.max(this.#agreedMs, this.#subtractLead(wallMs));
  }

  #subtractLead(wallMs: number): number {
    const stored = this.#stored;
    if (stored === undefined) return wallMs;
    // A wall clock that was set back hides the downtime, so time continues from the latest moment at which the node can have stopped.
    const elapsedMs = wallMs >= stored.wallMs ? wallMs - stored.wallMs : CLOCK_REFRESH_MS;
    return Math.min(wallMs, stored.timeMs + elapsedMs);
  }

  /** Stores the reading if the distance has changed, or if the file is due for a refresh. A node alone has no `agreedMs`. */
  update(reading: ClockReading, nowMs: number, agreedMs = this.#agreedMs): void {
    const leadMs = computeLeadMs(reading);
    const storedMs = this.#stored === undefined ? 0 : computeLeadMs(this.#stored);
    const isDue = (this.#stored !== undefined || this.#hasFailed) && nowMs >= this.#nextRefreshMs;
    const isOutdated = Math.abs(agreedMs - this.#agreedMs) >= CLOCK_REFRESH_MS;
    if (!isDue && !isOutdated && Math.abs(leadMs - storedMs) < TOLERANCE_MS) return;
    this.#agreedMs = agreedMs;
    this.#stored = leadMs < TOLERANCE_MS ? undefined : reading;
    this.#nextRefreshMs = nowMs + CLOCK_REFRESH_MS;
    this.#file.store(this.#encode(reading), (error) => {
      if (error !== undefined && !this.#hasFailed)
        this.#options.logger.warn(
          { path: this.#path, error: error.message, leadMs },
          'cluster time could not be stored, so the next start depends on the wall clock: check the disk',
        );
      this.#hasFailed = error !== undefined;
    });
  }

  /** Resolves when no write is in flight. */
  settled(): Promise<void> {
    return this.#file.settled();
  }

  #encode({ wallMs, timeMs }: ClockReading): Buffer {
    invariant(Number.isFinite(wallMs + timeMs), 'a stored reading has two times');
    return sealJson({ format: FORMAT, start: this.#options.start, wallMs, timeMs, agreedMs: this.#agreedMs });
  }
}

/** Passes the file on to the first start after a recovery. Release 0.8 would otherwise ignore it, and expire keys early. */
export function renewClockFile(options: ClockFileOptions): void {
  void new ClockFile(options);
}

/** Returns how far the wall clock was ahead of the data's time when the node stopped. It changes no file. */
export function readClockLeadMs(options: ClockFileOptions): number {
  const stored = options.disk.exists(`${options.directory}/${FILE}`)
    ? parseLead(unsealClock(options), options)
    : undefined;
  return stored === undefined ? 0 : computeLeadMs(stored);
}

function parseLead(
  fields: Readonly<Record<string, unknown>>,
  options: ClockFileOptions,
): ClockReading | undefined {
  const { format, start, wallMs, timeMs } = fields;
  if (
    format !== FORMAT ||
    typeof start !== 'number' ||
    typeof wallMs !== 'number' ||
    typeof timeMs !== 'number'
  )
    return undefined;
  // The file names the new start already if an earlier attempt ended before it had recorded itself.
  if (![options.start - 1, options.start].some((number) => isSameOrRecoveredStart(start, number)))
    return undefined;
  // Versions cannot express a time before their epoch, as after a first start with a clock that was not set yet.
  return timeMs >= VERSION_EPOCH_MS && wallMs - timeMs >= TOLERANCE_MS ? { wallMs, timeMs } : undefined;
}

function unsealClock({ disk, logger, directory }: ClockFileOptions): Readonly<Record<string, unknown>> {
  const path = `${directory}/${FILE}`;
  try {
    const unsealed = unsealJson(path, disk.read(path), '');
    if (unsealed?.isSealed === true) return unsealed.value;
  } catch (error) {
    if (!(error instanceof QuoinError) || error.code !== 'DIRECTORY_DAMAGED') throw error;
  }
  logger.warn(
    { path },
    'the stored lead of the wall clock is damaged, so keys may expire early: check the disk for faults',
  );
  return {};
}
