/**
 * The rights that users can have: one for each of Redis's commands and subcommands, with Redis's categories, and rights named
 * `quoin.…` for what only HTTP and gRPC offer. The right to a command of the store follows from its definition; each HTTP route
 * and gRPC method names the right that it needs.
 *
 * Invariant: the index of a right is valid in this process only. Rules are stored by name.
 */

import type { KeyShape } from '../commands/command-keys.js';
import type { CommandDefinition } from '../commands/definition.js';
import { getKeyAccessBits as useOfCommandKey } from '../commands/key-use.js';
import { ALL_COMMANDS } from '../commands/registry.js';
import { ALL_KEYS, ONE_KEY } from '../commands/shapes.js';

/** In Redis's order. Categories without a command here are accepted, so that rules can be copied from a Redis. */
export const CATEGORIES = [
  ...['keyspace', 'read', 'write', 'set', 'sortedset', 'list', 'hash', 'string', 'bitmap', 'hyperloglog'],
  ...['geo', 'stream', 'pubsub', 'admin', 'fast', 'slow', 'blocking', 'dangerous', 'connection'],
  ...['transaction', 'scripting'],
] as const;

/**
 * Quoin's own subcommands that affect only the connection itself. Every user has them, whatever its rules say, because clients
 * send them when they connect. `quoin.call` is checked against the command that it wraps instead.
 */
const ALWAYS_ALLOWED: ReadonlySet<string> = new Set([
  'client|errors',
  'client|node',
  'client|quorum',
  'quoin.call',
]);

/**
 * What clients send before their first command on a key, to choose a bucket and to find the nodes. Users have these rights unless
 * a rule removes them (`-select`).
 */
const ALLOWED_BY_DEFAULT =
  /^(select|asking|readonly|readwrite|(command|sentinel)(\|.*)?|client\|set(info|name)|cluster\|(info|keyslot|myid|nodes|shards|slots))$/;

/** These reveal the values of all keys. */
const READS_ALL_KEYS: ReadonlySet<string> = new Set(['monitor', 'quoin.backup', 'quoin.digest']);

/** How commands that are not defined by the store access their keys. The default is read access. */
const KEY_ACCESS: Readonly<Record<string, CommandDefinition['keyAccess']>> = {
  // WATCH reveals only whether the keys change.
  watch: ['none'],
  'memory|usage': ['none'],
  // What a script does with its keys is not known.
  eval: ['both'],
  evalsha: ['both'],
};

/** Commands that change the cluster, its users or this node, or that read all data. The audit log records these, and those that affect all keys. */
const AUDITED =
  /^(acl\|(deluser|setuser)|client\|(kill|pause)|config\|set|monitor|shutdown|quoin\.(backup|(bucket|cluster)\|.*))$/;

/** The arguments of a command that are channels. */
export interface ChannelArguments {
  /** The positions of the channels among the arguments, described like those of keys. */
  readonly shape: KeyShape;
  /** Whether the arguments are channel patterns. The user then needs a rule with exactly the same pattern. */
  readonly arePatterns: boolean;
}

/** The channel arguments of each command. Commands that unsubscribe need no right to their channels. */
const CHANNELS: Readonly<Record<string, ChannelArguments>> = {
  publish: { shape: ONE_KEY, arePatterns: false },
  spublish: { shape: ONE_KEY, arePatterns: false },
  subscribe: { shape: ALL_KEYS, arePatterns: false },
  ssubscribe: { shape: ALL_KEYS, arePatterns: false },
  psubscribe: { shape: ALL_KEYS, arePatterns: true },
  // SUNSUBSCRIBE is listed so that its channels, which are in the position of keys, are not checked as keys.
  sunsubscribe: { shape: { firstKey: 0, lastKey: 0, keyStep: 0 }, arePatterns: false },
};

