import { describe, expect, test } from 'vitest';
import { COMMAND_RIGHTS } from '../../src/access/commands.js';
import { mergeUser } from '../../src/access/merged-user.js';
import { commandsAllowed, hasCommand } from '../../src/access/rights.js';
import { applyRule } from '../../src/access/rules.js';
import { newUser, type UserDescription } from '../../src/access/user.js';

function changed(user: UserDescription, ...rules: readonly string[]): UserDescription {
  let result = user;
  for (const rule of rules) {
    const outcome = applyRule(result, rule);
    if (typeof outcome === 'string') throw new Error(outcome);
    result = outcome;
  }
  return result;
}

const BEFORE: UserDescription = {
  ...changed(newUser('ada'), 'on', '~*', '+@all'),
  passwords: ['first', 'second'],
  revision: 7,
};

function commandsOf(user: UserDescription): string[] {
  const allowed = commandsAllowed(user);
  return COMMAND_RIGHTS.filter(({ index }) => hasCommand(allowed, index)).map(({ name }) => name);
}

/** Merges two users and checks that the result is the same in both orders. */
function merge(
  left: UserDescription,
  right: UserDescription,
  before: UserDescription | undefined = BEFORE,
): UserDescription {
  const [merged, other] = [
    [left, right],
    [right, left],
  ].map((users) => mergeUser(before, users));
  const sorted = (user: UserDescription): unknown => ({
    ...user,
    commands: commandsOf(user),
    passwords: [...user.passwords].sort(),
    keys: [...user.keys].sort(),
  });
  expect(sorted(merged!)).toEqual(sorted(other!));
  return merged!;
}

describe('a user that was changed in two places at once', () => {
  test('keeps each field that only one side has changed', () => {
    const left = { ...BEFORE, passwords: ['first', 'second', 'third'] };
    const right = changed(BEFORE, 'resetkeys', '~app:*', '-flushall', 'bucket:orders');
    const merged = merge(left, right);
    expect(merged).toMatchObject({ ...right, passwords: left.passwords, revision: 8 });
  });

  test('loses a password that either side revoked, and requires one that either side added', () => {
    expect(
      merge({ ...BEFORE, passwords: ['first'] }, { ...BEFORE, passwords: ['second', 'third'] }),
    ).toMatchObject({
      passwords: ['third'],
      withoutPassword: false,
    });
    const open = { ...BEFORE, passwords: [], withoutPassword: true };
    expect(merge(open, { ...BEFORE, passwords: ['third'] })).toMatchObject({
      passwords: ['third'],
      withoutPassword: false,
    });
    expect(merge(open, changed(BEFORE, '-flushall'))).toMatchObject({ passwords: [], withoutPassword: true });
    expect(merge({ ...open, passwords: ['new'], withoutPassword: false }, open, open).withoutPassword).toBe(
      false,
    );
  });

  test('is disabled if either side disabled it, and enabled if one side enabled it again', () => {
    const off = changed(BEFORE, 'off');
    expect(merge(off, BEFORE).enabled).toBe(false);
    expect(merge(off, changed(BEFORE, '-flushall')).enabled).toBe(false);
    expect(merge(changed(off, 'on'), changed(off, '-flushall'), off).enabled).toBe(true);
  });

  test('keeps the key patterns that both sides allow, and gains new ones if neither removed any', () => {
    const some = changed(BEFORE, 'resetkeys', '~a:*', '~b:*');
    const keysOf = (left: UserDescription, right: UserDescription, before = some): readonly string[] =>
      [...merge(left, right, before).keys].sort();
    expect(keysOf(changed(some, '~c:*'), changed(some, '~d:*'))).toEqual(['~a:*', '~b:*', '~c:*', '~d:*']);
    expect(keysOf({ ...some, keys: ['~a:*'] }, changed(some, '~*'))).toEqual(['~a:*']);
    expect(keysOf(changed(some, '~*'), changed(some, '~c:*'))).toEqual(['~*']);
    expect(keysOf({ ...some, keys: ['~a:*'] }, { ...some, keys: ['%R~a:*', '~b:*'] })).toEqual(['%R~a:*']);
    expect(keysOf(some, { ...some, keys: ['~b:*', '~c:*'] }, BEFORE)).toEqual(['~b:*']);
    expect(merge(changed(BEFORE, 'bucket:x', 'bucket:y'), changed(BEFORE, 'bucket:y')).buckets).toEqual([
      'y',
    ]);
  });

  test('loses the commands that either side denied, and gains the ones that either side allowed', () => {
    const merged = commandsOf(
      merge(changed(BEFORE, '-flushall', '-config|set'), changed(BEFORE, '-@dangerous', '+info')),
    );
    expect(merged).toEqual(expect.arrayContaining(['get', 'set', 'info']));
    for (const name of ['flushall', 'config|set', 'config|get', 'shutdown'])
      expect(merged).not.toContain(name);
    const none = { ...BEFORE, commands: [] };
    expect(commandsOf(merge(changed(none, '+get'), changed(none, '+set'), none))).toEqual(
      expect.arrayContaining(['get', 'set']),
    );
  });

  test('gains no selector from one side while the other side restricts it', () => {
    const merged = merge(changed(BEFORE, '(~* +@all)'), changed(BEFORE, 'resetkeys', '~app:*'));
    expect(merged).toMatchObject({ keys: ['~app:*'], selectors: [] });
  });

  test('gets only the common rights if both sides created it', () => {
    const made = (password: string, ...rules: readonly string[]): UserDescription => ({
      ...changed(newUser('eve'), 'on', ...rules),
      passwords: [password],
    });
    const merged = mergeUser(undefined, [made('x', '~*', '+@all'), made('y', '~app:*', '+get', '+set')]);
    expect(merged).toMatchObject({ enabled: true, passwords: ['x', 'y'], keys: ['~app:*'] });
    expect(commandsOf(merged)).not.toContain('flushall');
  });
});
