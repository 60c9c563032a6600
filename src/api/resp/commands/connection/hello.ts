/** HELLO [2 | 3 [AUTH username password] [SETNAME name]] */
import { ErrorReply, MapReply, type Reply } from '../../../../keyspace/reply.js';
import { COMPATIBLE_VERSION } from '../../compatibility.js';
import { isValidName, NAME_REFUSED } from '../../info/client-list.js';
import { checkRemoteClient, logInClient } from '../../session/login.js';
import type { ClientSession } from '../../session/session.js';
import { bulk, lower, parseIntegerArg } from '../../wire/args.js';
import { invalidArgument } from '../../wire/messages.js';
import { type ConnectionCommand, KEYLESS } from '../connection-command.js';

const UNSUPPORTED = new ErrorReply('WRONG_ARGUMENTS', 'NOPROTO unsupported protocol version');
const NOT_AUTHENTICATED = new ErrorReply(
  'NOT_AUTHENTICATED',
  'NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time',
);

export const hello: ConnectionCommand = {
  ...KEYLESS,
  name: 'hello',
  arity: -1,
  flags: ['noscript', 'loading', 'stale', 'fast', 'no_auth'],
  category: 'connection',
  since: '6.0.0',
  summary: 'Chooses the protocol version, and may authenticate and name the connection.',
  syntax: '[protover [AUTH username password] [SETNAME clientname]]',
  complexity: 'O(1)',
  inTransaction: 'refused',
  run(client, args, server) {
    let version: number = client.protocol;
    let name: string | undefined;
    let login: { readonly user: string; readonly password: Buffer } | undefined;
    if (args.length > 0) {
      const wanted = parseIntegerArg(args[0]);
      if (wanted === undefined) return invalidArgument('Protocol version is not an integer or out of range');
      if (wanted !== 2 && wanted !== 3) return UNSUPPORTED;
      version = wanted;
    }
    for (let i = 1; i < args.length; i++) {
      const option = lower(args[i]);
      const left = args.length - 1 - i;
      if (option === 'auth' && left >= 2) {
        login = { user: args[i + 1]!.toString('utf8'), password: args[i + 2]! };
        i += 2;
      } else if (option === 'setname' && left >= 1) {
        name = args[i + 1]!.toString('latin1');
        if (!isValidName(name)) return NAME_REFUSED;
        i += 1;
      } else {
        return invalidArgument(`Syntax error in HELLO option '${args[i]!.toString('utf8')}'`);
      }
    }
    const greet = (): Reply => {
      if (!client.authenticated && !server.sentinel.configuration.allowAnonymous)
        return server.access.isWaiting
          ? server.usersUnknown
          : (checkRemoteClient(client, server) ?? NOT_AUTHENTICATED);
      if (name !== undefined) client.name = name;
      client.protocol = version === 3 ? 3 : 2;
      return greeting(client);
    };
    return login === undefined
      ? greet()
      : logInClient(client, server, 'HELLO', login.user, login.password, greet);
  },
};

function greeting(client: ClientSession): Reply {
  return new MapReply([
    [bulk('server'), bulk('redis')],
    [bulk('version'), bulk(COMPATIBLE_VERSION)],
    [bulk('proto'), client.protocol],
    [bulk('id'), client.id],
    [bulk('mode'), bulk(client.isOnSentinelPort ? 'sentinel' : 'cluster')],
    [bulk('role'), bulk('master')],
    [bulk('modules'), []],
  ]);
}
