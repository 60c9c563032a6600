/**
 * `quoin cluster reshard` for reducing the number of shards. The files keep listing the shards that are being removed until these
 * are empty, because their nodes may have to restart. So an interrupted command can be repeated.
 */
import { existsSync } from 'node:fs';
import { counted } from '../../api/status/progress.js';
import { QuoinError } from '../../base/errors.js';
import {
  differenceBetween,
  listShardNodes,
  type ShardDescription,
  type ShardNode,
} from '../../topology/static/shards.js';
import { type CliIo, printJson, printLine, shortPath } from '../io.js';
import { readLocalLayout } from '../up/layout.js';
import { shortenLayout } from '../up/shard-changes.js';
import { Drafts } from './drafts.js';
import type { CurrentShards, ShardedStore } from './sharded-store.js';
import { ShardedStoreFile } from './store-file.js';

/** The file or layout that lists the shards of a store. */
export interface ShardList {
  /** The file's path, as shown in messages. */
  readonly path: string;
  readonly shards: readonly ShardDescription[];
  /** Removes all but the first `count` shards from the list. */
  shorten(count: number): Promise<void>;
  /** Returns the lines that tell the operator what to do about the nodes of the removed shards. */
  describeRemovedNodes(nodes: readonly ShardNode[]): readonly string[];
}

/** The shards of a store that `quoin up` runs. */
export class LocalShards implements ShardList {
  readonly path: string;
  readonly shards: readonly ShardDescription[];
  readonly #dir: string;

  constructor(dir: string) {
    this.#dir = dir;
    this.path = shortPath(`${dir}/shards.yaml`);
    this.shards = readLocalLayout(dir).shards ?? [];
  }

  shorten(count: number): Promise<void> {
    return shortenLayout(this.#dir, count);
  }

  describeRemovedNodes(nodes: readonly ShardNode[]): readonly string[] {
    return [`${nodes.map(({ id }) => id).join(', ')}: stopped and removed.`];
  }
}

/** The shards in a file that the operator names, and in the configurations beside it. */
export class NamedShards implements ShardList {
  readonly path: string;
  readonly shards: readonly ShardDescription[];
  readonly #file: ShardedStoreFile | undefined;

  constructor(path: string) {
    this.path = path;
    this.#file = existsSync(path) ? new ShardedStoreFile(path) : undefined;
    this.shards = this.#file?.shards ?? [];
  }

  shorten(count: number): Promise<void> {
    const drafts = new Drafts();
    const staying = new Set(listShardNodes(this.shards.slice(0, count)).map(({ id }) => id));
    for (const file of this.#file === undefined ? [] : [this.#file, ...this.#file.others])
      if (file.shards.length > count && (file.node === undefined || staying.has(file.node)))
        drafts.add(file.path, file.textOfFirst(count));
    drafts.commit();
    return Promise.resolve();
  }

  describeRemovedNodes(nodes: readonly ShardNode[]): readonly string[] {
    return [
      'These nodes hold nothing any more. Their processes exit by themselves, and can be stopped:',
      ...nodes.map(({ id, http }) => `  ${id} at ${http}`),
    ];
  }
}

/**
 * Keeps the first `count` shards: half of the current ones, or all of them when the command is repeated. Returns whether the keys
 * have finished moving.
 */
export async function shrinkShards(
  store: ShardedStore,
  { shards, leaving }: CurrentShards,
  count: number,
  list: ShardList,
  { io, wait, json }: { readonly io: CliIo; readonly wait: boolean; readonly json: boolean },
): Promise<boolean> {
  const all = [...shards, ...leaving];
  const difference = list.shards.length === 0 ? undefined : differenceBetween(all, list.shards);
  if (difference !== undefined)
    throw new QuoinError('CONFIG_INVALID', `${list.path} is not the file of this store: ${difference}`, {
      remedy: 'Name the file of this store with --config.',
    });
  const known = list.shards.length > all.length ? list.shards : all;
  const gone = listShardNodes(known).filter(({ shard }) => shard >= count);
  const kept = shards.slice(0, count);
  if (shards.length > count) await store.reshard(kept);
  const isDone = wait && (await store.waitUntilResharded(io, json, count));
  if (isDone && list.shards.length > count) await list.shorten(count);
  if (json) printJson(io, { shards: kept, file: list.path, done: isDone, removed: gone.map(({ id }) => id) });
  else if (isDone) {
    printLine(io.stdout, `The store has ${counted(count, 'shard')}, as ${list.path} says.`);
    if (gone.length > 0) for (const line of list.describeRemovedNodes(gone)) printLine(io.stdout, line);
  } else
    printLine(
      io.stdout,
      `Keys are moving to the first ${count} shards in the background. Repeat this command later to remove the other shards from ${list.path}.`,
    );
  return isDone;
}
