/** FUNCTION FLUSH and FUNCTION LIST, for tools that empty or inspect a server. Libraries of functions cannot be loaded, so there are never any. */
import { OK } from '../../../../keyspace/reply.js';
import { lower } from '../../wire/args.js';
import { invalidArgument } from '../../wire/messages.js';
import { container } from '../container.js';

export const functionCommand = container({
  name: 'function',
  category: 'scripting',
  since: '7.0.0',
  summary: 'Reports that there are no function libraries; use EVAL.',
  flags: ['noscript'],
  inTransaction: 'queued',
  subcommands: [
    {
      name: 'flush',
      arity: -2,
      since: '7.0.0',
      usage: '[ASYNC|SYNC]',
      summary: 'Remove all libraries. There are none.',
      run: (_client, args) =>
        args.length > 1 || (args.length === 1 && !/^a?sync$/.test(lower(args[0])))
          ? invalidArgument('FUNCTION FLUSH only supports SYNC|ASYNC option')
          : OK,
    },
    {
      name: 'list',
      arity: -2,
      since: '7.0.0',
      usage: '[LIBRARYNAME <pattern>] [WITHCODE]',
      summary: 'Return the libraries. There are none.',
      run: () => [],
    },
  ],
});
