/** ECHO message */
import { type ConnectionCommand, KEYLESS } from '../connection-command.js';

export const echo: ConnectionCommand = {
  ...KEYLESS,
  name: 'echo',
  arity: 2,
  flags: ['fast', 'loading', 'stale'],
  category: 'connection',
  since: '1.0.0',
  summary: 'Returns the given message.',
  syntax: 'message',
  complexity: 'O(1)',
  inTransaction: 'queued',
  run(_client, args) {
    return args[0] ?? null;
  },
};
