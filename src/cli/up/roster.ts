/**
 * `DIR/cluster.json`: the options of a local cluster, and the nodes that were added and removed since. `quoin cluster add` writes
 * a new node into this file, and the `quoin up` that runs the cluster starts it.
 *
 * Invariant: an id or a port is never used for a second node.
 */
import { chmodSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { diskError, systemCode } from '../../env/real/disk-errors.js';
import { inheritOwner } from '../../env/real/permissions.js';
import { readWholeFile, removePath, renamePath, retryWhileBusy } from '../../env/real/platform/busy-files.js';
import { syncDirectoryBlocking } from '../../env/real/platform/sync-directory.js';
import type { ShardDescription } from '../../topology/static/shards.js';

export interface AddedNode {
  readonly id: string;
  /** Offset of its ports from those of the first node. */
  readonly index: number;
  readonly spare: boolean;
  /** Whether the node only keeps logs. By default it stores data. */
  readonly isLog?: boolean;
}

export interface Roster {
  /**
   * The initial number of storage nodes. The initial members and their addresses are fixed: starting the cluster with other
   * options cannot change them.
   */
  readonly nodes: number;
  readonly basePort: number;
  readonly preset: string;
  readonly coordinators: number;
  /** Number of nodes that only keep logs. */
  readonly logNodes: number;
  readonly added: readonly AddedNode[];
  /**
   * The shards of a sharded store, which determine its nodes. `nodes` is then the number that the store started with. Absent: the
   * store has no shards.
   */
  readonly shards?: readonly ShardDescription[];
  /** Set if connections are encrypted. `passwordHash` is that of the administrator. */
  readonly tls?: { readonly passwordHash?: string };
  /** Nodes that have left the cluster. */
  readonly removed: readonly string[];
  /** Values of `--set` for the configurations of all nodes, one for each key. Absent: none. */
  readonly set?: readonly string[];
}

/** A process that changes the roster first creates the file `.new`, which serves as a lock and then replaces the roster. An older file than this was left behind by a crash. */
const STALE_MS = 5000;
const RETRY_MS = 50;

export const rosterPath = (dir: string): string => join(dir, 'cluster.json');

/** Throws when the file does not exist or cannot be read. */
export function readRoster(dir: string): Roster {
  const written = JSON.parse(readWholeFile(rosterPath(dir)).toString()) as Roster;
  // Directories of earlier versions lack some of these values.
  const { coordinators = 0, logNodes = 0, added = [], removed = [] } = written as Partial<Roster>;
  return { ...written, coordinators, logNodes, added, removed };
}

export function formatRoster(roster: Roster): string {
  return `${JSON.stringify(roster)}\n`;
}

const PRIVATE = 0o600;

/** Returns the mode of the new roster file. Only its owner may read a file with a password or its hash. */
export function modeOfRoster(roster: Roster): number {
  return roster.set === undefined ? modeOfConfiguration(roster) : PRIVATE;
}

/** Returns the mode of the nodes' configuration files. */
export function modeOfConfiguration({ tls }: Roster): number {
  return tls === undefined ? 0o666 : PRIVATE;
}

/** Merges assignments. Later ones replace earlier ones of the same key. */
export function withSet(before: readonly string[] = [], given: readonly string[] = []): readonly string[] {
  const parseKey = (assignment: string): string => assignment.split('=', 1)[0]!;
  const all = [...before, ...given];
  return all.filter((one, index) => !all.slice(index + 1).some((later) => parseKey(later) === parseKey(one)));
}

export interface RosterChange<Result> {
  readonly roster: Roster;
  readonly result: Result;
  /** Last step, after the new roster is written but before it replaces the old one. */
  readonly confirm?: () => Promise<void>;
}

/** Changes the file, which only one process can do at a time. If `change` or `confirm` throws, the file stays unchanged. */
export async function changeRoster<Result>(
  dir: string,
  change: (roster: Roster) => Promise<RosterChange<Result>>,
): Promise<Result> {
  const path = rosterPath(dir);
  const next = `${path}.new`;
  await reserve(next, modeOfRoster(readRoster(dir)));
  try {
    const { roster, result, confirm } = await change(readRoster(dir));
    if (modeOfRoster(roster) === PRIVATE) chmodSync(next, PRIVATE);
    retryWhileBusy(() => writeFileSync(next, formatRoster(roster), { flush: true }));
    inheritOwner(next, path);
    await confirm?.();
    renamePath(next, path);
    syncDirectoryBlocking(dir);
    return result;
  } catch (error) {
    removePath(next);
    throw error;
  }
}

/** Records that a node has left the cluster, so that the next `quoin up` does not start it. */
export async function markNodeRemoved(dir: string, id: string): Promise<void> {
  await changeRoster(dir, async (roster) => ({
    roster: { ...roster, removed: [...new Set([...roster.removed, id])] },
    result: undefined,
  }));
}

/** Puts back the values of `--set` that the directory had before a start failed. */
export async function restoreSet(dir: string, set: readonly string[]): Promise<void> {
  await changeRoster(dir, async ({ set: _, ...roster }) => ({
    roster: set.length === 0 ? roster : { ...roster, set },
    result: undefined,
  }));
}

async function reserve(path: string, mode: number): Promise<void> {
  for (;;) {
    try {
      writeFileSync(path, '', { flag: 'wx', mode });
      return;
    } catch (error) {
      if (systemCode(error) !== 'EEXIST') throw diskError(error, 'write', path);
    }
    const sinceMs = statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? Number.POSITIVE_INFINITY;
    if (Date.now() - sinceMs > STALE_MS) removePath(path);
    else await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }
}

export interface Addition {
  readonly count: number;
  readonly spare: boolean;
  /** Whether the nodes only keep logs. By default they store data. */
  readonly isLog?: boolean;
}

/** Returns the roster with `count` additional nodes. */
export function withAdded(roster: Roster, { count, spare, isLog = false }: Addition): Roster {
  const { nodes, coordinators, logNodes, added } = roster;
  const alike = added.filter((node) => (node.isLog ?? false) === isLog);
  const numbers = [isLog ? logNodes : nodes, ...alike.map(({ id }) => Number(id.slice(1)))];
  const indexes = [nodes + coordinators + logNodes - 1, ...added.map(({ index }) => index)];
  const [lastNumber, lastIndex] = [Math.max(...numbers), Math.max(...indexes)];
  const fresh = Array.from({ length: count }, (_, step) => ({
    id: `${isLog ? 'l' : 'n'}${lastNumber + step + 1}`,
    index: lastIndex + step + 1,
    spare,
    ...(isLog ? { isLog } : {}),
  }));
  return { ...roster, added: [...added, ...fresh] };
}
