/** quoin.eval-ro: as quoin.eval, for scripts that write nothing (EVAL_RO, EVALSHA_RO) */
import { defineCommand } from '../../definition.js';
import { ONE_KEY } from '../../shapes.js';
import { runScript } from './quoin-eval.js';
import { callOnOtherClock } from './script-call.js';

export const quoinEvalRo = defineCommand({
  ...ONE_KEY,
  name: 'quoin.eval-ro',
  id: 118,
  arity: -4,
  flags: ['readonly'],
  category: 'scripting',
  summary: 'Runs a script that writes nothing.',
  inEventualBuckets: 'joint-read',
  onOtherClock: (args, aheadMs) => callOnOtherClock(quoinEvalRo, args, aheadMs),
  execute: (context, args) => runScript(context, args, true),
});
