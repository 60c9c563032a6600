/**
 * Records how far the log has come: a small file outside the log's own directory that names its newest segment.
 *
 * The log itself shows when something is missing in its middle. It cannot show that its newest files are missing, or all of them:
 * the rest is whole, and a directory without files looks like that of a new node. A node that continued from there would have
 * forgotten votes and entries that it has promised to keep.
 *
 * Invariants:
 * - the file names a segment only after that segment is durable, so no crash makes a valid log look damaged;
 * - it names the segment durably before the segment's first batch is written, so before anything in the segment can matter.
 *
 * `end-marker.ts` notices when the end of the newest segment is missing. A log of a version without this file gets one when it is
 * opened.
 */

import { sealJson, unsealJson } from '../base/encoding/sealed-json.js';
import { LOST_DATA_REMEDY, QuoinError } from '../base/errors.js';
import type { Disk } from '../env/env.js';

const FORMAT = 1;

const REMEDY = `Put the missing files back. ${LOST_DATA_REMEDY}`;
const FILE_REMEDY =
  'Undo the change, or put back log.json from any copy of this directory, however old: it names a segment that the log has reached.';

export class LogManifest {
  readonly #disk: Disk;
  readonly #path: string;
  /** The newest segment according to the file; 0: there is no file. */
  #newestSegment: number;
  /** The file was written by a version without an end marker (`end-marker.ts`), or there is no file. */
  readonly isOld: boolean;

  /** Throws LOG_TOO_NEW, and LOG_DAMAGED for a file that cannot be read. */
  constructor(disk: Disk, path: string) {
    this.#disk = disk;
    this.#path = path;
    const stored = disk.exists(path) ? readManifest(disk, path) : { newestSegment: 0, isSealed: false };
    this.#newestSegment = stored.newestSegment;
    this.isOld = !stored.isSealed;
  }

  /** Throws LOG_DAMAGED when the log in `directory` has lost its end. `newestSegment`: the newest one found, 0 for none. */
  check(directory: string, newestSegment: number): void {
    if (newestSegment >= this.#newestSegment) return;
    const found = newestSegment === 0 ? 'no segment is there' : `${newestSegment} is the newest`;
    throw new QuoinError(
      'LOG_DAMAGED',
      `${directory}: files of the log are missing: it reached segment ${this.#newestSegment} (${this.#path}), but ${found}`,
      { remedy: REMEDY },
    );
  }

  /** Records, durably, that this segment exists. */
  extend(newestSegment: number): void {
    if (newestSegment <= this.#newestSegment && !this.isOld) return;
    this.#disk.replace(this.#path, encodeManifest(newestSegment));
    this.#newestSegment = newestSegment;
  }

  /** Like `extend`, but without blocking the event loop. The callback is called once, asynchronously. */
  extendInBackground(newestSegment: number, onDurable: (error: Error | undefined) => void): void {
    this.#disk.replaceInBackground(this.#path, encodeManifest(newestSegment), (error) => {
      if (error === undefined) this.#newestSegment = newestSegment;
      onDurable(error);
    });
  }
}

/** Returns the segment that a manifest names, or 0 if the file is missing or damaged. */
export function findNewestSegment(disk: Disk, path: string): number {
  try {
    return disk.exists(path) ? readManifest(disk, path).newestSegment : 0;
  } catch (error) {
    if (error instanceof QuoinError && error.code === 'LOG_DAMAGED') return 0;
    throw error;
  }
}

function encodeManifest(newestSegment: number): Buffer {
  return sealJson({ format: FORMAT, newestSegment });
}

interface StoredManifest {
  readonly newestSegment: number;
  /** False if the file was written by a version that kept neither a checksum nor an end marker. */
  readonly isSealed: boolean;
}

function readManifest(disk: Disk, path: string): StoredManifest {
  const unsealed = unsealJson(path, disk.read(path), FILE_REMEDY);
  const { format, newestSegment } = unsealed?.value ?? {};
  if (typeof format === 'number' && format > FORMAT)
    throw new QuoinError('LOG_TOO_NEW', `${path} has format ${format}; this version knows ${FORMAT}`);
  if (typeof newestSegment !== 'number' || !Number.isInteger(newestSegment) || newestSegment < 1)
    throw new QuoinError('LOG_DAMAGED', `${path} is not a valid manifest of the log`, {
      remedy: FILE_REMEDY,
    });
  return { newestSegment, isSealed: unsealed?.isSealed === true };
}
