/** ACL: users and their rules. `src/access` defines the rules. */
import { randomBytes } from 'node:crypto';
import { CATEGORIES, COMMAND_RIGHTS, isCategory } from '../../../../access/commands.js';
import { describeUser, formatBucketRules, formatCommandRules } from '../../../../access/rules.js';
import { allUsers, DEFAULT_USER, type Permissions, type UserDescription } from '../../../../access/user.js';
import { QuoinError } from '../../../../base/errors.js';
import { NOT_AN_INTEGER, quoteArg } from '../../../../keyspace/arguments.js';
import { DoubleReply, MapReply, OK, type Reply } from '../../../../keyspace/reply.js';
import type { Account } from '../../../auth/access-control.js';
import { formatDenial } from '../../../auth/access-control.js';
import type { DenialEntry } from '../../../auth/denial-log.js';
import { editUser } from '../../../auth/user-editor.js';
import { REDACTED_ARGUMENT } from '../../info/slowlog.js';
import type { ServerState } from '../../server-state.js';
import { findDenial } from '../../session/rights.js';
import type { ClientSession } from '../../session/session.js';
import { bulk, lower, parseIntegerArg } from '../../wire/args.js';
import { invalidArgument, notSupported, wrongArity } from '../../wire/messages.js';
import { container } from '../container.js';
import { checkCarriedCommand } from '../quoin/quoin-call.js';

const MAX_PASSWORD_BITS = 4096;
/** Default number of entries of ACL LOG. */
const SHOWN_DENIALS = 10;

function generatePassword(args: readonly Buffer[]): Reply {
  const bits = args.length === 0 ? 256 : parseIntegerArg(args[0]);
  if (bits === undefined) return NOT_AN_INTEGER;
  if (args.length > 1 || bits < 1 || bits > MAX_PASSWORD_BITS)
    return invalidArgument(
      `ACL GENPASS argument must be the number of bits for the output password, a positive number up to ${MAX_PASSWORD_BITS}`,
    );
  const digits = Math.ceil(bits / 4);
  return bulk(
    randomBytes(Math.ceil(digits / 2))
      .toString('hex')
      .slice(0, digits),
  );
}

function dryRun(client: ClientSession, args: readonly Buffer[], server: ServerState): Reply {
  const [user, name, ...commandArgs] = args as [Buffer, Buffer, ...Buffer[]];
  const account = server.access.findAccount(user.toString('utf8'));
  if (account === undefined) return invalidArgument(`User '${quoteArg(user)}' not found`);
  const entry = server.table.byName(name);
  if (entry === undefined) return invalidArgument(`Command '${quoteArg(name)}' not found`);
  if (commandArgs.length < entry.minArgs || commandArgs.length > entry.maxArgs) return wrongArity(entry.name);
  if (entry.allowedUnauthenticated) return OK;
  const denial =
    findDenial(account.rights, client, entry, commandArgs) ??
    (entry.name === 'quoin.call' ? checkCarriedCommand(account.rights, commandArgs, server) : undefined);
  // As in Redis, a command that reports a missing right itself, such as SORT with BY, passes the dry run.
  return denial === undefined || denial.message !== undefined
    ? OK
    : bulk(formatDenial(account.name, denial, true));
}

function permissionRows(permissions: Permissions): [Reply, Reply][] {
  const buckets = formatBucketRules(permissions);
  return [
    [bulk('commands'), bulk(formatCommandRules(permissions))],
    [bulk('keys'), bulk(permissions.keys.join(' '))],
    [bulk('channels'), bulk(permissions.channels.join(' '))],
    ...(buckets === '' ? [] : [[bulk('buckets'), bulk(buckets)] satisfies [Reply, Reply]]),
  ];
}

function userReply(user: UserDescription): Reply {
  const flags = [user.enabled ? 'on' : 'off', ...(user.withoutPassword ? ['nopass'] : [])];
  return new MapReply([
    [bulk('flags'), flags.map(bulk)],
    [bulk('passwords'), user.passwords.map(bulk)],
    ...permissionRows(user),
    [bulk('selectors'), user.selectors.map((selector) => new MapReply(permissionRows(selector)))],
  ]);
}

async function setUser(_client: ClientSession, args: readonly Buffer[], server: ServerState): Promise<Reply> {
  const [name = '', ...rules] = args.map((arg) => {
    const text = arg.toString('utf8');
    if (!Buffer.from(text, 'utf8').equals(arg))
      throw new QuoinError('WRONG_ARGUMENTS', 'names of users and rules are UTF-8 text');
    return text;
  });
  await editUser(server.node, name, rules);
  return OK;
}

async function deleteUsers(
  _client: ClientSession,
  args: readonly Buffer[],
  server: ServerState,
): Promise<Reply> {
  const names = new Set(args.map((arg) => arg.toString('utf8')));
  if (names.has(DEFAULT_USER)) return invalidArgument("The 'default' user cannot be removed");
  const known = [...names].filter((name) => server.access.findAccount(name) !== undefined);
  if (known.length > 0) await server.node.admin.users.remove(known);
  return known.length;
}

