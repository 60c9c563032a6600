/**
 * Decides whether a script or a transaction that cannot write is sent as a read. That is decided before it runs: a read may run
 * again, and no session remembers its reply.
 */
import { LIMITS } from '../../../base/limits.js';
import { getReplication } from '../../../keyspace/replication-kinds/index.js';
import { sizeOfArguments } from '../../../replication/request.js';
import { allowsStaleReads } from '../session/cut-off.js';
import type { ClientSession } from '../session/session.js';

export function maySendAsRead(client: ClientSession, args: readonly Buffer[]): boolean {
  return (
    // Behind a write it takes the log anyway, and as a read it would hold back the next write.
    client.link.pendingWrites === 0 &&
    // EVAL and EXEC are linearizable on every connection.
    !allowsStaleReads(client) &&
    getReplication(client.bucket).linearizable &&
    // A large request may be sent in chunks, which are writes.
    sizeOfArguments(args) <= LIMITS.maxSmallRequestBytes
  );
}
