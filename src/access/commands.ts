/**
 * The rights that users can have: one for each of Redis's commands and subcommands, with Redis's categories, and rights named
 * `quoin.…` for what only HTTP and gRPC offer. The right to a command of the store follows from its definition; each HTTP route
 * and gRPC method names the right that it needs.
 *
 * Invariant: the index of a right is valid in this process only. Rules are stored by name.
 */

import { invariant } from '../base/errors.js';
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

/** The arguments of a command that are channels. */
export interface ChannelArguments {
  /** The positions of the channels among the arguments, described like those of keys. */
  readonly shape: KeyShape;
  /** Whether the arguments are channel patterns. The user then needs a rule with exactly the same pattern. */
  readonly arePatterns: boolean;
}

export interface CommandRight {
  /** `get`, or `config|set` for a subcommand. */
  readonly name: string;
  /** The position of this right's bit in a command bitset. */
  readonly index: number;
  readonly categories: readonly string[];
  /** Whether every user has this right, whatever its rules say. */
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
  /** Whether the audit log records the command. */
  readonly isAudited: boolean;
  readonly keyAccess: CommandDefinition['keyAccess'];
  readonly readsAnyKey: CommandDefinition['readsAnyKey'];
  /** Undefined if the command takes no channels. */
  readonly channels: ChannelArguments | undefined;
}

type RightTraits = Partial<Omit<CommandRight, 'name' | 'index' | 'categories'>>;

/** These commands affect only the connection itself, and Quoin's clients send them when they connect. */
const ALWAYS: RightTraits = { isAlwaysAllowed: true };
/** Clients send these commands to choose a bucket and to find the nodes. A rule can remove the right (`-select`). */
const BY_DEFAULT: RightTraits = { isAllowedByDefault: true };
/** These commands change the cluster, its users or this node, or read all data. */
const AUDITED: RightTraits = { isAudited: true };

const ADMIN = 'slow admin dangerous';

/**
 * Rights for the commands that the store does not define, in the order of `ACL CAT`. They are listed here because rights are checked
 * in a layer below `src/api`, where these commands are defined. `name(a b)` declares subcommands; the right `name` covers calls
 * without a known subcommand, and is only `slow` unless it is listed earlier. Keys need read access unless the row says otherwise.
 */
