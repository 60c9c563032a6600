/** INFO [section ...] */
import { VerbatimReply } from '../../../store/reply.js';
import { type ConnectionCommand, KEYLESS } from '../connection-command.js';
import { DEFAULT_SECTIONS, INFO_SECTIONS } from '../info-sections.js';
import type { ServerState } from '../server-state.js';
import { lower } from '../words.js';

export function renderInfo(server: ServerState, args: readonly Buffer[]): VerbatimReply {
  const wanted = new Set<string>();
  for (const arg of args) {
    const name = lower(arg);
    if (name === 'all' || name === 'everything')
      for (const section of INFO_SECTIONS.keys()) wanted.add(section);
    else if (name === 'default') for (const section of DEFAULT_SECTIONS) wanted.add(section);
    else wanted.add(name);
  }
  if (args.length === 0) for (const section of DEFAULT_SECTIONS) wanted.add(section);
  const parts: string[] = [];
  for (const [name, section] of INFO_SECTIONS) {
    if (!wanted.has(name)) continue;
    const { title, rows } = section(server);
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
  summary: 'Answers facts and figures about this node.',
  syntax: '[section...]',
  complexity: 'O(1)',
  inTransaction: 'queued',
  run: (_client, args, server) => renderInfo(server, args),
};
