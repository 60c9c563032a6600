/** A user as stored in the cluster map. Its rules have Redis's ACL syntax, with additions for buckets (`rules.ts`). */

/** A set of permissions. A request is allowed when one set of the user allows all of it. */
export interface Permissions {
  /** `+@all`, `-debug`, `+config|get`: applied in order, starting without any command. */
  readonly commands: readonly string[];
  /** Patterns of keys with their flags: `~app:*`, `%R~shared:*`. */
  readonly keys: readonly string[];
  /** Patterns of channels: `&news:*`. */
  readonly channels: readonly string[];
  /** Patterns of bucket names. Absent if every bucket is allowed. */
  readonly buckets?: readonly string[] | undefined;
}

export interface UserDescription extends Permissions {
  readonly name: string;
  /** If false, clients cannot log in as this user. */
  readonly enabled: boolean;
  /** If true, any password is accepted. */
  readonly withoutPassword: boolean;
  /** Password hashes, as created by `src/api/auth/passwords.ts`. */
  readonly passwords: readonly string[];
  /** Further sets of permissions: `(...)` in a rule. */
  readonly selectors: readonly Permissions[];
  /** Epoch of the map that last changed the user, or 0. A change based on an earlier revision is refused. */
  readonly revision: number;
}

/** The user of connections that do not log in. */
export const DEFAULT_USER = 'default';

export const NO_PERMISSIONS: Permissions = { commands: [], keys: [], channels: [] };

const DATA_COMMANDS = [
  ...['+@read', '+@write', '+@pubsub', '+@connection', '+@transaction', '+cluster', '-@dangerous', '+info'],
];
/** The default of `security.users[].rules`. It must never change, because the nodes of a sharded store compare it during an update. */
export const DEFAULT_RULES = ['~*', '&*', ...DATA_COMMANDS];

/** `quoin user add` also grants what queues, locks and Sentinel clients need. SCRIPT FLUSH and KILL would affect other users. */
export const APPLICATION_COMMANDS = [
  ...DATA_COMMANDS,
  ...['+eval', '+evalsha', '+eval_ro', '+evalsha_ro', '+script|load', '+script|exists', '+time', '+role'],
];
export const APPLICATION_RULES = ['~*', '&*', ...APPLICATION_COMMANDS];

/** A user as `ACL SETUSER name` creates it: without any right. */
export function newUser(name: string): UserDescription {
  return {
    name,
    enabled: false,
    withoutPassword: false,
    passwords: [],
    ...NO_PERMISSIONS,
    selectors: [],
    revision: 0,
  };
}

/** The default user of a cluster without users: it needs no password and has all rights. */
export const OPEN_USER: UserDescription = {
  ...newUser(DEFAULT_USER),
  enabled: true,
  withoutPassword: true,
  commands: ['+@all'],
  keys: ['~*'],
  channels: ['&*'],
};

/**
 * The users that a node knows, or undefined if the cluster has none. `none yet` means that the node forms a cluster by itself and
 * no users are configured. `unknown` means that the node belongs to a cluster that may have users.
 */
export type KnownUsers = readonly UserDescription[] | undefined | 'none yet' | 'unknown';

/** Returns all users of a cluster map, sorted by name. If the map has no default user, `OPEN_USER` is added, as in Redis. */
export function allUsers(users: readonly UserDescription[] = []): readonly UserDescription[] {
  const all = users.some(({ name }) => name === DEFAULT_USER) ? [...users] : [...users, OPEN_USER];
  return all.sort((left, right) => (left.name < right.name ? -1 : 1));
}

/** `scrypt$` with cost, block size, parallelization, salt and hash, as `src/api/auth/passwords.ts` makes them. */
export const PASSWORD_HASH = /^scrypt\$([1-9]\d?)\$([1-9]\d?)\$([1-9]\d?)\$([\w-]{8,})\$([\w-]{43})$/;

export function isUserName(name: string): boolean {
  return name !== '' && !/[\s\p{Cc}]/u.test(name);
}
