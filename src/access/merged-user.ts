/**
 * Merges concurrent changes of one user, as they arise in the parts of a partitioned cluster. A property that only one part has
 * changed keeps that change. Where several have changed the same property, the change that removes rights wins.
 *
 * Invariants:
 * - whatever one part has removed is removed: a password, a command, a key pattern, the state `on`;
 * - the rights of the result do not depend on the order of the users.
 */
import { COMMAND_RIGHTS } from './commands.js';
import { commandsAllowed, hasCommand } from './rights.js';
import type { Permissions, UserDescription } from './user.js';

const PERMISSIONS = ['commands', 'keys', 'channels', 'buckets', 'selectors'] as const;

/** `before` is the common ancestor of `users`, or undefined if every part created the user independently. */
export function mergeUser(
  before: UserDescription | undefined,
  users: readonly UserDescription[],
): UserDescription {
  const isKept = (has: (user: UserDescription) => boolean): boolean =>
    before !== undefined && !has(before) ? users.some(has) : users.every(has);
  const former = before?.passwords ?? [];
  // `nopass` also removes the passwords, but it gives access instead of revoking it.
  const isRevoked = users.some(
    ({ withoutPassword, passwords }) =>
      !withoutPassword && former.some((password) => !passwords.includes(password)),
  );
  const withoutPassword = !isRevoked && isKept((user) => user.withoutPassword);
  const passwords = distinct(users.flatMap((user) => user.passwords)).filter(
    (password) => !former.includes(password) || users.every((user) => user.passwords.includes(password)),
  );
  return {
    name: users[0]!.name,
    enabled: isKept(({ enabled }) => enabled),
    withoutPassword,
    passwords: withoutPassword ? [] : passwords,
    ...mergePermissions(before, users),
    revision: Math.max(...users.map(({ revision }) => revision)) + users.length - 1,
  };
}

function mergePermissions(
  before: UserDescription | undefined,
  users: readonly UserDescription[],
): Permissions & Pick<UserDescription, 'selectors'> {
  const isSame = (user: UserDescription): boolean =>
    before !== undefined && PERMISSIONS.every((part) => toJson(user[part]) === toJson(before[part]));
  const changed = users.filter((user) => !isSame(user));
  if (changed.length <= 1) return pickPermissions(changed[0] ?? users[0]!);
  const merged = (
    getPatterns: (user: UserDescription) => readonly string[],
    all: string,
  ): readonly string[] =>
    mergePatterns(before === undefined ? undefined : getPatterns(before), changed.map(getPatterns), all);
  const buckets = merged((user) => user.buckets ?? ['*'], '*');
  const keys = merged((user) => user.keys, '~*');
  const selectors = distinct(changed.flatMap((user) => user.selectors.map(toJson)));
  return {
    commands: mergeCommands(before, changed, keys),
    keys,
    channels: merged(({ channels }) => channels, '&*'),
    ...(buckets.includes('*') ? {} : { buckets }),
    // A selector that only some parts have could restore what another part has removed from the user's own permissions.
    selectors: selectors
      .filter((text) => changed.every((user) => user.selectors.some((own) => toJson(own) === text)))
      .map((text) => JSON.parse(text) as Permissions),
  };
}

function pickPermissions({
  commands,
  keys,
  channels,
  buckets,
  selectors,
}: UserDescription): Permissions & Pick<UserDescription, 'selectors'> {
  return { commands, keys, channels, ...(buckets === undefined ? {} : { buckets }), selectors };
}

/** `all` is the pattern that matches every name. */
function mergePatterns(
  before: readonly string[] | undefined,
  lists: readonly (readonly string[])[],
  all: string,
): readonly string[] {
  const changed = lists.filter((list) => toJson(list) !== toJson(before));
  if (changed.length === 0) return before ?? [];
  if (distinct(changed.map(toJson)).length === 1) return changed[0]!;
  // `~app:*` includes `%R~app:*`.
  const allows = (list: readonly string[], pattern: string): boolean =>
    [all, pattern, pattern.replace(/^%[RW]+~/i, '~')].some((known) => list.includes(known));
  const areAllowed = (pattern: string): boolean => changed.every((list) => allows(list, pattern));
  const patterns = distinct(changed.flat());
  // An added pattern may match names that another part has removed.
  const merged = before?.every(areAllowed) === true ? patterns : patterns.filter(areAllowed);
  return merged.includes(all) ? [all] : merged;
}

/** `keys` are the merged key patterns, which decide whether a category includes flushes. */
function mergeCommands(
  before: Permissions | undefined,
  users: readonly Permissions[],
  keys: readonly string[],
): readonly string[] {
  const former = before === undefined ? undefined : commandsAllowed(before);
  const allowed = users.map(commandsAllowed);
  const isAllowed = (index: number): boolean => {
    const has = (bits: Uint32Array): boolean => hasCommand(bits, index);
    return former !== undefined && !has(former) ? allowed.some(has) : allowed.every(has);
  };
  const isWanted = (bits: Uint32Array): boolean =>
    COMMAND_RIGHTS.every(({ index }) => hasCommand(bits, index) === isAllowed(index));
  const wanted = users.find(({ commands }) => isWanted(commandsAllowed({ commands, keys })));
  if (wanted !== undefined) return wanted.commands;
  const rules = [...users[0]!.commands];
  // Commands come before their subcommands, since a rule for a command applies to its subcommands too.
  const inOrder = COMMAND_RIGHTS.toSorted((left, right) => left.name.length - right.name.length);
  for (const { index, name } of inOrder) {
    const isWantedHere = isAllowed(index);
    if (hasCommand(commandsAllowed({ commands: rules, keys }), index) !== isWantedHere)
      rules.push(`${isWantedHere ? '+' : '-'}${name}`);
  }
  return rules;
}

function toJson(value: unknown): string {
  return JSON.stringify(value) ?? '';
}

function distinct<Value>(values: readonly Value[]): Value[] {
  return [...new Set(values)];
}
