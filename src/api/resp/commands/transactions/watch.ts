/** WATCH key [key ...]: records the versions of the keys. EXEC runs only if they have not changed. */
import { getKeyMapping } from '../../../../base/key-mapping.js';
import { computeCommandSlot, SEVERAL_SLOTS } from '../../../../commands/command-keys.js';
import { quoinWatch } from '../../../../commands/internal/quoin-watch.js';
import { getReplication } from '../../../../keyspace/replication-kinds/index.js';
import { ErrorReply, OK, type Reply } from '../../../../keyspace/reply.js';
import { checkKeys } from '../../session/routing.js';
import type { ClientSession } from '../../session/session.js';
import { CROSS_SLOT, invalidArgument, notSupported } from '../../wire/messages.js';
import type { ConnectionCommand } from '../connection-command.js';

const INSIDE_MULTI = invalidArgument('WATCH inside MULTI is not allowed');

async function remember(client: ClientSession, keys: readonly Buffer[]): Promise<Reply> {
  const { bucket } = client;
  if (!getReplication(bucket).linearizable) {
    return ErrorReply.of(
      'READ_MODIFY_WRITE',
      `WATCH needs a bucket of raft replication; '${bucket.name}' is eventually consistent`,
    );
  }
  // A key that is watched twice keeps its first version, so that changes in between are noticed.
  const fresh = keys.filter((key) => !client.watched.has(bucket.id, key));
  const replies = await Promise.all(fresh.map((key) => client.link.request(quoinWatch, [key])));
  for (const [index, reply] of replies.entries()) {
    if (reply instanceof ErrorReply) return reply;
    if (typeof reply !== 'number') return notSupported('this bucket keeps no versions');
    // A copy, since the argument is a view that would keep a whole chunk in memory.
    const key = Buffer.from(fresh[index]!);
    client.watched.add(
      bucket,
      reply > 0 ? { key, version: reply } : { key, version: 0, absentSince: -reply },
    );
  }
  return OK;
}

export const watchCommand: ConnectionCommand = {
  name: 'watch',
  arity: -2,
  flags: ['noscript', 'loading', 'stale', 'fast'],
  firstKey: 1,
  lastKey: -1,
  keyStep: 1,
  category: 'transactions',
  since: '2.2.0',
  summary: 'Makes the next EXEC fail when one of the keys changes before it.',
  syntax: 'key...',
  complexity: 'O(N) for N keys',
  inTransaction: 'immediate',
  run(client, args, server) {
    if (client.transaction !== undefined) return INSIDE_MULTI;
    const entry = client.lastCommand;
    if (entry !== undefined) {
      const rejection = checkKeys(client, entry, args, server);
      if (rejection !== undefined) return rejection;
      if (computeCommandSlot(getKeyMapping(client.bucket), entry.shape, args) === SEVERAL_SLOTS)
        return CROSS_SLOT;
    }
    return remember(client, args);
  },
};
