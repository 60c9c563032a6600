/** MODULE LIST, for tools that inspect a server. Modules cannot be loaded, so there are never any. */

import { notSupported } from '../../wire/messages.js';
import { container, type RunnableSubcommand } from '../container.js';

function rejected(name: string, arity: number, since: string): RunnableSubcommand {
  return {
    name,
    arity,
    since,
    summary: 'Refused: Quoin has no modules.',
    run: () => notSupported(`MODULE ${name.toUpperCase()} is not supported: Quoin has no modules`),
  };
}

export const moduleCommand = container({
  name: 'module',
  category: 'server',
  since: '4.0.0',
  summary: 'Reports that there are no modules.',
  flags: ['noscript'],
  inTransaction: 'queued',
  subcommands: [
    { name: 'list', arity: 2, since: '4.0.0', summary: 'Return the modules. There are none.', run: () => [] },
    rejected('load', -3, '4.0.0'),
    rejected('loadex', -3, '7.0.0'),
    rejected('unload', 3, '4.0.0'),
  ],
});
