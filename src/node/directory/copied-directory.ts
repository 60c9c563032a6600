/**
 * Takes over a copy of another node's data directory, which is how shards are split by hand. The new node must not be mistaken
 * for the other one, and the copy lacks everything written since. So the directory gets a new identity, and the new node
 * fetches the current slots of its shard from the other node.
 *
 * Invariant: no file is deleted. A directory that was moved from another disk looks like a copy, and may be the only one.
 */
import { QuoinError } from '../../base/errors.js';
import { KnownMap } from '../../cluster/known-map.js';
import type { Env } from '../../env/env.js';
import { setDirectoryAside } from './empty-directory.js';
import { readOwner } from './identity.js';
import { Starts } from './starts.js';

/**
 * Returns the node whose directory was copied and where its files are now, or undefined when the directory is not a copy. Throws
 * FOREIGN_DIRECTORY for the other node's own directory, and if this node is not new.
 */
export function takeCopy(
  { disk, random }: Pick<Env, 'disk' | 'random'>,
  { id, dataDir: directory }: { readonly id: string; readonly dataDir: string },
): { readonly copied: string; readonly oldData: string } | undefined {
  const owner = readOwner(disk, directory);
  if (owner === undefined || owner === id) return undefined;
  const members = new KnownMap(disk, directory).stored()?.newest.nodes ?? [];
  if (members.some((member) => member.id === id && member.incarnation !== ''))
    throw new QuoinError(
      'FOREIGN_DIRECTORY',
      `${directory} belongs to node '${owner}', and '${id}' has a data directory of its own`,
      { remedy: `Start '${id}' with that directory. If it is lost, use an empty one.` },
    );
  const { isCopy } = new Starts({ disk, random, directory, mayBeMissing: false });
  if (!isCopy)
    throw new QuoinError(
      'FOREIGN_DIRECTORY',
      `${directory} is the data directory of node '${owner}' itself`,
      {
        remedy: `Copy it, and start node '${id}' with the copy.`,
      },
    );
  return { copied: owner, oldData: setDirectoryAside(disk, directory) };
}
