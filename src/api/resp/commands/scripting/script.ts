/** SCRIPT: the scripts that all groups know. Each group keeps them in its own state. */
import { quoinFlushScripts } from '../../../../commands/internal/scripts/quoin-flush-scripts.js';
import { quoinHasScripts } from '../../../../commands/internal/scripts/quoin-has-scripts.js';
import { quoinLoadScript } from '../../../../commands/internal/scripts/quoin-load-script.js';
import { computeScriptHash } from '../../../../commands/internal/scripts/sources.js';
import { ErrorReply } from '../../../../keyspace/reply.js';
import { lower } from '../../wire/args.js';
import { invalidArgument } from '../../wire/messages.js';
import { container } from '../container.js';
import { checkBucketSupportsScripts, checkScriptSource } from './eval.js';

const NOT_BUSY = new ErrorReply('WRONG_ARGUMENTS', 'NOTBUSY No scripts in execution right now.');

export const script = container({
  name: 'script',
  followsWrites: true,
  category: 'scripting',
  since: '2.6.0',
  summary: 'Manages the script cache.',
  flags: ['noscript', 'stale'],
  inTransaction: 'queued',
  subcommands: [
    {
      name: 'load',
      arity: 3,
      since: '2.6.0',
      usage: '<script>',
      summary: 'Make a script known to the whole cluster. Returns its SHA-1.',
      precedesTransaction: true,
      run(client, [source], { node }) {
        const rejection =
          checkBucketSupportsScripts(client) ??
          checkScriptSource(computeScriptHash(source!), source!, node.status.level.inUse);
        return rejection ?? client.link.request(quoinLoadScript, [source!]);
      },
    },
    {
      name: 'exists',
      arity: -3,
      since: '2.6.0',
      usage: '<sha1> [<sha1> ...]',
      summary: 'Return which of these scripts are known.',
      isAsync: true,
      run: (client, args) => checkBucketSupportsScripts(client) ?? client.link.request(quoinHasScripts, args),
    },
    {
      name: 'flush',
      arity: -2,
      since: '2.6.0',
      usage: '[ASYNC|SYNC]',
      summary: 'Forget all scripts.',
      isAsync: true,
      run(client, args) {
        if (args.length > 1 || (args.length === 1 && !/^a?sync$/.test(lower(args[0]))))
          return invalidArgument('SCRIPT FLUSH only support SYNC|ASYNC option');
        return checkBucketSupportsScripts(client) ?? client.link.request(quoinFlushScripts, []);
      },
    },
    {
      name: 'kill',
      arity: 2,
      since: '2.6.0',
      summary: 'End the running script. None runs for long, so there is never one to end.',
      run: () => NOT_BUSY,
    },
  ],
});
