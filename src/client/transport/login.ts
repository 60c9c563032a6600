/** The credentials that a client uses on every node. HTTP sends them with each request, the Redis protocol once per connection. */
import { QuoinError } from '../../base/errors.js';
import type { LocateSocket } from './local-socket.js';
import type { RespClient } from './resp-client.js';
import { parseErrorReply } from './resp-errors.js';
import { RespError } from './resp-reader.js';
import type { TlsOptions } from './tls.js';

export interface Login {
  /** Empty for the default user. */
  readonly username: string;
  /** Empty if no password is needed. */
  readonly password: string;
  /** The TLS options with which the client verifies the nodes. Absent if connections are not encrypted. */
  readonly tls?: TlsOptions | undefined;
  /** If it is given, all connections go to this socket, whatever their address. */
  readonly locateSocket?: LocateSocket | undefined;
}

export const ANONYMOUS_LOGIN: Login = { username: '', password: '' };

const REMEDY = 'Check the user name and the password.';

/** Percent-decodes the text. Text with a `%` that starts no valid escape is taken literally. */
export function percentDecode(text: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    return text;
  }
}

/** The login in a URL's `user:password@`. */
export function parseUrlLogin({ username, password }: URL): Login {
  return { username: percentDecode(username), password: percentDecode(password) };
}

/** The headers with which an HTTP request logs in (RFC 7617). */
export function loginHeaders({ username, password }: Login): Readonly<Record<string, string>> {
  if (password === '') return {};
  const text = Buffer.from(`${username || 'default'}:${password}`, 'utf8').toString('base64');
  return { authorization: `Basic ${text}` };
}

/** Does nothing for a user without a password. */
export async function authenticateConnection(
  client: RespClient,
  { username, password }: Login,
): Promise<void> {
  if (password === '') return;
  try {
    await client.command('AUTH', ...(username === '' ? [] : [username]), password);
  } catch (error) {
    if (!(error instanceof RespError)) throw error;
    const failure = parseErrorReply(error);
    // The node does not know its users yet, has too many logins to check, or needs TLS: the password may be right.
    if (failure.retriable) throw failure;
    throw new QuoinError('NOT_AUTHENTICATED', error.message.replace(/^[A-Z]+ /, ''), {
      cause: error,
      remedy: REMEDY,
    });
  }
}
