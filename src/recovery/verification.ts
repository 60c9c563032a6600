/**
 * Checks the data directory of a stopped node for damage, without changing anything.
 *
 * `CHECKERS` has one function for each part of the directory.
 */

import { unsealJson } from '../base/encoding/sealed-json.js';
import { asError } from '../base/errors.js';
import { KEY_HASH_END } from '../base/slots.js';
import { REDO_FILES_NOTE } from '../engine/disk/redo-files.js';
import type { SideStore } from '../engine/disk/side-store.js';
import { SIDE_ENGINES, type SideEngine } from '../engine/engines.js';
import { dataFilePath } from '../engine/lmdb/data-file.js';
import { findDamage, readNotes } from '../engine/lmdb/find-damage.js';
import { ClosedStore } from '../engine/repair/closed-store.js';
import { DAMAGE_NOTE, DamageTracker } from '../engine/repair/damage.js';
import { findSideDamage } from '../engine/repair/rebuild-side.js';
import { FILES_NOTE } from '../engine/sequential/files-note.js';
import { findFileDamage } from '../engine/sequential/find-damage.js';
import type { Disk } from '../env/env.js';
import { isAccessError } from '../env/system-errors.js';
import { readNewestMarker } from '../wal/end-marker.js';
import { ownerTag } from '../wal/format.js';
import { findNewestSegment } from '../wal/manifest.js';
import { Salvage } from '../wal/salvage.js';
import { findMiscounts } from './verify-collections.js';

export interface DamageFinding {
  readonly file: string;
  /** Undefined if the whole file is damaged. */
  readonly offset: number | undefined;
  /** Describes the data that is affected. */
  readonly concerns: string;
}

export interface StoppedNode {
  readonly disk: Disk;
  readonly directory: string;
  /** Opens a copy of a side store, because opening a store changes it. Resolves to undefined if it cannot be opened. */
  readonly openSideCopy: (directory: string, kind: SideEngine) => Promise<SideStore | undefined>;
}

export type Checker = (node: StoppedNode) => readonly DamageFinding[] | Promise<readonly DamageFinding[]>;

const CHECKERS: readonly Checker[] = [checkSmallFiles, checkLog, checkStores];

export async function verify(node: StoppedNode): Promise<readonly DamageFinding[]> {
  const found: (readonly DamageFinding[])[] = [];
  for (const check of CHECKERS) found.push(await check(node));
  return found.flat();
}

/** The small files with their purposes. `isFirst` files exist from the first start on, and are reported when they are missing. */
const SMALL_FILES: readonly {
  readonly name: string;
  readonly purpose: string;
  readonly isFirst?: boolean;
}[] = [
  { name: 'node.json', purpose: 'whose directory this is', isFirst: true },
  { name: 'cluster.json', purpose: 'the first map of the cluster' },
  { name: 'newest-map.json', purpose: 'the newest map of the cluster' },
  { name: 'log.json', purpose: 'how far the log has come', isFirst: true },
  { name: 'starts.json', purpose: 'the starts of the node', isFirst: true },
  { name: 'epochs.json', purpose: 'the latest failover of each shard' },
  { name: 'clock.json', purpose: 'the lead of the wall clock' },
];

function checkSmallFiles({ disk, directory }: StoppedNode): readonly DamageFinding[] {
  const found: DamageFinding[] = [];
  for (const { name, purpose, isFirst } of SMALL_FILES) {
    const file = `${directory}/${name}`;
    const concerns = (problem: string): string => `${purpose}: the file ${problem}`;
    if (!disk.exists(file)) {
      if (isFirst === true) found.push({ file, offset: undefined, concerns: concerns('is missing') });
      continue;
    }
    try {
      if (unsealJson(file, disk.read(file), '') === undefined)
        found.push({ file, offset: undefined, concerns: concerns('cannot be read') });
    } catch (error) {
      if (isAccessError(error)) throw error;
      found.push({
        file,
        offset: undefined,
        concerns: concerns(asError(error).message.replace(`${file} `, '')),
      });
    }
  }
  const file = `${directory}/log.end`;
  if (disk.exists(file) && readNewestMarker(file, disk.read(file)) === undefined)
    found.push({ file, offset: 0, concerns: 'where the log ends' });
  return found;
}

