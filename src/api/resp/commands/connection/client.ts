/** CLIENT and its subcommands: the names of connections, lists of them, and their options. */

import { LIMITS } from '../../../../base/limits.js';
import { SERVES_HTTP } from '../../../../base/network/shared-port.js';
import { NOT_AN_INTEGER, SYNTAX_ERROR } from '../../../../keyspace/arguments.js';
import { OK, type Reply, VerbatimReply } from '../../../../keyspace/reply.js';
import { getRunId } from '../../../status/run-id.js';
import { createTypeFilter, describeClient, isValidName, NAME_REFUSED } from '../../info/client-list.js';
import type { ServerState } from '../../server-state.js';
import type { ClientSession } from '../../session/session.js';
import { queriesEachNode } from '../../session/visible-groups.js';
import { bulk, lower, parseIntegerArg } from '../../wire/args.js';
import { invalidArgument } from '../../wire/messages.js';
import { recordWriteQuorum } from '../cluster/guaranteed-replicas.js';
import { container, type RunnableSubcommand } from '../container.js';
import { killClients } from './client-kill.js';
import { trackingSubcommands } from './client-tracking.js';

function onOff(
  name: string,
  since: string,
  apply: (client: ClientSession, on: boolean) => void,
): RunnableSubcommand {
  return {
    name,
    arity: 3,
    since,
    usage: '(ON|OFF)',
    summary: 'Accepted for compatibility: Quoin exempts no client from eviction and keeps no access times.',
    run(client, args) {
      const arg = lower(args[0]);
      if (arg !== 'on' && arg !== 'off') return SYNTAX_ERROR;
      apply(client, arg === 'on');
      return OK;
    },
  };
}

function listClients(
  client: ClientSession,
  args: readonly Buffer[],
  server: ServerState,
): Reply | Promise<Reply> {
  let clients = [...server.sessions.values()];
  if (args.length > 0) {
    const option = lower(args[0]);
    if (option === 'type' && args.length === 2) {
      const isOfType = createTypeFilter(lower(args[1]));
      if (isOfType === undefined)
        return invalidArgument(`Unknown client type '${args[1]!.toString('utf8')}'`);
      clients = clients.filter(isOfType);
    } else if (option === 'id' && args.length > 1) {
      const wanted = new Set<number>();
      for (const arg of args.slice(1)) {
        const id = parseIntegerArg(arg);
        if (id === undefined || id < 1) return invalidArgument('Invalid client ID');
        wanted.add(id);
      }
      clients = clients.filter((one) => wanted.has(one.id));
    } else {
      return SYNTAX_ERROR;
    }
  }
  const local = clients.map((one) => describeClient(one));
  const render = (remote: readonly string[]): Reply =>
    new VerbatimReply([...local, ...remote].map((line) => `${line}\n`).join(''));
  if (lower(args[0]) === 'id' || queriesEachNode(client, server)) return render([]);
  return server.remoteClients.list(args[1] && lower(args[1])).then(render);
}

function setInfo(client: ClientSession, args: readonly Buffer[]): Reply {
  const attribute = lower(args[0]);
  const value = args[1]!.toString('utf8');
  if (attribute !== 'lib-name' && attribute !== 'lib-ver') {
    return invalidArgument(`Unrecognized option '${args[0]!.toString('utf8')}'`);
  }
  if (!isValidName(value)) {
    return invalidArgument(`${attribute} cannot contain spaces, newlines or special characters.`);
  }
  if (attribute === 'lib-name') client.libraryName = value;
  else client.libraryVersion = value;
  return OK;
}

function pause(_client: ClientSession, args: readonly Buffer[], server: ServerState): Reply {
  const timeoutMs = parseIntegerArg(args[0]);
  const mode = args.length === 1 ? 'all' : lower(args[1]);
  if (args.length > 2) return SYNTAX_ERROR;
  if (mode !== 'all' && mode !== 'write') return invalidArgument('CLIENT PAUSE mode must be WRITE or ALL');
  if (timeoutMs === undefined) return invalidArgument('timeout is not an integer or out of range');
  if (timeoutMs < 0) return invalidArgument('timeout is negative');
  server.pause.begin(Math.min(timeoutMs, 2 ** 31 - 1), mode === 'write');
  return OK;
}

function reply(client: ClientSession, args: readonly Buffer[]): Reply {
  const mode = lower(args[0]);
  if (mode === 'on') client.replyMode = 'on';
  else if (mode === 'off') client.replyMode = 'off';
  else if (mode === 'skip') {
    if (client.replyMode !== 'off') client.replyMode = 'skip-next';
  } else return SYNTAX_ERROR;
  return OK;
}

/** Without arguments it returns the current choice as arguments. */
function quorum(client: ClientSession, args: readonly Buffer[]): Reply {
  if (args.length === 0) {
    const { r, w } = client.quorum ?? {};
    const choice: Reply[] = [];
    if (r !== undefined) choice.push(bulk('r'), r);
    if (w !== undefined) choice.push(bulk('w'), w);
    return choice;
  }
  if (args.length === 1 && lower(args[0]) === 'default') {
    recordWriteQuorum(client);
    client.quorum = undefined;
    return OK;
  }
  if (args.length % 2 !== 0) return SYNTAX_ERROR;
  let { r, w } = client.quorum ?? {};
  for (let i = 0; i < args.length; i += 2) {
    if (lower(args[i + 1]) === 'default')
      return invalidArgument("CLIENT QUORUM DEFAULT goes back to the bucket's own r and w, both at once");
    const replicas = parseIntegerArg(args[i + 1]);
    if (replicas === undefined || replicas < 1 || replicas > LIMITS.maxReplicas)
      return invalidArgument(`the number of replicas must lie between 1 and ${LIMITS.maxReplicas}`);
    const arg = lower(args[i]);
    if (arg === 'r') r = replicas;
    else if (arg === 'w') w = replicas;
    else return SYNTAX_ERROR;
  }
  recordWriteQuorum(client);
  client.quorum = { r, w };
  return OK;
}

