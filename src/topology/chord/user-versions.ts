/**
 * The users of a ring, whose nodes change them without coordination. Each change creates a version of a user, and names the
 * versions that it replaces. A version that no other one replaces is current. Several current versions mean that nodes have
 * changed the user concurrently: then the user gets what these have in common (`access/merged-user.ts`).
 */
import { mergeUser } from '../../access/merged-user.js';
import { DEFAULT_USER, OPEN_USER, type UserDescription } from '../../access/user.js';
import type { ClusterMap } from '../../cluster/map.js';

export interface UserVersion {
  readonly name: string;
  /** Ids of the changes that created its earlier versions. Folded changes are not listed. */
  readonly replaces: readonly string[];
  /** The user before the change. Absent if there was no such user. */
  readonly before?: UserDescription;
  /** Absent if the change removes the user. */
  readonly user?: UserDescription;
}

/** A version with the id of its change, which may have made versions of other users too. */
export type MadeVersion = UserVersion & { readonly id: string };

/** Versions of one user that no other one replaces. */
export function latestVersions(versions: readonly MadeVersion[], name: string): MadeVersion[] {
  const own = versions.filter((version) => version.name === name);
  const replaced = new Set(own.flatMap(({ replaces }) => replaces));
  return own.filter(({ id }) => !replaced.has(id));
}

/** The map with the users that follow from these versions, which are in the order of their changes. */
export function withVersions(map: ClusterMap, versions: readonly MadeVersion[]): ClusterMap {
  if (versions.length === 0) return map;
  const names = [...new Set(versions.map(({ name }) => name))].sort();
  const others = (map.users ?? []).filter((user) => !names.includes(user.name));
  return { ...map, users: [...others, ...names.flatMap((name) => resolveUser(versions, name) ?? [])] };
}

/** Returns the user that results from the versions, or undefined if it is removed. */
function resolveUser(all: readonly MadeVersion[], name: string): UserDescription | undefined {
  const versions = all.filter((version) => version.name === name);
  const latest = latestVersions(versions, name);
  const users = latest.flatMap(({ user }) => user ?? []);
  // A removal wins over a change.
  if (users.length < latest.length) return undefined;
  return users.length === 1 ? users[0] : mergeUser(commonBefore(versions, latest), users);
}

/** Returns the common ancestor of the latest versions. `versions` holds only this user's versions. */
function commonBefore(
  versions: readonly MadeVersion[],
  latest: readonly MadeVersion[],
): UserDescription | undefined {
  const known = new Map(versions.map((version) => [version.id, version]));
  const madeFrom = latest.map(({ replaces }) => {
    const found = new Set(replaces);
    // The loop also visits ids that are added to the set meanwhile.
    for (const id of found) for (const earlier of known.get(id)?.replaces ?? []) found.add(earlier);
    return found;
  });
  const common = versions.findLast(({ id }) => madeFrom.every((found) => found.has(id)));
  if (common !== undefined) return common.user;
  const { name, before } = versions[0]!;
  return before ?? (name === DEFAULT_USER ? OPEN_USER : undefined);
}
