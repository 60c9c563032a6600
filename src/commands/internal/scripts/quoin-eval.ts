/** quoin.eval routingKey source header [key ...] [argument ...] -> the result of a script (EVAL, EVALSHA; see `script-call.ts`) */

import { ErrorReply, type Reply } from '../../../keyspace/reply.js';
import { defineCommand, type ExecutionContext } from '../../definition.js';
import { ONE_KEY } from '../../shapes.js';
import { callOnOtherClock } from './script-call.js';

export function runScript(context: ExecutionContext, args: readonly Buffer[], isReading: boolean): Reply {
  const { scripts } = context;
  if (scripts === undefined)
    return ErrorReply.of('NOT_SUPPORTED', 'scripts need the state machine of a group');
  return scripts.run(context, args, isReading);
}

export const quoinEval = defineCommand({
  ...ONE_KEY,
  name: 'quoin.eval',
  id: 117,
  arity: -4,
  flags: ['write', 'denyoom'],
  category: 'scripting',
  summary: 'Runs a script.',
  inEventualBuckets: 'read-modify-write',
  onOtherClock: (args, aheadMs) => callOnOtherClock(quoinEval, args, aheadMs),
  execute: (context, args) => runScript(context, args, false),
});