/** An entry has no bucket and only the start of a key, so the keys of other users need read access to all. */
function maySeeObject({ name, rights }: Account, { reason, user }: DenialEntry): boolean {
  if (user === name || (reason !== 'key' && reason !== 'channel')) return true;
  return rights.seesAllKeys && (reason === 'key' || rights.hasAllChannels);
}

function denialReply(entry: DenialEntry, account: Account): Reply {
  const { count, reason, user, from, isQueued, atMs } = entry;
  const object = maySeeObject(account, entry) ? entry.object : REDACTED_ARGUMENT;
  return new MapReply([
    [bulk('count'), count],
    [bulk('reason'), bulk(reason)],
    [bulk('context'), bulk(isQueued === true ? 'multi' : 'toplevel')],
    [bulk('object'), bulk(object)],
    [bulk('username'), bulk(user)],
    [bulk('age-seconds'), new DoubleReply(Math.round(performance.now() - atMs) / 1000)],
    [bulk('client-info'), bulk(`addr=${from}`)],
  ]);
}

function log({ account }: ClientSession, args: readonly Buffer[], server: ServerState): Reply {
  const { denials } = server.access;
  if (args.length > 1) return wrongArity('acl|log');
  if (lower(args[0]) === 'reset') {
    denials.clear();
    return OK;
  }
  const count = args.length === 0 ? SHOWN_DENIALS : parseIntegerArg(args[0]);
  if (count === undefined) return NOT_AN_INTEGER;
  return denials.entries.slice(0, Math.max(0, count)).map((entry) => denialReply(entry, account));
}

const NO_FILE = notSupported('there is no ACL file: users are part of the cluster map');

export const acl = container({
  name: 'acl',
  category: 'server',
  since: '6.0.0',
  summary: 'Manages users and their permissions.',
  flags: ['admin', 'noscript', 'loading', 'stale'],
  inTransaction: 'queued',
  subcommands: [
    {
      name: 'whoami',
      arity: 2,
      since: '6.0.0',
      summary: 'Return the user of this connection.',
      run: (client) => bulk(client.account.name),
    },
    {
      name: 'list',
      arity: 2,
      since: '6.0.0',
      summary: 'Return all users with their rules.',
      run: (_client, _args, { node }) =>
        allUsers(node.status.map()?.users).map((user) => bulk(describeUser(user))),
    },
    {
      name: 'users',
      arity: 2,
      since: '6.0.0',
      summary: 'Return the names of all users.',
      run: (_client, _args, { node }) => allUsers(node.status.map()?.users).map(({ name }) => bulk(name)),
    },
    {
      name: 'getuser',
      arity: 3,
      since: '6.0.0',
      usage: '<username>',
      summary: 'Return the rules of a user.',
      run(_client, args, { node }) {
        const name = args[0]!.toString('utf8');
        const user = allUsers(node.status.map()?.users).find((known) => known.name === name);
        return user === undefined ? null : userReply(user);
      },
    },
    {
      name: 'setuser',
      arity: -3,
      since: '6.0.0',
      usage: '<username> [<rule> ...]',
      summary: 'Make or change a user by rules, such as on >password ~app:* +@read.',
      isAsync: true,
      run: setUser,
    },
    {
      name: 'deluser',
      arity: -3,
      since: '6.0.0',
      usage: '<username> [<username> ...]',
      summary: 'Remove users and end their connections.',
      isAsync: true,
      run: deleteUsers,
    },
    {
      name: 'cat',
      arity: -2,
      since: '6.0.0',
      usage: '[<category>]',
      summary: 'Return all categories, or the commands of one.',
      run(_client, args) {
        if (args.length === 0) return CATEGORIES.map((name) => bulk(name));
        const category = lower(args[0]);
        if (args.length > 1 || !isCategory(category))
          return invalidArgument(`Unknown category '${args[0]!.toString('utf8')}'`);
        return COMMAND_RIGHTS.filter(({ categories }) => categories.includes(category)).map(({ name }) =>
          bulk(name),
        );
      },
    },
    {
      name: 'genpass',
      arity: -2,
      since: '6.0.0',
      usage: '[<bits>]',
      summary: 'Return a random password in hex digits.',
      run: (_client, args) => generatePassword(args),
    },
    {
      name: 'dryrun',
      arity: -4,
      since: '7.0.0',
      usage: '<username> <command> [<arg> ...]',
      summary: 'Return whether a user may run a command, without running it.',
      run: dryRun,
    },
    { name: 'save', arity: 2, since: '6.0.0', summary: 'There is no ACL file.', run: () => NO_FILE },
    { name: 'load', arity: 2, since: '6.0.0', summary: 'There is no ACL file.', run: () => NO_FILE },
    {
      name: 'log',
      arity: -2,
      since: '6.0.0',
      usage: '[<count> | RESET]',
      summary: 'Return refused requests and failed logins, or forget them.',
      run: log,
    },
  ],
});