const TABLE: readonly (readonly [categories: string, commands: string, traits?: RightTraits])[] = [
  ['transaction fast', 'discard multi unwatch'],
  // WATCH reveals only whether the keys change.
  ['transaction fast', 'watch', { keyAccess: ['none'] }],
  ['transaction slow', 'exec'],

  ['connection fast', 'asking', BY_DEFAULT],
  ['connection fast', 'auth echo hello ping quit'],
  ['connection fast', 'readonly readwrite', BY_DEFAULT],
  ['connection fast', 'reset'],
  ['connection fast', 'select', BY_DEFAULT],
  ['connection slow', 'command command(count docs getkeys getkeysandflags help info list)', BY_DEFAULT],
  ['connection slow', 'wait waitaof client(caching)'],
  ['connection slow', 'client(errors)', ALWAYS],
  ['connection slow', 'client(getname getredir help id info no-touch)'],
  ['connection slow', 'client(node quorum)', ALWAYS],
  ['connection slow', 'client(reply)'],
  ['connection slow', 'client(setinfo setname)', BY_DEFAULT],
  ['connection slow', 'client(tracking trackinginfo)'],
  [`connection ${ADMIN}`, 'client(kill)', AUDITED],
  [`connection ${ADMIN}`, 'client(list no-evict)'],
  [`connection ${ADMIN}`, 'client(pause)', AUDITED],
  [`connection ${ADMIN}`, 'client(unblock unpause)'],

  ['pubsub fast', 'publish spublish', { channels: { shape: ONE_KEY, arePatterns: false } }],
  ['pubsub slow', 'subscribe', { channels: { shape: ALL_KEYS, arePatterns: false } }],
  ['pubsub slow', 'unsubscribe'],
  ['pubsub slow', 'psubscribe', { channels: { shape: ALL_KEYS, arePatterns: true } }],
  ['pubsub slow', 'punsubscribe'],
  ['pubsub slow', 'ssubscribe', { channels: { shape: ALL_KEYS, arePatterns: false } }],
  // SUNSUBSCRIBE needs no right to its channels. They are in the position of keys, and must not be checked as keys.
  [
    'pubsub slow',
    'sunsubscribe',
    { channels: { shape: { firstKey: 0, lastKey: 0, keyStep: 0 }, arePatterns: false } },
  ],
  ['pubsub slow', 'pubsub(channels numpat numsub shardchannels shardnumsub)'],

  ['slow keyspace', 'object(help)'],
  ['slow stream', 'xgroup(help) xinfo(help)'],
  ['fast', 'time'],
  ['fast admin dangerous', 'lastsave role'],
  ['slow dangerous', 'info'],
  // What a script does with its keys is not known.
  ['slow scripting', 'eval evalsha', { keyAccess: ['both'] }],
  ['slow scripting', 'eval_ro evalsha_ro script(exists flush help kill load) function(help list)'],
  ['write slow scripting', 'function(flush)'],
  ['read slow', 'memory(usage)', { keyAccess: ['none'] }],

  // The commands that these carry are checked instead.
  ['slow', 'quoin.call quoin.commit', ALWAYS],
  ['slow', 'acl(cat genpass help whoami) memory(doctor help malloc-stats purge stats)'],
  ['slow', 'cluster(countkeysinslot getkeysinslot help)'],
  ['slow', 'cluster(info keyslot)', BY_DEFAULT],
  ['slow', 'cluster(links)'],
  ['slow', 'cluster(myid nodes shards slots)', BY_DEFAULT],
  ['slow', 'sentinel sentinel(ckquorum get-master-addr-by-name get-primary-addr-by-name help)', BY_DEFAULT],
  ['slow', 'sentinel(master masters myid primaries primary replicas sentinels slaves)', BY_DEFAULT],
  ['slow', 'config(help) latency(help) module(help) pubsub(help) slowlog(help)'],

  [ADMIN, 'acl(deluser)', AUDITED],
  [ADMIN, 'acl(dryrun getuser list load log save)'],
  [ADMIN, 'acl(setuser)', AUDITED],
  [ADMIN, 'acl(users) config(get resetstat rewrite)'],
  [ADMIN, 'config(set)', AUDITED],
  [ADMIN, 'debug debug(sleep) latency(doctor graph histogram history latest reset)'],
  [ADMIN, 'shutdown', AUDITED],
  [ADMIN, 'slowlog(get len reset) module(list load loadex unload)'],
  [ADMIN, 'monitor', { ...AUDITED, readsAllKeys: true }],
  [ADMIN, 'cluster(addslots addslotsrange bumpepoch count-failure-reports delslots delslotsrange failover)'],
  [ADMIN, 'cluster(flushslots forget meet replicas replicate reset saveconfig set-config-epoch)'],
  [ADMIN, 'cluster(setslot slaves)'],
  [ADMIN, 'quoin.bucket(create drop update)', AUDITED],
  [ADMIN, 'quoin.cluster(compact failover move pause raise-level rebalance remove replace reshard)', AUDITED],
  [ADMIN, 'quoin.backup', { ...AUDITED, readsAllKeys: true }],
  [ADMIN, 'quoin.supervisor'],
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

function add(name: string, categories: readonly string[], traits: RightTraits = {}): void {
  invariant(!BY_NAME.has(name), `the right ${name} is declared once`);
  BY_NAME.set(name, {
    name,
    index: BY_NAME.size,
    categories,
    isAlwaysAllowed: false,
    isAllowedByDefault: false,
    affectsAllKeys: false,
    readsAllKeys: false,
    isAudited: false,
    keyAccess: undefined,
    readsAnyKey: undefined,
    channels: undefined,
    ...traits,
  });
}

for (const definition of ALL_COMMANDS) {
  const { name, subcommands = [], allKeysAccess, keyAccess, readsAnyKey, internal } = definition;
  if (internal) continue;
  const affectsAllKeys = allKeysAccess === 'write' || definition.inEventualBuckets === 'flush';
  const readsAllKeys = allKeysAccess === 'read';
  const traits = { affectsAllKeys, readsAllKeys, isAudited: affectsAllKeys, keyAccess, readsAnyKey };
  add(name, subcommands.length === 0 ? deriveCategories(definition) : ['slow'], traits);
  for (const subcommand of subcommands) add(`${name}|${subcommand}`, deriveCategories(definition), traits);
}

for (const [categories, commands, traits] of TABLE) {
  for (const [, name = '', subcommands] of commands.matchAll(/([^\s()]+)(?:\(([^)]+)\))?/g)) {
    if (subcommands === undefined) add(name, categories.split(' '), traits);
    else if (!BY_NAME.has(name)) add(name, ['slow']);
    for (const subcommand of subcommands?.split(' ') ?? [])
      add(`${name}|${subcommand}`, categories.split(' '), traits);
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
