/**
 * The error with which a static store rejects a command that would change what its files define. It names the file and the key of
 * the setting.
 *
 * A file of shards (`Shard:`) has no key for buckets and users. They belong in a configuration, which then lists the shards too.
 */
import { QuoinError } from '../../base/errors.js';
import type { StaticStoreFile } from './shard-map.js';

const SUBJECTS = {
  buckets: { what: 'buckets', key: 'buckets', isInShardFile: false },
  users: { what: 'users', key: 'security.users', isInShardFile: false },
  nodes: { what: 'nodes', key: 'cluster.shards', isInShardFile: true },
  slots: { what: 'slots', key: 'cluster.shards', isInShardFile: true },
} as const;

const RESTART = 'on all nodes, then stop them all and start them again';

export function staticChangeError(
  subject: keyof typeof SUBJECTS,
  { name, hasShardsAlone }: Pick<StaticStoreFile, 'name' | 'hasShardsAlone'>,
): QuoinError {
  const { what, key, isInShardFile } = SUBJECTS[subject];
  const refuse = (where: string, remedy: string): QuoinError =>
    new QuoinError('NOT_SUPPORTED', `no command changes the ${what} of this store: ${where}`, { remedy });
  if (hasShardsAlone !== true)
    return refuse(`${name} has them under ${key}`, `Change ${key} in ${name} ${RESTART}.`);
  if (isInShardFile) return refuse(`${name} has them under Shard`, `Change ${name} ${RESTART}.`);
  return refuse(
    `${name} has only shards, and a configuration takes the ${what} under ${key}`,
    `Write a configuration (quoin.yaml) that has the shards of ${name} under cluster.shards and the ${what} under ${key}. Stop all nodes, then start them with that file instead of ${name}.`,
  );
}
