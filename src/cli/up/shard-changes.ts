/** Changes the number of shards in the layout of a running local store. The `quoin up` that runs it starts the nodes that are new. */
import { rmSync } from 'node:fs';
import { QuoinError } from '../../base/errors.js';
import { RealDisk } from '../../env/real/disk.js';
import { removeNodeDirectory } from '../../node/directory/empty-directory.js';
import type { ShardDescription } from '../../topology/static/shards.js';
import {
  checkPortRange,
  draftConfigurations,
  httpAt,
  listNodeLayouts,
  type NodeLayout,
  portsTaken,
  writeCertificates,
} from './layout.js';
import { waitUntilReleased } from './local-removal.js';
import { changeRoster, type Roster } from './roster.js';
import { doubledShards } from './sharded.js';

function requireShards({ shards }: Roster): readonly ShardDescription[] {
  if (shards !== undefined) return shards;
  throw new QuoinError(
    'NOT_SUPPORTED',
    'this cluster has no shards: it moves slots by itself when nodes come',
    { remedy: 'Add nodes with `quoin cluster add`.' },
  );
}

/**
 * Doubles the number of shards. `check` receives the new nodes before anything is written, and may throw. `begin` informs the store
 * once all files are written. An interrupted call can be repeated, because it produces the same shards until the layout contains them.
 */
export async function doubleLayout(
  dir: string,
  check: (added: readonly NodeLayout[]) => Promise<void>,
  begin: (shards: readonly ShardDescription[]) => Promise<unknown>,
): Promise<readonly ShardDescription[]> {
  return await changeRoster(dir, async (before) => {
    const shards = doubledShards(requireShards(before), portsTaken(before), httpAt(before.basePort));
    // `removed` is cleared, because the nodes of shards that were removed earlier may have had the same names as the new ones.
    const roster = { ...before, shards, removed: [] };
    checkPortRange(roster);
    const nodes = listNodeLayouts(dir, roster);
    const existing = new Set(listNodeLayouts(dir, before).map(({ id }) => id));
    const added = nodes.filter(({ id }) => !existing.has(id));
    await check(added);
    writeCertificates(added, roster);
    const drafts = draftConfigurations(nodes, roster);
    return { roster, result: shards, confirm: () => drafts.commitAfter(() => begin(shards)) };
  });
}

/** Keeps the first shards, and removes the files of the nodes of all others, which have left the store. */
export async function shortenLayout(dir: string, count: number): Promise<void> {
  const gone = await changeRoster(dir, async (before) => {
    const shards = requireShards(before);
    const roster = { ...before, shards: shards.slice(0, count), removed: [] };
    const nodes = listNodeLayouts(dir, roster);
    const staying = new Set(nodes.map(({ id }) => id));
    draftConfigurations(nodes, roster).commit();
    return {
      roster,
      result: listNodeLayouts(dir, { ...before, removed: [] }).filter(({ id }) => !staying.has(id)),
    };
  });
  for (const node of gone) {
    await waitUntilReleased(node.dir);
    removeNodeDirectory(new RealDisk(), node.dir);
    rmSync(node.configurationPath, { force: true });
  }
}
