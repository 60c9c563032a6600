/**
 * WAITAOF numlocal numreplicas timeout. With `storage.sync: always` a replica acknowledges a write only after it has synced it, so this
 * is WAIT, with the leader as the local copy. Otherwise no sync is tracked, and a request for one is refused, as Redis does without an AOF.
 */
import { NOT_AN_INTEGER } from '../../../../keyspace/arguments.js';
import { ErrorReply } from '../../../../keyspace/reply.js';
import type { ServerState } from '../../server-state.js';
import type { ClientSession } from '../../session/session.js';
import { parseIntegerArg } from '../../wire/args.js';
import { invalidArgument, notSupported } from '../../wire/messages.js';
import { type ConnectionCommand, KEYLESS } from '../connection-command.js';
import { countGuaranteedReplicas } from './guaranteed-replicas.js';
import { parseTimeout, waitForReplicas } from './wait.js';

/** Returns why the client's writes are acknowledged before they are synced, or undefined if they are not. */
function explainUnsynced(client: ClientSession, { sync }: ServerState): string | undefined {
  if (sync !== 'always') return `storage.sync is ${sync}`;
  const { quorum } = client.bucket;
  const isFromMemory =
    quorum !== undefined && quorum.durable !== true && countGuaranteedReplicas(client, quorum) < 2;
  return isFromMemory ? 'w is 1 in a bucket that is not durable' : undefined;
}

export const waitaof: ConnectionCommand = {
  ...KEYLESS,
  name: 'waitaof',
  arity: 4,
  flags: ['noscript', 'blocking'],
  category: 'generic',
  since: '7.2.0',
  summary: "Waits until the connection's last write is on the disks of this many followers.",
  syntax: 'numlocal numreplicas timeout',
  complexity: 'O(1)',
  inTransaction: 'refused',
  run(client, args, server) {
    const local = parseIntegerArg(args[0]);
    if (local === undefined) return NOT_AN_INTEGER;
    if (local !== 0 && local !== 1)
      return invalidArgument('value is out of range, value must between 0 and 1');
    const replicas = parseIntegerArg(args[1]) ?? -1;
    if (replicas < 0) return invalidArgument('value is out of range, must be positive');
    const timeoutMs = parseTimeout(args[2]);
    if (timeoutMs instanceof ErrorReply) return timeoutMs;
    const reason = explainUnsynced(client, server);
    if (reason === undefined)
      return waitForReplicas(client, replicas, timeoutMs, server).then((followers) => [1, followers]);
    return local + replicas === 0 ? [0, 0] : notSupported(`WAITAOF cannot be used when ${reason}`);
  },
};
