/**
 * Makes a data directory and its mirror equal before the node starts. Each repairs the other, or restores it when it is gone.
 *
 * Invariant: a directory with which the node has continued alone is never overwritten by the other one. The node's recorded
 * starts show which one is newer.
 */

import { unsealJson } from '../../base/encoding/sealed-json.js';
import { QuoinError } from '../../base/errors.js';
import type { Logger } from '../../base/logger.js';
import { SET_ASIDE_FOLDER } from '../../base/set-aside-folder.js';
import type { Disk } from '../../env/env.js';
import { isAccessError } from '../../env/system-errors.js';
import { isKnownStart, START_ID_DIGITS, type StartHistory } from '../../peers/hello.js';
import { readNewestMarker } from '../../wal/end-marker.js';
import { mergeSegments } from '../../wal/merge-segments.js';
import type { Side } from './mirrored-disk.js';
import { listCopyDirectories, newestCopy } from './store-copy.js';

const CHUNK_BYTES = 4 * 1024 * 1024;

/** For each file, the field that increases with later states. */
const RANKS: Readonly<Record<string, string>> = {
  'starts.json': 'number',
  'log.json': 'newestSegment',
  'newest-map.json': 'epoch',
};
const SMALL_FILES = ['node.json', 'cluster.json', 'newest-map.json', 'log.json', 'starts.json'];
/** The folders with files that the notes of a store refer to. */
const STORE_FOLDERS = ['memory', 'redo'];

type Contents = Readonly<Record<string, unknown>>;

/** Returns undefined when the file is missing or damaged. */
function readContents(disk: Disk, path: string): Contents | undefined {
  if (!disk.exists(path)) return undefined;
  try {
    return unsealJson(path, disk.read(path), '')?.value;
  } catch (error) {
    if (isAccessError(error)) throw error;
    return undefined;
  }
}

export interface ReconcileOptions {
  readonly disk: Disk;
  readonly logger: Logger;
  readonly directories: Readonly<Record<Side, string>>;
}

function readStartHistory(disk: Disk, directory: string): StartHistory {
  const { number = 0, ids } = readContents(disk, `${directory}/starts.json`) ?? {};
  return { number: Number(number), ids: typeof ids === 'string' ? ids : '' };
}

/** Returns whether the last start of the older directory is none of the newer one's, as far as that remembers them. */
function haveDiverged(newer: StartHistory, { number, ids }: StartHistory): boolean {
  return ids !== '' && !isKnownStart({ number, id: ids.slice(-START_ID_DIGITS) }, newer);
}

/** Throws FOREIGN_DIRECTORY if writing to one of the directories would overwrite the log of another. */
export function checkMirrorPair(disk: Disk, { primary, mirror }: Readonly<Record<Side, string>>): void {
  const remedy =
    'Check node.dataDir, storage.mirrorDir and their mounts. A new mirror needs an empty directory.';
  const [own, twin] = [primary, mirror].map((directory) => readContents(disk, `${directory}/node.json`));
  if (own !== undefined && twin !== undefined && own.incarnation !== twin.incarnation)
    throw new QuoinError(
      'FOREIGN_DIRECTORY',
      `${mirror} is the mirror of another data directory than ${primary}`,
      { remedy },
    );
  // Earlier releases took a copy of the data directory for a mirror, which then stays one.
  const hasServedAsMirror = listCopyDirectories(mirror).some((path) => disk.exists(path));
  if (disk.exists(`${mirror}/store/data.mdb`) && !hasServedAsMirror)
    throw new QuoinError('FOREIGN_DIRECTORY', `${mirror} is a data directory, not a mirror`, { remedy });
}

