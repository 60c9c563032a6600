/** The checks that run before a command's keys are checked, and the queuing of commands in a transaction. */

import { getKeyMapping } from '../../../base/key-mapping.js';
import { isForTransactions } from '../../../commands/internal/transaction.js';
import { flushdb } from '../../../commands/keys/flushdb.js';
import type { ErrorReply } from '../../../keyspace/reply.js';
import type { CommandEntry } from '../commands/command-entry.js';
import { isForbiddenForMonitors } from '../info/monitors.js';
import { isSentinelCall } from '../sentinel/access.js';
import { checkSentinelPortCall } from '../sentinel/port.js';
import type { ServerState } from '../server-state.js';
import { lower } from '../wire/args.js';
import { invalidArgument, NOT_IN_TRANSACTION, notWhileSubscribed, wrongArity } from '../wire/messages.js';
import { checkMajority } from './cut-off.js';
import { checkRemoteClient } from './login.js';
import { checkCommandAccess, usesSelectedKeys } from './rights.js';
import { checkKeys } from './routing.js';
import type { ClientSession } from './session.js';
import type { ClientTransaction } from './transaction.js';
import { checkQueuedListing } from './visible-listings.js';

/** Redis treats a monitor as a replica. */
const NOT_FOR_MONITORS = invalidArgument("Replica can't interact with the keyspace");

/** Returns an error if the command must not run, or undefined if it may run or be queued. */
export function checkCall(
  client: ClientSession,
  entry: CommandEntry,
  args: readonly Buffer[],
  server: ServerState,
): ErrorReply | undefined {
  if (args.length < entry.minArgs || args.length > entry.maxArgs) return wrongArity(entry.name);
  if (client.isOnSentinelPort)
    return (
      checkSentinelPortCall(client, entry, args, server) ??
      checkSubscriberCommand(client, entry, args) ??
      checkMajority(client, entry, server)
    );
  if (entry.allowedUnauthenticated) return checkSubscriberCommand(client, entry, args);
  if (client.isMonitor && isForbiddenForMonitors(entry)) return NOT_FOR_MONITORS;
  if (client.authenticated)
    return (
      checkFailedSelect(client, entry, args) ??
      checkCommandAccess(client, entry, args, server.access) ??
      checkSubscriberCommand(client, entry, args) ??
      checkMajority(client, entry, server)
    );
  if (server.sentinel.configuration.allowAnonymous && isSentinelCall(entry, args))
    return checkSubscriberCommand(client, entry, args) ?? checkMajority(client, entry, server);
  if (!server.access.isWaiting) return checkRemoteClient(client, server) ?? server.noAuthentication;
  // ioredis forgets a subscription that gets an error.
  if (entry.subscribes) client.closeWithoutReply();
  // PING stays allowed, so that probes can check that the node is alive.
  return entry.name === 'ping' ? undefined : server.usersUnknown;
}

/** The connection is still in its earlier bucket, whose keys the client does not mean. */
function checkFailedSelect(
  { failedSelect }: ClientSession,
  entry: CommandEntry,
  args: readonly Buffer[],
): ErrorReply | undefined {
  return failedSelect !== undefined && usesSelectedKeys(entry, args) ? failedSelect : undefined;
}

/** In RESP2 a subscriber could not tell the replies to other commands from messages. */
const FOR_SUBSCRIBERS = /^([ps]?(un)?subscribe|ping|quit|reset)$/;

function checkSubscriberCommand(
  client: ClientSession,
  entry: CommandEntry,
  args: readonly Buffer[],
): ErrorReply | undefined {
  if (!client.awaitsMessagesOnly || FOR_SUBSCRIBERS.test(entry.name)) return undefined;
  return notWhileSubscribed(entry.hasSubcommands ? `${entry.name}|${lower(args[0])}` : entry.name);
}

/** Queues a command for EXEC, or returns the error. */
export function queueCommand(
  client: ClientSession,
  transaction: ClientTransaction,
  entry: CommandEntry,
  args: readonly Buffer[],
  sizeBytes: number,
  server: ServerState,
): ErrorReply | undefined {
  const unknown = entry.checkSubcommand?.(args);
  if (unknown !== undefined) return unknown;
  // Checking a password takes time on another thread, and EXEC must answer at once.
  if (entry.name === 'auth' && server.access.hasUsers) return NOT_IN_TRANSACTION;
  // A transaction is one command of one bucket's log.
  if (entry.name === 'select' && !client.hasSelected(args[0])) return NOT_IN_TRANSACTION;
  const { data } = entry;
  if (data === flushdb && getKeyMapping(client.bucket).areTogether)
    return transaction.add(client.bucket, entry, args, sizeBytes);
  if (
    entry.inTransaction === 'refused' ||
    (data !== undefined && !isForTransactions(data, getKeyMapping(client.bucket)))
  )
    return NOT_IN_TRANSACTION;
  const rejection = data && (checkKeys(client, entry, args, server) ?? checkQueuedListing(client, data));
  return rejection ?? transaction.add(client.bucket, entry, args, sizeBytes);
}

/** Returns whether a command name is the start of a line of an HTTP request, which a web page can send to this port. */
export function isForeignProtocol(name: Buffer): boolean {
  if (name.length !== 4 && name.length !== 5) return false;
  const text = name.toString('latin1').toLowerCase();
  return text === 'post' || text === 'host:';
}
