/** Users for tests, with passwords whose hashes cost next to nothing. */
import { scryptSync } from 'node:crypto';
import { applyRule, joinSelectors } from '../../src/access/rules.js';
import { newUser, type UserDescription } from '../../src/access/user.js';
import { digestPassword, HASH_COST } from '../../src/api/auth/passwords.js';

const SALT = Buffer.from('salt of tests');

function hashed(password: string): string {
  const key = scryptSync(digestPassword(password), SALT, 32, { N: 16, r: 1, p: 1 });
  return ['scrypt', 4, 1, 1, SALT.toString('base64url'), key.toString('base64url')].join('$');
}

/** Makes the hashes that nodes of this process compute as cheap, until the returned function is called. */
export function useCheapHashes(): () => void {
  const shipped = { ...HASH_COST };
  Object.assign(HASH_COST, { cost: 4, blockSize: 1, parallelization: 1 });
  return () => void Object.assign(HASH_COST, shipped);
}

/** A user who can log in, with these rules. */
export function userWith(name: string, password: string, rules: string): UserDescription {
  const words = joinSelectors(rules.split(' '));
  if (typeof words === 'string') throw new Error(words);
  const user = words.reduce<UserDescription>(
    (before, rule) => {
      const after = applyRule(before, rule);
      if (typeof after === 'string') throw new Error(`${rule}: ${after}`);
      return after;
    },
    { ...newUser(name), enabled: true },
  );
  return { ...user, passwords: [hashed(password)], revision: 1 };
}

/** A login needs a password. */
export const CLOSED_DEFAULT: UserDescription = { ...newUser('default'), revision: 1 };

export const ADMINISTRATOR = userWith('admin', 'root of all', '~* &* +@all');
