/** Changes of the cluster map's users. The layers above interpret their rules; this module only stores them. */
import { mayChangeUsers } from '../access/rights.js';
import { allUsers, type UserDescription } from '../access/user.js';
import { LIMITS } from '../base/limits.js';
import type { ClusterMap } from './map.js';
import { type ChangeResult, type MapChange, refused } from './map-change.js';

/** Makes a change, unless no user would be left who may change users: that could never be repaired. */
export function changeUsers(
  map: ClusterMap,
  change: Extract<MapChange, { change: 'change-users' }>,
): ChangeResult {
  const result = 'user' in change ? setUser(map, change.user) : removeUsers(map, change.removed);
  const { changed } = result;
  if (changed === undefined || hasAdministrator(changed) || !hasAdministrator(map)) return result;
  return refused(
    'NOT_PERMITTED',
    'no user would be left who may change users: add an administrator first (quoin user add NAME --admin)',
  );
}

export function hasAdministrator({ users }: Partial<ClusterMap>): boolean {
  return allUsers(users).some(mayChangeUsers);
}

/** Adds or replaces a user. `changed.revision` must be the user's current revision, or 0 for a new user. */
export function setUser(map: ClusterMap, changed: UserDescription): ChangeResult {
  const { users = [] } = map;
  const user = { ...changed, revision: map.epoch + 1 };
  const before = users.find(({ name }) => name === user.name);
  if ((before?.revision ?? 0) !== changed.revision)
    return refused('CONDITION_FAILED', `user '${user.name}' has been changed meanwhile`);
  if (before === undefined && users.length >= LIMITS.maxUsers)
    return refused('OVERLOADED', `there are ${LIMITS.maxUsers} users already`);
  if (Buffer.byteLength(JSON.stringify(user)) > LIMITS.maxUserBytes)
    return refused(
      'REQUEST_TOO_LARGE',
      `the rules and passwords of one user take at most ${LIMITS.maxUserBytes} bytes`,
    );
  return {
    answer: { ok: true, user },
    changed: { users: [...users.filter((other) => other !== before), user] },
  };
}

/** Removes users, and responds with one of them. Unknown names are ignored, unless all are unknown. */
export function removeUsers({ users = [] }: ClusterMap, names: readonly string[]): ChangeResult {
  const user = users.find(({ name }) => names.includes(name));
  if (user === undefined) return refused('NOT_FOUND', `there is no user '${names.join("', '")}'`);
  return {
    answer: { ok: true, user },
    changed: { users: users.filter(({ name }) => !names.includes(name)) },
  };
}