/** Returns the number of damaged log regions that one directory has repaired in the other. */
export function reconcile({ disk, logger, directories }: ReconcileOptions): number {
  const { primary, mirror } = directories;
  checkMirrorPair(disk, directories);
  const isThere = (directory: string): boolean =>
    SMALL_FILES.some((name) => disk.exists(`${directory}/${name}`));
  const [hasPrimary, hasMirror] = [isThere(primary), isThere(mirror)];
  if (!hasMirror) {
    // A first copy that was interrupted, by a crash or a full disk, has left some of the segments.
    const isOwnLog = (name: string): boolean =>
      name === 'log' &&
      hasPrimary &&
      disk.list(`${mirror}/log`).every((segment) => disk.exists(`${primary}/log/${segment}`));
    const foreignFiles = disk
      .list(mirror)
      .filter((name) => !name.startsWith('LOCK') && name !== SET_ASIDE_FOLDER && !isOwnLog(name));
    if (foreignFiles.length > 0)
      throw new QuoinError(
        'FOREIGN_DIRECTORY',
        `${mirror} holds '${foreignFiles[0]}' and no mirror of a node`,
      );
    if (hasPrimary) copyAll(disk, primary, mirror);
    return 0;
  }
  if (!hasPrimary) {
    copyAll(disk, mirror, primary);
    restoreStore(disk, directories);
    logger.warn(
      { directory: primary, mirror },
      'the data directory was empty, and has been restored from its mirror; if that is unexpected, check that its disk is mounted',
    );
    return 0;
  }
  const [own, twin] = [readStartHistory(disk, primary), readStartHistory(disk, mirror)];
  const [ownStarts, twinStarts] = [own.number, twin.number];
  if (ownStarts >= twinStarts && haveDiverged(own, twin))
    throw new QuoinError('LOST_DISK', `${mirror}, the mirror, has writes of a start that ${primary} lacks`, {
      remedy: `Put the newest copy of ${primary} back. To continue without these writes, move the mirror away.`,
    });
  if (ownStarts > twinStarts && twinStarts > 0) {
    // The node has run without its mirror.
    for (const name of disk.list(`${mirror}/log`)) disk.remove(`${mirror}/log/${name}`);
    copyAll(disk, primary, mirror);
    return 0;
  }
  if (twinStarts > ownStarts && ownStarts > 0)
    throw new QuoinError('LOST_DISK', `${mirror}, the mirror, is newer than the data directory ${primary}`, {
      remedy: `Put the newest copy of ${primary} back, or move it away: an empty one is restored from the mirror.`,
    });
  const { files, damagedLocations } = mergeFiles(disk, directories);
  if (!disk.exists(`${primary}/store/data.mdb`) && restoreStore(disk, directories))
    files.push(`${primary}/store/data.mdb`);
  if (damagedLocations > 0)
    logger.warn(
      { files, damagedPlaces: damagedLocations },
      'the log was damaged, and has been repaired from its mirror: one of the disks may be failing',
    );
  else if (files.length > 0)
    logger.warn(
      { files },
      'the data directory and its mirror differed, and have repaired each other; if this repeats, check both disks',
    );
  return damagedLocations;
}

/** Copies everything except the store. */
function copyAll(disk: Disk, from: string, to: string): void {
  disk.makeDirectory(`${to}/log`);
  for (const name of disk.list(`${from}/log`)) copyFile(disk, `${from}/log/${name}`, `${to}/log/${name}`);
  disk.syncDirectory(`${to}/log`);
  copySmallFiles(disk, from, to);
  disk.syncDirectory(to);
}

function copyFile(disk: Disk, from: string, to: string): void {
  const source = disk.open(from, { create: false });
  const target = disk.open(to, { create: true });
  try {
    target.truncate(0);
    for (let at = 0; at < source.sizeBytes(); at += CHUNK_BYTES)
      target.writeAt(at, source.readAt(at, CHUNK_BYTES));
    target.syncBlocking();
  } finally {
    source.close();
    target.close();
  }
}

/** Returns false when the mirror has no copy of the store. */
function restoreStore(disk: Disk, { primary, mirror }: Readonly<Record<Side, string>>): boolean {
  const copy = newestCopy(disk, mirror);
  if (copy === undefined) return false;
  disk.makeDirectory(`${primary}/store`);
  for (const folder of STORE_FOLDERS) {
    const names = disk.list(`${copy}/${folder}`);
    if (names.length === 0) continue;
    const target = `${primary}/store/${folder}`;
    disk.makeDirectory(target);
    for (const name of names) copyFile(disk, `${copy}/${folder}/${name}`, `${target}/${name}`);
    disk.syncDirectory(target);
  }
  // This file gets its name last, because a store that has it counts as complete.
  copyFile(disk, `${copy}/data.mdb`, `${primary}/store/data.mdb.new`);
  disk.move(`${primary}/store/data.mdb.new`, `${primary}/store/data.mdb`);
  return true;
}

