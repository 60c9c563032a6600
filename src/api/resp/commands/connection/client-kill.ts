/** CLIENT KILL: the old form takes an address and returns OK; the new one takes filters and returns the number of closed connections. */
import { SYNTAX_ERROR } from '../../../../keyspace/arguments.js';
import { OK, type Reply } from '../../../../keyspace/reply.js';
import { createTypeFilter } from '../../info/client-list.js';
import type { ServerState } from '../../server-state.js';
import type { ClientSession } from '../../session/session.js';
import { lower, parseIntegerArg } from '../../wire/args.js';
import { invalidArgument } from '../../wire/messages.js';

type Filter = (client: ClientSession) => boolean;

/** A filter, or an error. */
function filterFor(option: string, value: Buffer, server: ServerState): Filter | Reply {
  const text = value.toString('utf8');
  switch (option) {
    case 'id': {
      const id = parseIntegerArg(value);
      if (id === undefined || id < 1) return invalidArgument('client-id should be greater than 0');
      return (client) => client.id === id;
    }
    case 'addr':
      return (client) => client.link.remoteAddress === text;
    case 'laddr':
      return (client) => client.link.localAddress === text;
    case 'user':
      if (server.access.findAccount(text) === undefined) return invalidArgument(`No such user '${text}'`);
      return (client) => client.account.name === text;
    case 'type': {
      return createTypeFilter(text.toLowerCase()) ?? invalidArgument(`Unknown client type '${text}'`);
    }
    default:
      return SYNTAX_ERROR;
  }
}

function end(own: ClientSession, client: ClientSession): void {
  if (client === own) client.link.closeAfterReply();
  else client.link.kill();
}

export function killClients(own: ClientSession, args: readonly Buffer[], server: ServerState): Reply {
  const clients = [...server.sessions.values()];
  if (args.length === 1) {
    const address = args[0]!.toString('utf8');
    const found = clients.find((client) => client.link.remoteAddress === address);
    if (found === undefined) return invalidArgument('No such client');
    end(own, found);
    return OK;
  }
  if (args.length % 2 !== 0) return SYNTAX_ERROR;
  const filters: Filter[] = [];
  let skipOwn = true;
  for (let i = 0; i < args.length; i += 2) {
    const option = lower(args[i]);
    const value = args[i + 1]!;
    if (option === 'skipme') {
      const arg = lower(value);
      if (arg !== 'yes' && arg !== 'no') return SYNTAX_ERROR;
      skipOwn = arg === 'yes';
      continue;
    }
    const filter = filterFor(option, value, server);
    if (typeof filter !== 'function') return filter;
    filters.push(filter);
  }
  let killed = 0;
  for (const client of clients) {
    if (client === own && skipOwn) continue;
    if (!filters.every((filter) => filter(client))) continue;
    end(own, client);
    killed++;
  }
  return killed;
}
