/** SELECT bucket: its id, which no other bucket ever gets, or its name. */
import { ErrorReply, OK } from '../../../../keyspace/reply.js';
import type { BucketDescription } from '../../../../keyspace/types.js';
import { describeMissingDatabase } from '../../database-hints.js';
import type { ServerState } from '../../server-state.js';
import { parseIntegerArg } from '../../wire/args.js';
import { type ConnectionCommand, KEYLESS } from '../connection-command.js';

function findBucket(wanted: number | string, server: ServerState): BucketDescription | ErrorReply {
  const { node } = server;
  const bucket = typeof wanted === 'number' ? node.data.bucketById(wanted) : node.data.bucketByName(wanted);
  if (bucket !== undefined) return bucket;
  // A node that is starting may not know the bucket yet.
  const starting = server.serving ? undefined : server.checkStarting();
  if (starting !== undefined) return starting;
  return typeof wanted === 'number'
    ? describeMissingDatabase(wanted, node.status.map()?.buckets ?? [])
    : ErrorReply.of('UNKNOWN_BUCKET', `no such bucket '${wanted.slice(0, 128)}'`);
}

export const selectCommand: ConnectionCommand = {
  ...KEYLESS,
  name: 'select',
  arity: 2,
  flags: ['loading', 'fast', 'stale'],
  category: 'connection',
  since: '1.0.0',
  summary: 'Chooses the bucket that later commands use, by its id or its name.',
  syntax: 'index',
  complexity: 'O(1)',
  inTransaction: 'queued',
  // After the store's part it would undo a SELECT that is pipelined behind EXEC.
  precedesTransaction: () => true,
  run(client, args, server) {
    const id = parseIntegerArg(args[0]);
    const found = findBucket(id ?? args[0]!.toString('utf8'), server);
    if (found instanceof ErrorReply) {
      client.noteFailedSelect(args[0], found);
      return found;
    }
    client.bucket = found;
    client.isSelectedByNumber = id !== undefined;
    client.failedSelect = undefined;
    return OK;
  },
};