export const client = container({
  name: 'client',
  category: 'connection',
  since: '2.4.0',
  summary: 'Inspects and manages client connections.',
  flags: ['noscript', 'loading', 'stale'],
  inTransaction: 'queued',
  subcommands: [
    {
      name: 'id',
      arity: 2,
      since: '5.0.0',
      summary: 'Return the id of this connection.',
      run: (one) => one.id,
    },
    {
      name: 'getname',
      arity: 2,
      since: '2.6.9',
      summary: 'Return the name of this connection.',
      run: (one) => (one.name === '' ? null : bulk(one.name)),
    },
    {
      name: 'setname',
      arity: 3,
      since: '2.6.9',
      usage: '<name>',
      summary: 'Name this connection.',
      run(one, args) {
        const name = args[0]!.toString('latin1');
        if (!isValidName(name)) return NAME_REFUSED;
        one.name = name;
        return OK;
      },
    },
    {
      name: 'setinfo',
      arity: 4,
      since: '7.2.0',
      usage: '(LIB-NAME <name>|LIB-VER <version>)',
      summary: 'Set the name or version of the client library.',
      run: setInfo,
    },
    {
      name: 'info',
      arity: 2,
      since: '6.2.0',
      summary: 'Return a line about this connection.',
      run: (one) => new VerbatimReply(`${describeClient(one)}\n`),
    },
    {
      name: 'list',
      arity: -2,
      since: '2.4.0',
      usage: '[TYPE <type> | ID <id> ...]',
      summary: 'Return a line for each connection.',
      run: listClients,
    },
    {
      name: 'kill',
      arity: -3,
      since: '2.4.0',
      usage: '<ip:port> | <option> <value> ...',
      summary: 'End connections by ID, ADDR, LADDR, USER, TYPE; SKIPME no includes this one.',
      run: killClients,
    },
    onOff('no-evict', '7.0.0', (one, on) => {
      one.noEvict = on;
    }),
    onOff('no-touch', '7.2.0', (one, on) => {
      one.noTouch = on;
    }),
    {
      name: 'reply',
      arity: 3,
      since: '3.2.0',
      usage: '(ON|OFF|SKIP)',
      summary: 'Set whether the server replies to commands.',
      run: reply,
    },
    {
      name: 'errors',
      arity: 3,
      since: '0.2.0',
      usage: '(CODES|PLAIN)',
      summary:
        "Whether error replies end with Quoin's code, as in `ERR no such bucket 'x' [UNKNOWN_BUCKET]`.",
      run(one, args) {
        const arg = lower(args[0]);
        if (arg !== 'codes' && arg !== 'plain') return SYNTAX_ERROR;
        one.showsErrorCodes = arg === 'codes';
        return OK;
      },
    },
    {
      name: 'node',
      arity: 2,
      since: '0.2.0',
      summary:
        'Return the ids of this node and of its cluster, its HTTP address, its phase, its run id, `http` if this port also serves HTTP, and the address of the client. Every user may run it.',
      run: (one, _args, { node, servesHttp }) =>
        [
          node.id,
          node.status.map()?.clusterId ?? '',
          node.status.self().http,
          node.status.state().phase,
          getRunId(node),
          servesHttp ? SERVES_HTTP : '',
          one.link.remoteAddress,
        ].map(bulk),
    },
    {
      name: 'quorum',
      arity: -2,
      since: '0.1.0',
      usage: '[DEFAULT | [R <replicas>] [W <replicas>]]',
      summary: 'Set the read and write quorums of this connection for eventual buckets.',
      run: quorum,
    },
    {
      name: 'pause',
      arity: -3,
      since: '2.9.50',
      usage: '<timeout> [WRITE|ALL]',
      summary: 'Delay the commands of all clients for this many milliseconds.',
      run: pause,
    },
    {
      name: 'unpause',
      arity: 2,
      since: '6.2.0',
      summary: 'End a pause.',
      run(_one, _args, server) {
        server.pause.end();
        return OK;
      },
    },
    {
      name: 'unblock',
      arity: -3,
      since: '5.0.0',
      usage: '<client-id> [TIMEOUT|ERROR]',
      summary: 'Unblock a blocked client, with a timeout or an error.',
      run(_one, args, server) {
        if (args.length > 2) return SYNTAX_ERROR;
        if (args.length === 2 && !['timeout', 'error'].includes(lower(args[1])))
          return invalidArgument('CLIENT UNBLOCK reason should be TIMEOUT or ERROR');
        const id = parseIntegerArg(args[0]);
        if (id === undefined) return NOT_AN_INTEGER;
        return server.sessions.get(id)?.wait?.unblock(lower(args[1]) === 'error') === true ? 1 : 0;
      },
    },
    ...trackingSubcommands,
  ],
});
