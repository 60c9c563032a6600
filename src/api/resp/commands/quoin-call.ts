/** QUOIN.CALL bucket [TOKEN token] [STAMP session sequence acknowledged-below version] command arg [arg ...] -> the reply of that command */
import type { Denial, Rights } from '../../../access/rights.js';
import { ErrorReply } from '../../../store/reply.js';
import { toRightsRequest } from '../../access/access-control.js';
import { authorizeCollectionCall } from '../../operations/collection-call.js';
import { CallOptions, findBucket, STAMP_WORDS, submitCall } from '../bucket-call.js';
import { type ConnectionCommand, KEYLESS } from '../connection-command.js';
import type { ServerState } from '../server-state.js';
import { lower } from '../words.js';
import { WRITE_OPTIONS } from './quoin-on-key.js';

/** Returns the index of the command name, which follows the options. */
function startOfCommand(words: readonly Buffer[]): number {
  let at = 1;
  for (let word = lower(words[at]); WRITE_OPTIONS.has(word); word = lower(words[at]))
    at += word === 'stamp' ? STAMP_WORDS : 2;
  return at;
}

/** For ACL DRYRUN: returns why these rights do not allow the command that a QUOIN.CALL carries. */
export function checkCarriedCommand(
  rights: Rights,
  words: readonly Buffer[],
  { table }: ServerState,
): Denial | undefined {
  const [name, ...args] = words.slice(startOfCommand(words));
  const definition = name && table.byName(name)?.data;
  return definition && rights.denial(toRightsRequest(words[0]!.toString('utf8'), { definition, args }));
}

export const quoinCall: ConnectionCommand = {
  ...KEYLESS,
  name: 'quoin.call',
  arity: -4,
  flags: ['write'],
  category: 'generic',
  since: '0.3.0',
  summary:
    'Runs a command on a collection of any bucket; retries with the same STAMP are applied once.',
  syntax: 'bucket [TOKEN token] [STAMP session sequence acknowledged-below version] command arg...',
  complexity: 'That of the command',
  inTransaction: 'refused',
  run(client, words, server) {
    const start = startOfCommand(words);
    const options = new CallOptions();
    const wrong = options.read(words.slice(0, start), 1, WRITE_OPTIONS);
    if (wrong !== undefined) return wrong;
    const bucket = findBucket(words[0], server);
    if (bucket instanceof ErrorReply) return bucket;
    const { access, limits } = server;
    const caller = { account: client.account, from: client.link.remoteAddress, staysLoggedIn: true };
    const target = { bucket, token: options.token, limits };
    const call = authorizeCollectionCall(access, caller, words.slice(start), target);
    return submitCall(client, server, call.definition, [words[0]!, call.key], call.args, options, undefined);
  },
};
