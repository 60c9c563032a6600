/**
 * QUOIN.HOLD bucket key token address -> 1 if the lock's queue entry will be released when the client's process ends, 0 if only
 * when its lease expires
 *
 * QUOIN.HOLD bucket key token OFF -> 1; the end of the process no longer releases this lock
 */
import { parseCount } from '../../../../keyspace/arguments.js';
import { ErrorReply } from '../../../../keyspace/reply.js';
import { HeldLocks } from '../../session/held-locks.js';
import type { ConnectionCommand } from '../connection-command.js';
import { BAD_FENCING_TOKEN, findBucket } from './bucket-call.js';
import { KEY_AFTER_BUCKET } from './quoin-read.js';

export const quoinHold: ConnectionCommand = {
  ...KEY_AFTER_BUCKET,
  name: 'quoin.hold',
  arity: 5,
  flags: ['write', 'fast'],
  category: 'generic',
  since: '0.3.0',
  summary: "Releases a lock as soon as the client's process has ended.",
  syntax: 'bucket key token (address|OFF)',
  complexity: 'O(1)',
  inTransaction: 'refused',
  run(client, callArgs, server) {
    const bucket = findBucket(callArgs[0], server);
    if (bucket instanceof ErrorReply) return bucket;
    const fencingToken = parseCount(callArgs[2]);
    if (fencingToken === undefined || fencingToken === 0) return BAD_FENCING_TOKEN;
    const lock = { bucket, name: callArgs[1]!, fencingToken };
    const address = callArgs[3]!.toString('latin1');
    if (address.toLowerCase() === 'off') {
      client.heldLocks?.forget(lock);
      return 1;
    }
    client.heldLocks ??= new HeldLocks(server.node, address, client.link.remoteAddress);
    return client.heldLocks.hold(lock) ? 1 : 0;
  },
};
