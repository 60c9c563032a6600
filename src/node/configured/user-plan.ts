/**
 * Decides what the entries of `security.users` change.
 *
 * Invariants:
 * - a recorded entry changes nothing, so a removed user stays removed;
 * - a new entry changes only the parts (password, rules, on or off) in which it differs from the previous one;
 * - a password that was recorded once is never set again;
 * - without a record, entries only close an open store.
 */

import { isDeepStrictEqual } from 'node:util';
import { parseUser } from '../../access/rules.js';
import { allUsers, DEFAULT_RULES, DEFAULT_USER, newUser, type UserDescription } from '../../access/user.js';
import { hasStableUserRules } from '../../base/legacy/entry-rules.js';
import { getLevel } from '../../base/levels.js';
import { getSalt, isSameUserEntry, toAppliedUser } from '../../cluster/applied-entries.js';
import type { AppliedUser, ClusterMap } from '../../cluster/map.js';
import { BELOW_LEVEL, type EntryPlan, FIRST_SEEN, type PlanContext, REPLACED } from './plan.js';

/** Hashes a user's configured password with a salt from `getSalt`. Resolves to undefined if the entry has no `password`. */
export type RehashPassword = (user: string, salt: string) => Promise<string | undefined>;

export interface UserPlanContext extends PlanContext {
  readonly users: readonly UserDescription[];
  readonly rehash: RehashPassword;
}

type UserPlan = EntryPlan<AppliedUser>;

/** The revision of a user that has not changed since the first map. */
const FIRST_REVISION = 1;

const isOpen = ({ enabled, withoutPassword }: UserDescription): boolean => enabled && withoutPassword;

/** A list without `default` implies an entry that turns it off. */
const isImplied = (user: UserDescription): boolean => isDeepStrictEqual(user, newUser(DEFAULT_USER));

function findUser(map: ClusterMap | undefined, name: string): UserDescription | undefined {
  return map && allUsers(map.users).find((user) => user.name === name);
}

function formatCommand({ name }: UserDescription): string {
  return `\`quoin user add ${name} RULES --replace --password-file FILE\` makes the change`;
}

function planSet(record: AppliedUser, user: UserDescription, current: UserDescription | undefined): UserPlan {
  const changed = { ...user, revision: current?.revision ?? 0 };
  if (isDeepStrictEqual(changed, current)) return { record };
  return { record, effect: { change: 'set-user', user: changed } };
}

/** Returns the entry as the record would have it. A node with another `cluster.join` has recorded its password with another salt. */
async function identifyEntry(
  { rehash }: UserPlanContext,
  user: UserDescription,
  recorded: readonly AppliedUser[],
): Promise<AppliedUser> {
  const own = toAppliedUser(user);
  const isRecorded = (entry: AppliedUser): boolean => recorded.some((one) => one.password === entry.password);
  if (isRecorded(own)) return own;
  for (const salt of new Set(recorded.map((one) => one.salt).toReversed())) {
    const hashed = salt === undefined || salt === own.salt ? undefined : await rehash(user.name, salt);
    if (hashed === undefined) continue;
    const entry = toAppliedUser({ ...user, passwords: user.passwords.with(-1, hashed) });
    if (isRecorded(entry)) return entry;
  }
  return own;
}

async function hasPassword(
  { rehash }: UserPlanContext,
  user: UserDescription,
  { passwords, withoutPassword }: UserDescription,
): Promise<boolean> {
  if (user.passwords.length === 0) return user.withoutPassword === withoutPassword;
  if (user.passwords.every((one) => passwords.includes(one))) return true;
  for (const stored of passwords) if ((await rehash(user.name, getSalt(stored))) === stored) return true;
  return false;
}

async function describeDifference(
  context: UserPlanContext,
  cause: string,
  user: UserDescription,
): Promise<UserPlan> {
  const current = findUser(context.map, user.name);
  const isSame =
    isImplied(user) ||
    (current !== undefined &&
      toAppliedUser(current).rules === toAppliedUser(user).rules &&
      (await hasPassword(context, user, current)));
  return isSame ? {} : { notice: `${cause}; ${formatCommand(user)}` };
}

