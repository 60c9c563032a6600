/**
 * The Sentinel port (`listen.sentinel`) is for clients that check what kind of server they have reached. It shares users, TLS and
 * limits with the Redis port.
 *
 * Invariant: its clients reach no key and no message of an application. So the right to query the master covers all its commands.
 */
import { LIMITS } from '../../../base/limits.js';
import { type ErrorReply, VerbatimReply } from '../../../keyspace/reply.js';
import type { CommandEntry } from '../commands/command-entry.js';
import { COMPATIBLE_VERSION } from '../compatibility.js';
import { clusterNodeId } from '../info/cluster-view.js';
import type { ServerState } from '../server-state.js';
import { CUT_OFF } from '../session/cut-off.js';
import { checkRemoteClient } from '../session/login.js';
import { checkCommandAccess } from '../session/rights.js';
import type { ClientSession } from '../session/session.js';
import { lower } from '../wire/args.js';
import { invalidArgument, unknownCommand } from '../wire/messages.js';
import { mayReceiveSentinelEvents } from './access.js';

/** The commands that need no login, such as AUTH and HELLO, come on top. */
const COMMANDS = /^(sentinel|ping|info|role|p?(un)?subscribe|client\|(id|getname|setname|setinfo))$/;

const SUBSCRIPTIONS_EXCEEDED = invalidArgument(
  `a Sentinel connection has at most ${LIMITS.maxSentinelSubscriptions} subscriptions, of ${LIMITS.maxSentinelChannelBytes} bytes each`,
);

function exceedsSubscriptionLimits({ subscriptions }: ClientSession, names: readonly Buffer[]): boolean {
  const count =
    subscriptions === undefined ? 0 : subscriptions.count('channel') + subscriptions.count('pattern');
  return (
    count + names.length > LIMITS.maxSentinelSubscriptions ||
    names.some(({ length }) => length > LIMITS.maxSentinelChannelBytes)
  );
}

/** Lettuce queries only the first Sentinel that completes its handshake, so a node that can name no master must not complete it. */
function checkHandshake(client: ClientSession, { sentinel }: ServerState): ErrorReply | undefined {
  if ((sentinel.findMaster() ?? sentinel.findFailedMaster()) !== undefined) return undefined;
  client.closeWithoutReply();
  return CUT_OFF;
}

export function checkSentinelPortCall(
  client: ClientSession,
  entry: CommandEntry,
  args: readonly Buffer[],
  server: ServerState,
): ErrorReply | undefined {
  const { name, nameBytes } = entry;
  if (entry.allowedUnauthenticated) return name === 'hello' ? checkHandshake(client, server) : undefined;
  if (!COMMANDS.test(name === 'client' ? `client|${lower(args[0])}` : name))
    return unknownCommand(nameBytes, args);
  if (entry.subscribes && exceedsSubscriptionLimits(client, args)) return SUBSCRIPTIONS_EXCEEDED;
  if (client.authenticated) {
    const isCovered = name !== 'sentinel' && mayReceiveSentinelEvents(client.account.rights);
    return isCovered ? undefined : checkCommandAccess(client, entry, args, server.access);
  }
  if (server.sentinel.configuration.allowAnonymous) return undefined;
  if (!server.access.isWaiting) return checkRemoteClient(client, server) ?? server.noAuthentication;
  // Clients try the next Sentinel when a connection closes, but not all of them after an error.
  client.closeWithoutReply();
  return server.usersUnknown;
}

/** INFO tells no more here than SENTINEL MASTERS and HELLO do. */
export function renderSentinelInfo({ sentinel, node }: ServerState, args: readonly Buffer[]): VerbatimReply {
  const master = sentinel.findMaster();
  const named = master ?? sentinel.findFailedMaster();
  const state = named && [
    `status=${master === undefined ? 'sdown' : 'ok'}`,
    `address=${sentinel.findRedisAddress(named, true)}`,
    `slaves=0,sentinels=${sentinel.listOtherSentinels(true).length + 1}`,
  ];
  const masters = state
    ? sentinel.masterNames.map((name, index) => `master${index}:name=${name},${state.join()}`)
    : [];
  const sections = {
    Server: [
      `redis_version:${COMPATIBLE_VERSION}`,
      'redis_mode:sentinel',
      `run_id:${clusterNodeId(node.id)}`,
    ],
    Sentinel: [`sentinel_masters:${masters.length}`, 'sentinel_tilt:0', ...masters],
  };
  const wanted = args.map((arg) => lower(arg));
  const wantsAll = wanted.length === 0 || wanted.some((name) => /^(all|default|everything)$/.test(name));
  const parts = Object.entries(sections)
    .filter(([title]) => wantsAll || wanted.includes(title.toLowerCase()))
    .map(([title, lines]) => `# ${title}\r\n${lines.join('\r\n')}\r\n`);
  return new VerbatimReply(parts.join('\r\n'));
}