function checkLog({ disk, directory }: StoppedNode): readonly DamageFinding[] {
  const salvage = new Salvage({
    disk,
    directory: `${directory}/log`,
    owner: ownerTag(readIncarnation(disk, `${directory}/node.json`)),
    endPath: `${directory}/log.end`,
    newestSegment: findNewestSegment(disk, `${directory}/log.json`),
  });
  return salvage.regions.map(({ path, offset, held }) => ({ file: path, offset, concerns: held }));
}

function checkStore({ disk, directory }: StoppedNode): readonly DamageFinding[] {
  const store = `${directory}/store`;
  return findDamage(disk, store).map((concerns) => ({
    file: `${store}/data.mdb`,
    offset: undefined,
    concerns,
  }));
}

/**
 * Directories with the files of memory engines, and with the changes that a checkpoint has not yet applied to other engines, by
 * the notes that name them.
 */
const FILE_DIRECTORIES = { [FILES_NOTE]: 'memory', [REDO_FILES_NOTE]: 'redo' };

function checkSequentialFiles({ disk, directory }: StoppedNode): readonly DamageFinding[] {
  const store = `${directory}/store`;
  return Object.entries(FILE_DIRECTORIES).flatMap(([name, files]) => {
    const note = readNotes(disk, store).note(name);
    if (note === undefined) return [];
    return findFileDamage(disk, `${store}/${files}`, note).map(({ path, concerns }) => ({
      file: path,
      offset: undefined,
      concerns,
    }));
  });
}

/** Reports the doubts that no replica could end. The rebuilt files themselves are intact. */
function checkDoubts({ disk, directory }: StoppedNode): readonly DamageFinding[] {
  const file = `${directory}/store`;
  const { names, note } = readNotes(disk, file);
  return names.flatMap((name) => {
    const [, table, kind] = name.split('/');
    const parts =
      kind === DAMAGE_NOTE ? [...DamageTracker.decode(note(name)).listParts(0, KEY_HASH_END)] : [];
    if (!parts.some(({ isDoubt, isLost }) => isDoubt === true && isLost)) return [];
    return { file, offset: undefined, concerns: `table ${table}: keys are in doubt after earlier damage` };
  });
}

function checkSideStore(
  { disk, directory }: StoppedNode,
  kind: SideEngine,
  side: SideStore | undefined,
): readonly DamageFinding[] {
  const store = `${directory}/store`;
  return findSideDamage(readNotes(disk, store), kind, side).map((concerns) => ({
    file: `${store}/${kind}`,
    offset: undefined,
    concerns,
  }));
}

function checkCollections(
  { disk, directory }: StoppedNode,
  sides: readonly SideStore[],
): readonly DamageFinding[] {
  const file = `${directory}/store`;
  if (!disk.exists(dataFilePath(file))) return [];
  const store = new ClosedStore(disk, file, sides);
  try {
    return findMiscounts(store).map((concerns) => ({ file, offset: undefined, concerns }));
  } finally {
    store.close();
  }
}

async function checkStores(node: StoppedNode): Promise<readonly DamageFinding[]> {
  const store = `${node.directory}/store`;
  const found = [checkStore(node), checkDoubts(node), checkSequentialFiles(node)];
  const sides: SideStore[] = [];
  try {
    for (const kind of SIDE_ENGINES) {
      if (!node.disk.exists(`${store}/${kind}`)) continue;
      const side = await node.openSideCopy(store, kind);
      if (side !== undefined) sides.push(side);
      found.push(checkSideStore(node, kind, side));
    }
    const damage = found.flat();
    // Collections are checked only in an undamaged store, since damaged records would look like lost elements.
    return damage.length > 0 ? damage : checkCollections(node, sides);
  } finally {
    for (const side of sides) await side.close();
  }
}

/** Returns '' when the incarnation is unknown. */
function readIncarnation(disk: Disk, path: string): string {
  try {
    const incarnation = unsealJson(path, disk.read(path), '')?.value.incarnation;
    return typeof incarnation === 'string' ? incarnation : '';
  } catch {
    return '';
  }
}
