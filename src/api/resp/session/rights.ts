/** Checks whether the user of a connection may run a command. */

import { type CommandRight, findRight } from '../../../access/commands.js';
import { type Denial, EVERY_BUCKET } from '../../../access/rights.js';
import type { KeyShape } from '../../../commands/command-keys.js';
import { ONE_KEY } from '../../../commands/shapes.js';
import { ErrorReply, type Reply } from '../../../keyspace/reply.js';
import { type AccessControl, formatDenial, formatDenialWithRemedy } from '../../auth/access-control.js';
import type { CommandEntry } from '../commands/command-entry.js';
import { isSentinelSubscription, mayReceiveSentinelEvents } from '../sentinel/access.js';
import { lower } from '../wire/args.js';
import type { ClientSession } from './session.js';
import type { QueuedCall } from './transaction.js';

/** Subcommands that need the right to the selected bucket. */
const IN_BUCKET: ReadonlySet<string> = new Set([
  'memory|usage',
  'cluster|countkeysinslot',
  'cluster|getkeysinslot',
]);
/** The key of `MEMORY USAGE key`. */
const KEY_OF_SUBCOMMAND = { ...ONE_KEY, firstKey: 2, lastKey: 2 };

/** The right to this command, or to the subcommand in its arguments. */
export function getRequiredRight(entry: CommandEntry, args: readonly Buffer[]): CommandRight {
  if (!entry.hasSubcommands || args[0] === undefined) return entry.right;
  return findRight(`${entry.name}|${lower(args[0])}`) ?? entry.right;
}

/** Returns the key positions of a call, also where only its subcommand has a key. */
export function getCallKeyShape(entry: CommandEntry, right: CommandRight, args: readonly Buffer[]): KeyShape {
  return right.name === 'memory|usage' ? KEY_OF_SUBCOMMAND : entry.getKeyShape(args);
}

/** `QUOIN.READ` and the like have their bucket before the arguments of the command whose right they need. */
export function namesBucket(entry: CommandEntry): boolean {
  return entry.data === undefined && entry.name.startsWith('quoin.');
}

function usesKeys(entry: CommandEntry, right: CommandRight): boolean {
  return entry.data !== undefined || entry.shape.firstKey > 0 || entry.movesKeys || IN_BUCKET.has(right.name);
}

/** Returns whether a call reads or writes keys of the connection's bucket. */
export function usesSelectedKeys(entry: CommandEntry, args: readonly Buffer[]): boolean {
  const right = getRequiredRight(entry, args);
  // Shard channels are in the position of keys.
  return !namesBucket(entry) && right.channels === undefined && usesKeys(entry, right);
}

function getCheckedBucket(entry: CommandEntry, right: CommandRight, client: ClientSession) {
  if (entry.name === 'flushall' || entry.name === 'monitor') return EVERY_BUCKET;
  return usesKeys(entry, right) ? client.bucket.name : undefined;
}

/** Returns why the user may not run this command, or undefined if it is allowed. */
export function findDenial(
  rights: ClientSession['account']['rights'],
  client: ClientSession,
  entry: CommandEntry,
  args: readonly Buffer[],
): Denial | undefined {
  // The fast path of nearly every request: one bit.
  if (!entry.hasSubcommands && rights.mayAlways(entry.right)) return undefined;
  const right = getRequiredRight(entry, args);
  if (namesBucket(entry)) {
    const key = entry.shape.firstKey > 0 ? args.slice(1, 2) : [];
    return rights.denial({ right, bucket: args[0]?.toString('utf8'), shape: ONE_KEY, args: key });
  }
  return rights.denial({
    right,
    bucket: getCheckedBucket(entry, right, client),
    shape: getCallKeyShape(entry, right, args),
    args,
  });
}

/** The error for a command that the user may not run. It is recorded for ACL LOG. */
export function checkCommandAccess(
  client: ClientSession,
  entry: CommandEntry,
  args: readonly Buffer[],
  access: AccessControl,
): ErrorReply | undefined {
  const { account } = client;
  const denial = findDenial(account.rights, client, entry, args);
  if (denial === undefined) return undefined;
  if (args.length > 0 && isSentinelSubscription(entry, args) && mayReceiveSentinelEvents(account.rights))
    return undefined;
  access.denials.add({
    ...denial,
    user: account.name,
    from: client.link.remoteAddress,
    isQueued: client.transaction !== undefined,
  });
  // Redis's clients get the same text as from Redis.
  const format = client.showsErrorCodes ? formatDenialWithRemedy : formatDenial;
  const rejection =
    denial.message === undefined || client.showsErrorCodes
      ? ErrorReply.of('NOT_PERMITTED', format(account.name, denial))
      : new ErrorReply('NOT_PERMITTED', `ERR ${denial.message}`);
  auditCommand(client, entry, args, rejection, access);
  return rejection;
}

/** Reasons in EXEC's error for a queued command, as in Redis. */
const LOST_RIGHTS: Readonly<Record<Denial['reason'], string>> = {
  command: 'no permission to execute the command or subcommand',
  key: 'no permission to touch the specified keys',
  channel: 'no permission to access one of the channels used as arguments',
  bucket: 'no permission to access the bucket',
};

/** The error for a queued command whose right the user has lost since MULTI. */
export function checkQueuedAccess(
  client: ClientSession,
  { entry, args }: QueuedCall,
  access: AccessControl,
): ErrorReply | undefined {
  const { account, link } = client;
  const denial = findDenial(account.rights, client, entry, args);
  if (denial === undefined) return undefined;
  access.denials.add({ ...denial, user: account.name, from: link.remoteAddress, isQueued: true });
  const rejection = ErrorReply.of(
    'NOT_PERMITTED',
    `ACLs rules changed between the moment the transaction was accumulated and the EXEC call. This command is no longer allowed for the following reason: ${LOST_RIGHTS[denial.reason]}`,
  );
  auditCommand(client, entry, args, rejection, access);
  return rejection;
}

/** Matches arguments of `ACL SETUSER` that are passwords or their hashes. */
const SECRET = /^[><#!]/;
/** Redis's settings that are passwords. Quoin lacks them, but clients may still send a password. */
export const SECRET_SETTING = /^(requirepass|(master|primary)auth|tls-(client-)?key-file-pass)$/i;

/** Records an answered command in the audit log if it is an administrative change. */
export function auditCommand(
  client: ClientSession,
  entry: CommandEntry,
  args: readonly Buffer[],
  reply: Reply,
  { audit }: AccessControl,
): void {
  if (audit === undefined || !getRequiredRight(entry, args).isAudited) return;
  const typed = args.map((arg) => arg.toString('utf8'));
  const secrets = new Set(
    typed.filter(
      (text, index) => SECRET.test(text) || (text !== '' && SECRET_SETTING.test(typed[index - 1] ?? '')),
    ),
  );
  const shownArgs = typed.map((text, index) => {
    if (index === 0 && entry.hasSubcommands) return text.toUpperCase();
    return secrets.has(text) ? '***' : text;
  });
  // An error text may repeat the secret.
  const outcome = [...secrets].reduce(
    (text, secret) => text.replaceAll(secret, '***'),
    reply instanceof ErrorReply ? reply.text : 'ok',
  );
  audit.record({
    user: client.account.name,
    from: client.link.remoteAddress,
    change: [entry.name.toUpperCase(), ...shownArgs].join(' '),
    outcome,
  });
}
