/** QUOIN.CALL bucket [TOKEN token] [STAMP session sequence acknowledged-below version] command arg [arg ...] -> the reply of that command */
import type { Denial, Rights } from '../../../../access/rights.js';
import { ErrorReply } from '../../../../keyspace/reply.js';
import { toRightsRequest } from '../../../auth/access-control.js';
import { authorizeCollectionCall } from '../../../operations/collection-call.js';
import type { ServerState } from '../../server-state.js';
import { lower } from '../../wire/args.js';
import { type ConnectionCommand, KEYLESS } from '../connection-command.js';
import { BucketCallOptions, findBucket, REQUEST_ID_ARGS, submitBucketCall } from './bucket-call.js';
import { WRITE_OPTIONS } from './quoin-on-key.js';

/** Returns the index of the command name, which follows the options. */
function findCommandStart(callArgs: readonly Buffer[]): number {
  let at = 1;
  for (let arg = lower(callArgs[at]); WRITE_OPTIONS.has(arg); arg = lower(callArgs[at]))
    at += arg === 'stamp' ? REQUEST_ID_ARGS : 2;
  return at;
}

/** For ACL DRYRUN: returns why these rights do not allow the command that a QUOIN.CALL carries. */
export function checkCarriedCommand(
  rights: Rights,
  callArgs: readonly Buffer[],
  { table }: ServerState,
): Denial | undefined {
  const [name, ...args] = callArgs.slice(findCommandStart(callArgs));
  const definition = name && table.byName(name)?.data;
  return definition && rights.denial(toRightsRequest(callArgs[0]!.toString('utf8'), { definition, args }));
}

export const quoinCall: ConnectionCommand = {
  ...KEYLESS,
  name: 'quoin.call',
  arity: -4,
  flags: ['write'],
  category: 'generic',
  since: '0.3.0',
  summary: 'Runs a command on a collection of any bucket; retries with the same STAMP are applied once.',
  syntax: 'bucket [TOKEN token] [STAMP session sequence acknowledged-below version] command arg...',
  complexity: 'That of the command',
  inTransaction: 'refused',
  run(client, callArgs, server) {
    const start = findCommandStart(callArgs);
    const options = new BucketCallOptions();
    const error = options.read(callArgs.slice(0, start), 1, WRITE_OPTIONS);
    if (error !== undefined) return error;
    const bucket = findBucket(callArgs[0], server);
    if (bucket instanceof ErrorReply) return bucket;
    const { access, limits } = server;
    const caller = { account: client.account, from: client.link.remoteAddress, staysLoggedIn: true };
    const target = { bucket, fencingToken: options.fencingToken, limits };
    const call = authorizeCollectionCall(access, caller, callArgs.slice(start), target);
    return submitBucketCall(
      client,
      server,
      call.definition,
      [callArgs[0]!, call.key],
      call.args,
      options,
      undefined,
    );
  },
};