async function planChange(
  context: UserPlanContext,
  user: UserDescription,
  entry: AppliedUser,
  recorded: readonly AppliedUser[],
): Promise<UserPlan> {
  const current = findUser(context.map, user.name);
  if (isImplied(user))
    return current !== undefined && isOpen(current) ? planSet(entry, user, current) : { record: entry };
  const previous = recorded.at(-1);
  const isNewPassword = recorded.every(({ password }) => password !== entry.password);
  if (current === undefined)
    return isNewPassword
      ? planSet(entry, user, current)
      : {
          rejection: `the user was removed, and its old password is not set again: remove the entry, or give it a new password; or ${formatCommand(user)}`,
        };
  if (!isNewPassword && previous?.password !== entry.password && !(await hasPassword(context, user, current)))
    return {
      rejection: `its password was replaced, and is not set again: write the current one or a new one; or ${formatCommand(user)}`,
    };
  const { passwords, withoutPassword } = isNewPassword ? user : current;
  const { enabled } = previous?.enabled === entry.enabled ? current : user;
  const rights = previous?.rules === entry.rules ? current : user;
  return planSet(entry, { ...rights, enabled, passwords, withoutPassword }, current);
}

/** Whether the entries are to close a store that has no record. One that was founded closed has been opened on purpose. */
export function closesStore({
  map,
  founding,
  users,
}: Pick<UserPlanContext, 'map' | 'founding' | 'users'>): boolean {
  const current = map.users?.find(({ name }) => name === DEFAULT_USER);
  if (current === undefined) return true;
  const founded = findUser(founding, DEFAULT_USER);
  return isOpen(current) && !users.some(isOpen) && (founded === undefined || isOpen(founded));
}

function hasOtherRules({ founding }: PlanContext, user: UserDescription, current: UserDescription): boolean {
  const { rules } = toAppliedUser(user);
  if (rules === toAppliedUser(current).rules) return false;
  const usual = parseUser(user.name, DEFAULT_RULES.join(' '));
  const isUsual = typeof usual !== 'string' && toAppliedUser(usual).rules === rules;
  return !isUsual || hasStableUserRules(getLevel(founding ?? {}));
}

/** Whether a map without a record shows that the entry has changed. It does not if a command may have made the difference. */
async function hasChanged(context: UserPlanContext, user: UserDescription): Promise<boolean> {
  const { map, founding, users } = context;
  const current = findUser(map, user.name);
  if (isImplied(user)) return false;
  if (current === undefined) {
    const isStored = ({ name, passwords }: UserDescription): boolean =>
      passwords.some((one) => findUser(map, name)?.passwords.includes(one));
    const isNew = founding !== undefined && findUser(founding, user.name) === undefined;
    return isNew && (founding.users !== undefined || users.some(isStored));
  }
  if (current.revision === FIRST_REVISION)
    return hasOtherRules(context, user, current) || !(await hasPassword(context, user, current));
  // Commands choose a random salt, so a hash with the entry's own salt comes from an earlier entry.
  const { salt } = toAppliedUser(user);
  return (
    current.passwords.some((stored) => getSalt(stored) === salt) &&
    !(await hasPassword(context, user, current))
  );
}

/** With `onlyRecords`, the entry is one with which the node has run since before the cluster could record it. */
export async function planUser(
  context: UserPlanContext,
  user: UserDescription,
  onlyRecords: boolean,
): Promise<UserPlan> {
  const { map, canRecord } = context;
  const { users: all = [], isComplete = false } = map.applied ?? {};
  const recorded = all.filter(({ name }) => name === user.name);
  const entry = await identifyEntry(context, user, recorded);
  const index = recorded.findIndex((one) => isSameUserEntry(one, entry));
  if (index >= 0)
    return index === recorded.length - 1 ? {} : await describeDifference(context, REPLACED, user);
  if (!onlyRecords) {
    if (isComplete || all.length > 0) return await planChange(context, user, entry, recorded);
    const current = findUser(map, user.name);
    if (closesStore(context)) {
      if (current === undefined || user.name === DEFAULT_USER)
        return {
          record: entry,
          effect: { change: 'set-user', user: { ...user, revision: current?.revision ?? 0 } },
        };
    } else if (!canRecord && (await hasChanged(context, user)))
      return { rejection: `the entry has changed, and ${BELOW_LEVEL}: ${formatCommand(user)}` };
  }
  return canRecord ? { record: entry, ...(await describeDifference(context, FIRST_SEEN, user)) } : {};
}
