/**
 * Levels let nodes of two releases form one cluster. A level is a set of commands, messages, fields and formats. A release speaks
 * a range of levels, and a cluster uses one level, which rises when all its nodes speak a higher one. `docs/internals/recipes.md` says how
 * to put something new behind a level.
 */
import { QuoinError } from './errors.js';
import { VERSION } from './version.js';

/** The default level of anything that does not specify one. */
export const FIRST_LEVEL = 1;

/** A node serves at no lower level. Stored data of every level opens, and is replayed at its own (`legacy/entry-rules.ts`). */
export const LOWEST_LEVEL = 5;
export const HIGHEST_LEVEL = 6;

/** A version of Quoin, and the levels that it speaks. */
export interface Release {
  readonly version: string;
  readonly lowestLevel: number;
  readonly highestLevel: number;
}

export const THIS_RELEASE: Release = {
  version: VERSION,
  lowestLevel: LOWEST_LEVEL,
  highestLevel: HIGHEST_LEVEL,
};

/** The level of a command, a map or a frame. */
export function getLevel({ level = FIRST_LEVEL }: { readonly level?: number | undefined }): number {
  return level;
}

export function supportsLevel({ lowestLevel, highestLevel }: Release, level: number): boolean {
  return level >= lowestLevel && level <= highestLevel;
}

/** `Quoin 0.10.0, which speaks levels 5 to 6`. */
export function describeRelease({ version, lowestLevel, highestLevel }: Release): string {
  const levels =
    lowestLevel === highestLevel ? `level ${highestLevel}` : `levels ${lowestLevel} to ${highestLevel}`;
  return `Quoin ${version}, which speaks ${levels}`;
}

/** Something that has a level: the cluster, a data directory or a log. */
export interface LevelSource {
  /** How error messages refer to it. */
  readonly name: string;
  readonly level: number;
  /** A version of Quoin that uses this level, if one is known. */
  readonly version?: string | undefined;
  /** Whether it is stored on this node's disk. */
  readonly isStored?: boolean;
}

/** Returns the error for a release that does not support the level of `source`. */
export function wrongVersionError(release: Release, source: LevelSource): QuoinError {
  const { name, level, version, isStored = false } = source;
  const isNewer = level > release.highestLevel;
  const other = version === undefined ? `a version that speaks level ${level}` : `Quoin ${version}`;
  const used = version === undefined ? '' : ` with Quoin ${version}`;
  return new QuoinError(
    isNewer && isStored ? 'LOG_TOO_NEW' : 'WRONG_VERSION',
    `${name} is at level ${level}${used}; this is ${describeRelease(release)}`,
    {
      remedy: isNewer
        ? `Start this node with ${other}: a level never goes back.`
        : `Bring the cluster to level ${release.lowestLevel} first: run \`quoin cluster raise-level\`.`,
    },
  );
}

/**
 * From level 2 on, log entries and snapshot metadata begin with a byte that encodes their level. Earlier formats begin with
 * smaller bytes, and placeholders in damaged logs begin with 0xfe.
 */
const FIRST_MARKER = 0x80;
const LAST_MARKER = 0xfd;

export function encodeLevelMarker(level: number): number {
  return FIRST_MARKER + level;
}

/** Returns undefined if the byte is not a level marker. */
export function decodeLevelMarker(byte: number): number | undefined {
  return byte > encodeLevelMarker(FIRST_LEVEL) && byte <= LAST_MARKER ? byte - FIRST_MARKER : undefined;
}
