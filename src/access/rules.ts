/**
 * Parses the rules of `ACL SETUSER`, except those about passwords, with Redis's meaning and error texts, and writes users as `ACL
 * LIST` shows them.
 *
 * Quoin adds the rules `bucket:PATTERN`, `allbuckets` and `resetbuckets`, which Redis does not have. A user may use all buckets until
 * the first `bucket:`, as a user of Redis may use all databases.
 */
import { CATEGORIES, findRightsByName } from './commands.js';
import { isRedisName } from './redis-names.js';
import { parseKeyPattern } from './rights.js';
import { NO_PERMISSIONS, newUser, type Permissions, type UserDescription } from './user.js';

const UNKNOWN_COMMAND = 'Unknown command or category name in ACL';
const SYNTAX = 'Syntax error';

/** The state after a rule, or a text that says what is wrong with the rule. */
type Outcome<State> = State | string;

const afterAll = (all: string, reset: string): string =>
  `Adding a pattern after the * pattern (or the '${all}' flag) is not valid and does not have any effect. Try '${reset}' to start with an empty list of patterns`;

function withPattern(list: readonly string[], pattern: string): readonly string[] {
  return list.includes(pattern) ? list : [...list, pattern];
}

/** Removes rules that the new one overrides, so that the list does not grow with every change. */
function withCommand(rules: readonly string[], rule: string): readonly string[] {
  const name = rule.slice(1);
  if (name === '@all') return rule.startsWith('+') ? ['+@all'] : [];
  const covers = (earlier: string): boolean =>
    earlier === name || (!name.startsWith('@') && earlier.startsWith(`${name}|`));
  return [...rules.filter((earlier) => !covers(earlier.slice(1))), rule];
}

function commandRule(permissions: Permissions, rule: string): Outcome<Permissions> {
  const name = rule.slice(1).toLowerCase();
  const isKnown = name.startsWith('@')
    ? name === '@all' || (CATEGORIES as readonly string[]).includes(name.slice(1))
    : findRightsByName(name).length > 0;
  if (/^\+select\|\d+$/i.test(rule))
    return 'SELECT cannot be limited to an argument; name the buckets instead, as in bucket:db1';
  if (!isKnown && !isRedisName(name)) return UNKNOWN_COMMAND;
  return { ...permissions, commands: withCommand(permissions.commands, rule.charAt(0) + name) };
}

const PERMISSION_KEYWORDS: Readonly<Record<string, (permissions: Permissions) => Permissions>> = {
  allcommands: (permissions) => ({ ...permissions, commands: ['+@all'] }),
  nocommands: (permissions) => ({ ...permissions, commands: [] }),
  allkeys: (permissions) => ({ ...permissions, keys: ['~*'] }),
  resetkeys: (permissions) => ({ ...permissions, keys: [] }),
  allchannels: (permissions) => ({ ...permissions, channels: ['&*'] }),
  resetchannels: (permissions) => ({ ...permissions, channels: [] }),
  allbuckets: ({ buckets: _, ...permissions }) => permissions,
  resetbuckets: (permissions) => ({ ...permissions, buckets: [] }),
};

function keyRule(permissions: Permissions, rule: string): Outcome<Permissions> {
  const parsed = parseKeyPattern(rule);
  if (parsed === undefined) return SYNTAX;
  const flags = ['', '%R', '%W', ''][parsed.uses]!;
  const pattern = `${flags}~${parsed.pattern}`;
  if (pattern === '~*') return { ...permissions, keys: ['~*'] };
  if (permissions.keys.includes('~*')) return afterAll('allkeys', 'resetkeys');
  return { ...permissions, keys: withPattern(permissions.keys, pattern) };
}

function channelRule(permissions: Permissions, rule: string): Outcome<Permissions> {
  if (rule === '&*') return { ...permissions, channels: ['&*'] };
  if (permissions.channels.includes('&*')) return afterAll('allchannels', 'resetchannels');
  return { ...permissions, channels: withPattern(permissions.channels, rule) };
}

function bucketRule(permissions: Permissions, pattern: string): Outcome<Permissions> {
  if (pattern === '') return "a bucket's name or a pattern of names must follow 'bucket:'";
  return { ...permissions, buckets: withPattern(permissions.buckets ?? [], pattern) };
}

/** One rule about commands, keys, channels or buckets. */
function permissionRule(permissions: Permissions, rule: string): Outcome<Permissions> {
  const keyword = rule.toLowerCase();
  if (Object.hasOwn(PERMISSION_KEYWORDS, keyword)) return PERMISSION_KEYWORDS[keyword]!(permissions);
  if (/\s/.test(rule)) return SYNTAX;
  if (/^[+-]/.test(rule)) return commandRule(permissions, rule);
  if (/^[~%]/.test(rule)) return keyRule(permissions, rule);
  if (rule.startsWith('&')) return channelRule(permissions, rule);
  if (/^bucket:/i.test(rule)) return bucketRule(permissions, rule.slice('bucket:'.length));
  return SYNTAX;
}