export interface CommandRight {
  /** `get`, or `config|set` for a subcommand. */
  readonly name: string;
  /** The position of this right's bit in a command bitset. */
  readonly index: number;
  readonly categories: readonly string[];
  readonly isAlwaysAllowed: boolean;
  /** Whether a user has this right before any rule is applied. */
  readonly isAllowedByDefault: boolean;
  /**
   * Whether the command affects all keys of a bucket, which no key pattern can restrict. A category therefore includes it only
   * for users who may write all keys.
   */
  readonly affectsAllKeys: boolean;
  /** Whether the command reveals all keys. Only users who may read all keys can run it. */
  readonly readsAllKeys: boolean;
  readonly isAudited: boolean;
  readonly keyAccess: CommandDefinition['keyAccess'];
  readonly readsAnyKey: CommandDefinition['readsAnyKey'];
  /** Undefined if the command takes no channels. */
  readonly channels: ChannelArguments | undefined;
}

/**
 * Rights for the commands that the store does not define, grouped by categories. They are listed here because rights are checked
 * in a layer below `src/api`, where these commands are defined. `name(a b)` declares subcommands; the right `name` covers calls
 * without a known subcommand, and its category is `slow` unless an earlier row lists it.
 */
const TABLE: readonly (readonly [categories: string, commands: string])[] = [
  ['transaction fast', 'discard multi unwatch watch'],
  ['transaction slow', 'exec'],
  ['connection fast', 'asking auth echo hello ping quit readonly readwrite reset select'],
  [
    'connection slow',
    'command command(count docs getkeys getkeysandflags help info list) wait waitaof ' +
      'client(caching errors getname getredir help id info no-touch node quorum reply setinfo setname tracking trackinginfo)',
  ],
  ['connection slow admin dangerous', 'client(kill list no-evict pause unblock unpause)'],
  ['pubsub fast', 'publish spublish'],
  [
    'pubsub slow',
    'subscribe unsubscribe psubscribe punsubscribe ssubscribe sunsubscribe ' +
      'pubsub(channels numpat numsub shardchannels shardnumsub)',
  ],
  ['slow keyspace', 'object(help)'],
  ['slow stream', 'xgroup(help) xinfo(help)'],
  ['fast', 'time'],
  ['fast admin dangerous', 'lastsave role'],
  ['slow dangerous', 'info'],
  ['slow scripting', 'eval evalsha eval_ro evalsha_ro script(exists flush help kill load)'],
  ['slow scripting', 'function(help list)'],
  ['write slow scripting', 'function(flush)'],
  ['read slow', 'memory(usage)'],
  [
    'slow',
    'quoin.call acl(cat genpass help whoami) memory(doctor help malloc-stats purge stats) ' +
      'cluster(countkeysinslot getkeysinslot help info keyslot links myid nodes shards slots) ' +
      'sentinel(ckquorum get-master-addr-by-name get-primary-addr-by-name help master masters myid primaries primary ' +
      'replicas sentinels slaves) ' +
      'config(help) latency(help) module(help) pubsub(help) slowlog(help)',
  ],
  [
    'slow admin dangerous',
    'acl(deluser dryrun getuser list load log save setuser users) config(get resetstat rewrite set) ' +
      'debug debug(sleep) latency(doctor graph histogram history latest reset) shutdown slowlog(get len reset) ' +
      'module(list load loadex unload) monitor ' +
      'cluster(addslots addslotsrange bumpepoch count-failure-reports delslots delslotsrange failover flushslots ' +
      'forget meet replicas replicate reset saveconfig set-config-epoch setslot slaves) ' +
      'quoin.bucket(create drop update) quoin.cluster(failover move pause raise-level rebalance remove replace reshard) quoin.backup quoin.supervisor',
  ],
];

/** Quoin's own commands that need the right to one of Redis's commands. */
const SAME_RIGHT: Readonly<Record<string, string>> = {
  'quoin.entry': 'get',
  'quoin.has': 'exists',
  'quoin.hold': 'set',
  'quoin.increment': 'incrby',
  'quoin.keyversion': 'exists',
  'quoin.read': 'get',
  'quoin.remove': 'del',
  'quoin.take': 'getdel',
  'quoin.touch': 'pexpire',
  'quoin.write': 'set',
};

/** Maps a category of `COMMAND DOCS` to its ACL category, where the names differ. */
const CATEGORY_OF_GROUP: Readonly<Record<string, string>> = {
  generic: 'keyspace',
  'sorted-set': 'sortedset',
  transactions: 'transaction',
};