interface MergedFiles {
  /** Files that were damaged, missing or outdated in one of the directories. */
  readonly files: string[];
  /** Number of damaged regions of the log. */
  readonly damagedLocations: number;
}

function mergeFiles(disk: Disk, directories: Readonly<Record<Side, string>>): MergedFiles {
  const both = [directories.primary, directories.mirror];
  const repaired: string[] = [];
  let damagedRegions = 0;
  for (const name of SMALL_FILES) {
    const found = both.map((directory) => readContents(disk, `${directory}/${name}`));
    const ranks = found.map((contents) =>
      contents === undefined ? -1 : Number(contents[RANKS[name] ?? ''] ?? 0),
    );
    if (ranks[0] === ranks[1]) continue;
    const best = ranks[0]! > ranks[1]! ? 0 : 1;
    const target = `${both[1 - best]}/${name}`;
    disk.replace(target, disk.read(`${both[best]}/${name}`));
    repaired.push(target);
  }
  mergeEndNotes(disk, both);
  for (const directory of both) if (!disk.exists(`${directory}/log`)) disk.makeDirectory(`${directory}/log`);
  const names = new Set(both.flatMap((directory) => disk.list(`${directory}/log`)));
  const oldest = both.map((directory) => disk.list(`${directory}/log`)[0] ?? '');
  for (const name of [...names].filter((one) => one.endsWith('.log')).sort()) {
    const paths = both.map((directory) => `${directory}/log/${name}`);
    const files = paths.map((path) => (disk.exists(path) ? disk.read(path) : undefined));
    const [one, other] = files;
    if (one === undefined || other === undefined) {
      const missing = one === undefined ? 0 : 1;
      // The other directory still has a segment that was about to be deleted.
      if (name < oldest[missing]!) disk.remove(paths[1 - missing]!);
      else {
        disk.replace(paths[missing]!, files[1 - missing]!);
        repaired.push(paths[missing]!);
      }
      continue;
    }
    const merged = mergeSegments(one, other);
    if (merged === undefined) continue;
    damagedRegions += merged.damagedRegions;
    for (const [at, path] of paths.entries()) {
      if (merged.bytes.equals(files[at]!)) continue;
      disk.replace(path, merged.bytes);
      repaired.push(path);
    }
  }
  return { files: repaired, damagedLocations: damagedRegions };
}

/** The file is overwritten in place in each directory, because its identity marks the directory as the original. */
function mergeEndNotes(disk: Disk, directories: readonly string[]): void {
  const paths = directories.map((directory) => `${directory}/log.end`);
  const files = paths.map((path) => (disk.exists(path) ? disk.read(path) : Buffer.alloc(0)));
  const reached = files.map((bytes, at) => readNewestMarker(paths[at]!, bytes)?.sequence ?? -1);
  if (reached[0] === reached[1]) return;
  const best = reached[0]! > reached[1]! ? 0 : 1;
  const file = disk.open(paths[1 - best]!, { create: true });
  file.writeAt(0, files[best]!);
  file.syncBlocking();
  file.close();
}

/**
 * Copies the files of the directory itself: identity, maps and notes. `log.end` is overwritten in place, because it must stay the
 * same file.
 */
function copySmallFiles(disk: Disk, from: string, to: string): void {
  for (const name of disk.list(from)) {
    if (!/\.(json|end)$/.test(name)) continue;
    const bytes = disk.read(`${from}/${name}`);
    if (name.endsWith('.json')) disk.replace(`${to}/${name}`, bytes);
    else {
      const file = disk.open(`${to}/${name}`, { create: true });
      file.writeAt(0, bytes);
      file.syncBlocking();
      file.close();
    }
  }
}
