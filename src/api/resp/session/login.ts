/** Logging in, as AUTH and HELLO do it. */
import { ErrorReply, type Reply } from '../../../keyspace/reply.js';
import type { Account } from '../../auth/access-control.js';
import { createProtectedModeError } from '../../auth/protected-mode.js';
import type { ServerState } from '../server-state.js';
import { applyChangedRights } from './revocation.js';
import type { ClientSession } from './session.js';

const WRONG_PASSWORD = new ErrorReply(
  'NOT_AUTHENTICATED',
  'WRONGPASS invalid username-password pair or user is disabled.',
);

/** Returns the error for a client that would need no login on loopback. */
export function checkRemoteClient({ link }: ClientSession, { access }: ServerState): ErrorReply | undefined {
  const account = link.isRemote ? access.openAccount : undefined;
  return account && ErrorReply.from(createProtectedModeError(account.name));
}

/** Returns the reply of `welcome`, or an error when the login fails. */
export function logInClient(
  client: ClientSession,
  server: ServerState,
  command: string,
  name: string,
  password: Buffer,
  welcome: () => Reply,
): Reply | Promise<Reply> {
  const { remoteAddress } = client.link;
  const finish = (account: Account | undefined): Reply => {
    if (account === undefined) {
      server.access.denials.add({ reason: 'auth', object: command, user: name, from: remoteAddress });
      return WRONG_PASSWORD;
    }
    try {
      server.connectionLimiter?.logIn(client.link.ends, account);
    } catch (error) {
      return ErrorReply.from(error);
    }
    const isOtherUser = account !== client.account;
    client.logIn(account);
    if (isOtherUser) applyChangedRights(client, server);
    // Cluster clients do not send SELECT, so a user with one bucket gets it selected.
    const { onlyBucket } = account.rights;
    const bucket = onlyBucket === undefined ? undefined : server.node.data.bucketByName(onlyBucket);
    if (bucket !== undefined) client.bucket = bucket;
    return welcome();
  };
  const outcome = server.access.logIn(name, password, remoteAddress);
  return outcome instanceof Promise ? outcome.then(finish) : finish(outcome);
}
