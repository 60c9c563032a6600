/** INFO [section ...] */
import type { Rights } from '../../../../access/rights.js';
import { VerbatimReply } from '../../../../keyspace/reply.js';
import { DEFAULT_SECTIONS, INFO_SECTIONS } from '../../info/info-sections.js';
import type { ServerState } from '../../server-state.js';
import { lower } from '../../wire/args.js';
import { type ConnectionCommand, KEYLESS } from '../connection-command.js';

function parseSections(args: readonly Buffer[]): ReadonlySet<string> {
  const wanted = new Set<string>();
  for (const arg of args) {
    const name = lower(arg);
    if (name === 'all' || name === 'everything')
      for (const section of INFO_SECTIONS.keys()) wanted.add(section);
    else if (name === 'default') for (const section of DEFAULT_SECTIONS) wanted.add(section);
    else wanted.add(name);
  }
  if (args.length === 0) for (const section of DEFAULT_SECTIONS) wanted.add(section);
  return wanted;
}

/** `rights` are those of the client, and undefined for a script. */
export function renderInfo(server: ServerState, args: readonly Buffer[], rights?: Rights): VerbatimReply {
  const wanted = parseSections(args);
  const parts: string[] = [];
  for (const [name, section] of INFO_SECTIONS) {
    if (!wanted.has(name)) continue;
    const { title, rows } = section(server, rights);
    parts.push(`# ${title}\r\n${rows.map(([key, value]) => `${key}:${value}\r\n`).join('')}`);
  }
  return new VerbatimReply(parts.join('\r\n'));
}

export const info: ConnectionCommand = {
  ...KEYLESS,
  name: 'info',
  arity: -1,
  flags: ['loading', 'stale'],
  category: 'server',
  since: '1.0.0',
  summary: 'Returns information and statistics about this node.',
  syntax: '[section...]',
  complexity: 'O(1)',
  inTransaction: 'queued',
  followsWrites: true,
  run(client, args, server) {
    const { keyCounter, node } = server;
    const render = (): VerbatimReply => renderInfo(server, args, client.account.rights);
    const mustCount =
      parseSections(args).has('keyspace') &&
      node.status.state().phase === 'serving' &&
      (args.length > 0 || !keyCounter.isRecent);
    return mustCount ? keyCounter.refresh().then(render) : render();
  },
};
