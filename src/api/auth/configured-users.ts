/** The users of a configuration file, with their passwords hashed. `node/configured/` applies them to a cluster that exists. */
import { createHash } from 'node:crypto';
import { parseUser } from '../../access/rules.js';
import { DEFAULT_USER, newUser, type UserDescription } from '../../access/user.js';
import { invariant } from '../../base/errors.js';
import type { NodeConfiguration } from '../../config/types.js';
import type { RehashPassword } from '../../node/configured/user-plan.js';
import { digestPassword, hashPassword, hashPasswordWith } from './passwords.js';

const SALT_BYTES = 16;

/**
 * Returns a value that is the same on all founding nodes. In a sharded store it is the first shard's address, which resharding
 * does not change.
 */
function getClusterIdentity({ join, shards }: NodeConfiguration['cluster']): readonly string[] {
  return shards === undefined ? [...join].sort() : shards.slice(0, 1).map(({ address }) => address);
}

/**
 * All founding nodes must build the same map, so password salts are derived from a value that they share. Unless the default user
 * is configured, every client needs a password.
 */
export async function configuredUsers({
  cluster,
  security,
}: NodeConfiguration): Promise<readonly UserDescription[]> {
  const { users = [] } = security ?? {};
  const described: UserDescription[] = [];
  for (const { name, password, passwordHash, rules } of users) {
    const user = parseUser(name, rules);
    invariant(typeof user !== 'string', 'the configuration has an invalid rule for a user');
    const passwords: string[] = passwordHash === undefined ? [] : [passwordHash];
    if (password !== undefined) {
      const agreed = JSON.stringify([cluster.name, getClusterIdentity(cluster), name]);
      const salt = createHash('sha256').update(agreed).digest().subarray(0, SALT_BYTES);
      passwords.push(await hashPassword(digestPassword(password), salt));
    }
    const withoutPassword = name === DEFAULT_USER && passwords.length === 0;
    described.push({ ...user, passwords, withoutPassword });
  }
  if (users.length === 0 || users.some(({ name }) => name === DEFAULT_USER)) return described;
  return [...described, newUser(DEFAULT_USER)];
}

/** Returns a function that hashes a configured password with another salt, once for each. */
export function createRehasher({ security }: NodeConfiguration): RehashPassword {
  const hashes = new Map<string, Promise<string>>();
  return async (user, salt) => {
    const password = security?.users?.find(({ name }) => name === user)?.password;
    if (password === undefined) return undefined;
    const key = `${user} ${salt}`;
    const hashing = hashes.get(key) ?? hashPasswordWith(digestPassword(password), salt);
    hashes.set(key, hashing);
    return await hashing;
  };
}
