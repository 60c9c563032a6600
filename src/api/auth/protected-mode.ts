/**
 * Protected mode, as in Redis: a user without a password is served only on loopback and on local sockets, unless
 * `security.trustedNetwork` is set.
 *
 * Invariants:
 * - an address that is unknown counts as remote, because a TCP socket loses its address when the client resets it;
 * - nothing that a client sends can make it local.
 */
import { QuoinError } from '../../base/errors.js';

/** The message has the remedy too, because Redis clients show nothing else. */
export function createProtectedModeError(user: string): QuoinError {
  return new QuoinError(
    'NOT_AUTHENTICATED',
    `protected mode: user '${user}' has no password, so it is served only on loopback; log in as a user with a password, or set security.trustedNetwork: true`,
    {
      remedy:
        "Add a user in security.users, or with `quoin user add NAME --admin --data-dir DIR` on the node's machine. Trust the network only if every machine on it may read and change all keys.",
    },
  );
}
