/**
 * Changes users by a list of rules, as `ACL SETUSER` and the configuration file have them: all rules apply or none. Passwords are
 * hashed here, so the cluster map never contains one.
 */
import { applyRule, joinSelectors } from '../../access/rules.js';
import { allUsers, isUserName, newUser, type UserDescription } from '../../access/user.js';
import { QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import type { NodeServer } from '../../node/types.js';
import { digestPassword, hashPassword, isDigest, isStoredPassword, verifyPassword } from './passwords.js';

/** How often the rules are applied to the user's latest state when concurrent changes conflict. */
const MAX_ATTEMPTS = 8;

const BAD_HASH =
  'The password hash must be exactly 64 characters and contain only lowercase hexadecimal characters';
const NO_SUCH_PASSWORD = 'The password you are trying to remove from the user does not exist';

/** Returns the stored hash that matches this password, or undefined if none does. */
async function findPassword({ passwords }: UserDescription, digest: string): Promise<string | undefined> {
  for (const stored of passwords) if (await verifyPassword(digest, stored, 'rules')) return stored;
  return undefined;
}

async function withPassword(user: UserDescription, digest: string): Promise<UserDescription> {
  const isKnown = (await findPassword(user, digest)) !== undefined;
  const passwords = isKnown ? user.passwords : [...user.passwords, await hashPassword(digest)];
  return { ...user, passwords, withoutPassword: false };
}

async function withoutPassword(user: UserDescription, digest: string): Promise<UserDescription | string> {
  const found = await findPassword(user, digest);
  if (found === undefined) return NO_SUCH_PASSWORD;
  return { ...user, passwords: user.passwords.filter((stored) => stored !== found) };
}

/** Applies one rule. Returns an error message if the rule is invalid. */
async function applyAnyRule(user: UserDescription, rule: string): Promise<UserDescription | string> {
  const [sign, text] = [rule.charAt(0), rule.slice(1)];
  switch (rule.toLowerCase()) {
    case 'nopass':
      return { ...user, withoutPassword: true, passwords: [] };
    case 'resetpass':
      return { ...user, withoutPassword: false, passwords: [] };
    case 'reset':
      return { ...newUser(user.name), revision: user.revision };
  }
  if (sign === '>') return withPassword(user, digestPassword(text));
  if (sign === '<') return withoutPassword(user, digestPassword(text));
  if (sign === '#' && isStoredPassword(text))
    return { ...user, passwords: [...new Set([...user.passwords, text])], withoutPassword: false };
  if (sign === '!' && user.passwords.includes(text))
    return { ...user, passwords: user.passwords.filter((stored) => stored !== text) };
  if (sign === '#' || sign === '!') {
    if (!isDigest(text)) return BAD_HASH;
    return sign === '#' ? withPassword(user, text) : withoutPassword(user, text);
  }
  return applyRule(user, rule);
}

/** Rules may override each other, so they can be longer than the user that results. */
const MAX_RULES_LENGTH = 4 * LIMITS.maxUserBytes;

/** Rejects with WRONG_ARGUMENTS and Redis's error message when a rule is invalid. */
async function applyRules(user: UserDescription, args: readonly string[]): Promise<UserDescription> {
  // Each rule copies the lists of the user, so rules that are far too long are rejected before they are applied.
  if (args.reduce((length, arg) => length + arg.length + 1, 0) > MAX_RULES_LENGTH)
    throw new QuoinError(
      'REQUEST_TOO_LARGE',
      `the rules and passwords of one user take at most ${LIMITS.maxUserBytes} bytes`,
    );
  const rules = joinSelectors(args);
  if (typeof rules === 'string') throw new QuoinError('WRONG_ARGUMENTS', rules);
  let changed = user;
  for (const rule of rules) {
    const outcome = await applyAnyRule(changed, rule);
    if (typeof outcome === 'string')
      throw new QuoinError('WRONG_ARGUMENTS', `Error in ACL SETUSER modifier '${rule}': ${outcome}`);
    changed = outcome;
  }
  return changed;
}

/** Makes or changes a user of the cluster. */
export async function editUser(
  node: NodeServer,
  name: string,
  args: readonly string[],
): Promise<UserDescription> {
  if (!isUserName(name))
    throw new QuoinError('WRONG_ARGUMENTS', "Usernames can't contain spaces or null characters");
  for (let attempt = 1; ; attempt++) {
    // The map in use may be outdated while a newer one waits for the disk, and each attempt would then conflict.
    const known = node.status.users();
    const users = allUsers(typeof known === 'string' ? undefined : known);
    const before = users.find((user) => user.name === name) ?? newUser(name);
    const after = await applyRules(before, args);
    try {
      return await node.admin.users.set(after);
    } catch (error) {
      const isConflict = error instanceof QuoinError && error.code === 'CONDITION_FAILED';
      if (!isConflict || attempt === MAX_ATTEMPTS) throw error;
    }
  }
}