function parseSelector(text: string): Outcome<Permissions> {
  let permissions: Permissions = NO_PERMISSIONS;
  for (const rule of text.split(/\s+/).filter((keyword) => keyword !== '')) {
    const outcome = permissionRule(permissions, rule);
    if (typeof outcome === 'string') return outcome;
    permissions = outcome;
  }
  return permissions;
}

/** Applies one rule, or returns a text that says what is wrong with it. Rules about passwords are handled in `src/api/auth/user-editor.ts`. */
export function applyRule(user: UserDescription, rule: string): Outcome<UserDescription> {
  const keyword = rule.toLowerCase();
  if (keyword === 'on') return { ...user, enabled: true };
  if (keyword === 'off') return { ...user, enabled: false };
  if (keyword === 'clearselectors') return { ...user, selectors: [] };
  // Quoin always checks the payloads of RESTORE.
  if (keyword === 'sanitize-payload' || keyword === 'skip-sanitize-payload') return user;
  if (rule.startsWith('(')) {
    const selector = parseSelector(rule.slice(1, -1));
    return typeof selector === 'string' ? selector : { ...user, selectors: [...user.selectors, selector] };
  }
  const permissions = permissionRule(user, rule);
  return typeof permissions === 'string' ? permissions : withPermissions(user, permissions);
}

/** Replaces the user's permissions. `buckets` may be absent from the new ones. */
function withPermissions(user: UserDescription, permissions: Permissions): UserDescription {
  const { buckets: _, ...rest } = user;
  return { ...rest, ...permissions };
}

/**
 * Joins the arguments that make up each parenthesized selector into one rule. Returns an error message if a parenthesis is not
 * closed.
 */
export function joinSelectors(args: readonly string[]): Outcome<readonly string[]> {
  const rules: string[] = [];
  let open: string | undefined;
  for (const arg of args) {
    if (open === undefined && !arg.startsWith('(')) rules.push(arg);
    else {
      open = open === undefined ? arg : `${open} ${arg}`;
      if (arg.endsWith(')')) {
        rules.push(open);
        open = undefined;
      }
    }
  }
  return open === undefined
    ? rules
    : `Unmatched parenthesis in acl selector starting at '${open.split(' ')[0]}'.`;
}

/** Makes a user from rules without passwords, or returns a text that says what is wrong with them. */
export function parseUser(name: string, text: string): Outcome<UserDescription> {
  const rules = joinSelectors(text.split(/\s+/).filter((keyword) => keyword !== ''));
  if (typeof rules === 'string') return rules;
  let user: UserDescription = { ...newUser(name), enabled: true };
  for (const rule of rules) {
    const outcome = applyRule(user, rule);
    if (typeof outcome === 'string') return `${rule}: ${outcome}`;
    user = outcome;
  }
  return user;
}

/** The rules for commands as Redis writes them: `-@all +get`. */
export function formatCommandRules({ commands }: Permissions): string {
  return commands[0] === '+@all' ? commands.join(' ') : ['-@all', ...commands].join(' ');
}

/** Formats the bucket patterns as rules. Returns an empty string if all buckets are allowed. */
export function formatBucketRules({ buckets }: Permissions): string {
  if (buckets === undefined) return '';
  return buckets.length === 0 ? 'resetbuckets' : buckets.map((pattern) => `bucket:${pattern}`).join(' ');
}

function formatPermissions(permissions: Permissions): string {
  const { keys, channels } = permissions;
  const parts = [
    ...keys,
    ...(channels.includes('&*') ? ['&*'] : ['resetchannels', ...channels]),
    formatBucketRules(permissions),
    formatCommandRules(permissions),
  ];
  return parts.filter((keyword) => keyword !== '').join(' ');
}

/** All permissions of a user as rules. */
function formatRules(user: UserDescription): string {
  return [
    formatPermissions(user),
    ...user.selectors.map((selector) => `(${formatPermissions(selector)})`),
  ].join(' ');
}

/** A line of `ACL LIST`: `user`, the name, and rules that recreate the user. */
export function describeUser(user: UserDescription): string {
  const { name, enabled, withoutPassword, passwords } = user;
  const parts = [
    ...['user', name, enabled ? 'on' : 'off'],
    ...(withoutPassword ? ['nopass'] : []),
    'sanitize-payload',
    ...passwords.map((hash) => `#${hash}`),
    formatRules(user),
  ];
  return parts.join(' ');
}
