/**
 * Takes over a copy of another node's data directory, which is how shards are split by hand. The new node must not be mistaken
 * for the other one, and the copy lacks everything written since. So the directory is emptied and gets a new identity, and the
 * new node fetches the current slots of its shard from the other node.
 */
import { QuoinError } from '../../base/errors.js';
import type { Env } from '../../env/env.js';
import { emptyDirectory } from './empty-directory.js';
import { readOwner } from './identity.js';
import { Starts } from './starts.js';

/**
 * Returns the node whose directory was copied, or undefined when the directory is not a copy. Throws FOREIGN_DIRECTORY for the
 * other node's own directory.
 */
export function takeCopy(
  { disk, random }: Pick<Env, 'disk' | 'random'>,
  { id, dataDir: directory }: { readonly id: string; readonly dataDir: string },
): string | undefined {
  const owner = readOwner(disk, directory);
  if (owner === undefined || owner === id) return undefined;
  const { isCopy } = new Starts({ disk, random, directory, mayBeMissing: false });
  if (!isCopy)
    throw new QuoinError(
      'FOREIGN_DIRECTORY',
      `${directory} is the data directory of node '${owner}' itself`,
      {
        remedy: `Copy it, and start node '${id}' with the copy.`,
      },
    );
  emptyDirectory(disk, directory);
  return owner;
}
