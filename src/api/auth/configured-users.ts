/** The users of a configuration file, with their passwords hashed, for the first map of a cluster. */
import { createHash } from 'node:crypto';
import { describeUser, parseUser } from '../../access/rules.js';
import { allUsers, DEFAULT_RULES, DEFAULT_USER, newUser, type UserDescription } from '../../access/user.js';
import { invariant } from '../../base/errors.js';
import type { NodeConfiguration } from '../../config/types.js';
import { digestPassword, hashPassword, verifyPassword } from './passwords.js';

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

const formatUserRules = (user: UserDescription): string => describeUser({ ...user, passwords: [] });

/**
 * Names of configured users that the running cluster lacks or has with other rules: the configuration counts only when a cluster forms.
 * `configured`: the result of `configuredUsers`. `known`: the users of the map.
 */
export async function ignoredUsers(
  { security }: NodeConfiguration,
  configured: readonly UserDescription[],
  known: readonly UserDescription[] | undefined,
): Promise<readonly string[]> {
  const ignored: string[] = [];
  for (const user of configured) {
    const { name, passwords } = user;
    const found = allUsers(known).find((one) => one.name === name);
    const { password: typed, rules } = security?.users?.find((one) => one.name === name) ?? {};
    const isSame =
      found !== undefined &&
      // The default rules (`DEFAULT_RULES`) may have been different when the cluster formed.
      (rules === DEFAULT_RULES.join(' ') || formatUserRules(found) === formatUserRules(user)) &&
      (passwords.every((stored) => found.passwords.includes(stored)) ||
        // The stored hash has a different salt if `cluster.join` has changed since then.
        (typed !== undefined && (await hasPassword(found, typed))));
    if (!isSame) ignored.push(name);
  }
  return ignored;
}

async function hasPassword({ passwords }: UserDescription, password: string): Promise<boolean> {
  for (const stored of passwords)
    if (await verifyPassword(digestPassword(password), stored, 'configuration')) return true;
  return false;
}
