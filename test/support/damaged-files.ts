/**
 * Disk corruption for the files of three nodes, running or not: scattered bytes change, but no record on every node. Store
 * records are assigned to nodes by key hash, and log entries by number.
 */
import { closeSync, existsSync, openSync, readdirSync, readFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import type { SeededRandom } from '../../sim/env/random.js';
import { rot } from '../../sim/faults/rotten-log.js';
import { KEY_HASH_END, SLOT_COUNT } from '../../src/base/slots.js';
import { Part } from '../../src/engine/sequential/part.js';
import { RealDisk } from '../../src/env/real/disk.js';
import { scribble, storedTables } from '../engine/support/lmdb.js';

const NODES = 3;
const ALL_SLOTS = { fromSlot: 0, toSlot: SLOT_COUNT };

type IsChosen = (token: number) => boolean;

/** Damages this node's share, `bytesEach` bytes in each table. Returns the number of changed bytes. */
export function damageFiles(
  dataDirectory: string,
  node: number,
  random: SeededRandom,
  bytesEach: number,
): number {
  const isOfNode: IsChosen = (token) => Math.floor((token / KEY_HASH_END) * NODES) === node;
  const store = join(dataDirectory, 'store');
  let changed = 0;
  for (const table of storedTables(store)) changed += scribble(store, table, isOfNode, random, bytesEach);
  const memory = join(store, 'memory');
  if (existsSync(memory))
    for (const name of readdirSync(memory))
      changed += change(join(memory, name), (bytes) =>
        spoilValues(join(memory, name), bytes, isOfNode, random, bytesEach),
      );
  for (const name of readdirSync(join(dataDirectory, 'log')))
    changed += change(join(dataDirectory, 'log', name), (bytes) => rot(bytes, node, NODES));
  return changed;
}

/** Writes only the changed bytes, since the node may still be using this file. */
function change(path: string, spoil: (bytes: Buffer) => number): number {
  const before = readFileSync(path);
  const bytes = Buffer.from(before);
  const changed = spoil(bytes);
  const file = openSync(path, 'r+');
  for (let at = 0; at < bytes.length; at++) if (bytes[at] !== before[at]) writeSync(file, bytes, at, 1, at);
  closeSync(file);
  return changed;
}

/** In a file of a memory engine, whose blocks have records of all nodes. */
function spoilValues(
  path: string,
  bytes: Buffer,
  isChosen: IsChosen,
  random: SeededRandom,
  count: number,
): number {
  const stored: Buffer[] = [];
  new Part(new RealDisk(), 1, path, ALL_SLOTS, bytes.length).read(0, KEY_HASH_END, {
    put: (token, key, value) => {
      if (isChosen(token) && value.length > 0) stored.push(Buffer.concat([key, value]));
    },
    remove: () => {},
    damaged: () => {},
    clear: () => {},
    unreadable: () => {},
  });
  let changed = 0;
  for (let i = 0; i < count && stored.length > 0; i++) {
    const record = random.pick(stored);
    const at = bytes.indexOf(record);
    if (at < 0) continue;
    bytes[at + record.length - 1]! ^= 1 + random.integer(255);
    changed++;
  }
  return changed;
}
