/** DEBUG SLEEP seconds: delays the next command of this connection only. DEBUG has no other subcommand. */
import { OK } from '../../../../keyspace/reply.js';
import { invalidArgument } from '../../wire/messages.js';
import { container } from '../container.js';

const LONGEST_SLEEP_SECONDS = 3600;

export const debug = container({
  name: 'debug',
  category: 'server',
  since: '1.0.0',
  summary: 'Delays this connection; for tests of clients.',
  flags: ['admin', 'noscript', 'loading', 'stale'],
  inTransaction: 'refused',
  subcommands: [
    {
      name: 'sleep',
      arity: 3,
      since: '1.0.0',
      usage: '<seconds>',
      summary: 'Reply after this many seconds.',
      run(_client, args) {
        const seconds = Number(args[0]?.toString('latin1').trim());
        if (args[0]?.length === 0 || !Number.isFinite(seconds) || seconds < 0) {
          return invalidArgument('value is not a valid float');
        }
        const delayMs = Math.min(seconds, LONGEST_SLEEP_SECONDS) * 1000;
        return new Promise((resolve) => setTimeout(() => resolve(OK), delayMs).unref());
      },
    },
  ],
});