/** Derives the ACL categories of a command as Redis does. */
function deriveCategories({
  category,
  rightsCategories = [],
  flags,
  isWrite,
}: CommandDefinition): readonly string[] {
  const own = CATEGORY_OF_GROUP[category] ?? category;
  // A generic command that lists the types it works on, such as SORT, is not in the `keyspace` category.
  const listsTypes = category === 'generic' && rightsCategories.includes('list');
  return [
    ...(isCategory(own) && !listsTypes ? [own] : []),
    ...rightsCategories,
    isWrite ? 'write' : 'read',
    flags.includes('fast') ? 'fast' : 'slow',
    ...(flags.includes('blocking') ? ['blocking'] : []),
    ...(flags.includes('admin') ? ['admin', 'dangerous'] : []),
  ];
}

const BY_NAME = new Map<string, CommandRight>();

function add(
  name: string,
  categories: readonly string[],
  {
    affectsAllKeys = false,
    keyAccess,
    readsAnyKey,
  }: Partial<Pick<CommandRight, 'affectsAllKeys' | 'keyAccess' | 'readsAnyKey'>> = {},
): void {
  if (!BY_NAME.has(name))
    BY_NAME.set(name, {
      name,
      index: BY_NAME.size,
      categories,
      isAlwaysAllowed: ALWAYS_ALLOWED.has(name),
      isAllowedByDefault: ALLOWED_BY_DEFAULT.test(name),
      affectsAllKeys,
      readsAllKeys: READS_ALL_KEYS.has(name),
      isAudited: affectsAllKeys || AUDITED.test(name),
      keyAccess,
      readsAnyKey,
      channels: Object.hasOwn(CHANNELS, name) ? CHANNELS[name] : undefined,
    });
}

for (const definition of ALL_COMMANDS) {
  const { name, subcommands = [], inEventualBuckets, keyAccess, readsAnyKey, internal } = definition;
  if (internal) continue;
  const traits = {
    affectsAllKeys: inEventualBuckets === 'flush' || name === 'quoin.raiseversion',
    keyAccess,
    readsAnyKey,
  };
  add(name, subcommands.length === 0 ? deriveCategories(definition) : ['slow'], traits);
  for (const subcommand of subcommands) add(`${name}|${subcommand}`, deriveCategories(definition), traits);
}

for (const [categories, commands] of TABLE) {
  for (const [, name = '', subcommands] of commands.matchAll(/([^\s()]+)(?:\(([^)]+)\))?/g)) {
    const traits = { keyAccess: KEY_ACCESS[name] };
    add(name, subcommands === undefined ? categories.split(' ') : ['slow'], traits);
    for (const subcommand of subcommands?.split(' ') ?? []) {
      const fullName = `${name}|${subcommand}`;
      add(fullName, categories.split(' '), { keyAccess: KEY_ACCESS[fullName] });
    }
  }
}

/** All rights, by index. */
export const COMMAND_RIGHTS: readonly CommandRight[] = [...BY_NAME.values()];

/** The right that a command needs; `name` is in lower case. */
export function findRight(name: string): CommandRight | undefined {
  return BY_NAME.get(SAME_RIGHT[name] ?? name);
}

/** Returns the rights that a name in a rule refers to: a category (`@read`), a command with all its subcommands, or one subcommand. */
export function findRightsByName(ruleName: string): readonly CommandRight[] {
  const text = ruleName.toLowerCase();
  if (text === '@all') return COMMAND_RIGHTS;
  if (text.startsWith('@'))
    return COMMAND_RIGHTS.filter(({ categories }) => categories.includes(text.slice(1)));
  return COMMAND_RIGHTS.filter(({ name }) => name === text || name.startsWith(`${text}|`));
}

export function isCategory(name: string): boolean {
  return (CATEGORIES as readonly string[]).includes(name);
}

/**
 * Returns the access bits that a key pattern must grant for the nth key of a command. `args` are the arguments after the command
 * name.
 */
export function requiredKeyAccess(
  { categories, keyAccess }: CommandRight,
  args: readonly Buffer[],
  n: number,
): number {
  return useOfCommandKey({ isWrite: categories.includes('write'), keyAccess }, args, n);
}
