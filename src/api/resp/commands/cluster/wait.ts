/**
 * WAIT numreplicas timeout. In an eventual bucket an answered write is on w replicas, so there is nothing to wait for. The reply is about
 * the selected bucket; failed writes are not counted.
 */
import { getKeyMapping } from '../../../../base/key-mapping.js';
import { NOT_AN_INTEGER } from '../../../../keyspace/arguments.js';
import { getReplication } from '../../../../keyspace/replication-kinds/index.js';
import { ErrorReply } from '../../../../keyspace/reply.js';
import type { ServerState } from '../../server-state.js';
import type { ClientSession } from '../../session/session.js';
import { parseIntegerArg } from '../../wire/args.js';
import { invalidArgument } from '../../wire/messages.js';
import { type ConnectionCommand, KEYLESS } from '../connection-command.js';
import { countGuaranteedReplicas } from './guaranteed-replicas.js';

/** A timeout of 0 waits as long as a timer can. */
const FOREVER_MS = 2 ** 31 - 1;
const NO_KEY = Buffer.alloc(0);

export function parseTimeout(arg: Buffer | undefined): number | ErrorReply {
  const timeoutMs = parseIntegerArg(arg);
  if (timeoutMs === undefined) return invalidArgument('timeout is not an integer or out of range');
  if (timeoutMs < 0) return invalidArgument('timeout is negative');
  return timeoutMs === 0 ? FOREVER_MS : Math.min(timeoutMs, FOREVER_MS);
}

/** Resolves to the number of followers that have the client's writes, once those writes have completed. */
export function waitForReplicas(
  client: ClientSession,
  replicas: number,
  timeoutMs: number,
  { node }: ServerState,
): Promise<number> {
  const { bucket, link } = client;
  const chosen = getReplication(bucket).getCopies(bucket);
  if (chosen !== undefined) {
    const copies = countGuaranteedReplicas(client, chosen);
    return link.idle().then(() => copies - 1);
  }
  const slot = getKeyMapping(bucket).computeSlot(client.lastWrittenKey ?? NO_KEY);
  return link.idle().then(() => node.data.waitForReplicas(slot, Math.max(0, replicas), timeoutMs, bucket));
}

export const wait: ConnectionCommand = {
  ...KEYLESS,
  name: 'wait',
  arity: 3,
  flags: ['noscript', 'blocking'],
  category: 'generic',
  since: '3.0.0',
  summary: "Waits until this many followers have the connection's last write; returns how many do.",
  syntax: 'numreplicas timeout',
  complexity: 'O(1)',
  inTransaction: 'refused',
  run(client, args, server) {
    const replicas = parseIntegerArg(args[0]);
    if (replicas === undefined) return NOT_AN_INTEGER;
    const timeoutMs = parseTimeout(args[1]);
    return timeoutMs instanceof ErrorReply ? timeoutMs : waitForReplicas(client, replicas, timeoutMs, server);
  },
};
