/**
 * Writes `docs/reference/commands.md` from the command table of the Redis server (`npm run docs:commands`). A test keeps the two
 * equal, so a command cannot be added without its documentation.
 */
import { writeFileSync } from 'node:fs';
import { fileURLToPath } from 'node:url';
import type { CommandEntry } from '../../src/api/resp/commands/command-entry.js';
import { usageToSyntax } from '../../src/api/resp/commands/command-syntax.js';
import { createCommandTable } from '../../src/api/resp/commands/index.js';
import { invariant } from '../../src/base/errors.js';
import { escapeText, formatMarkdownTable, linkToHeading } from './markdown.js';

export const REDIS_COMMANDS_PAGE = fileURLToPath(
  new URL('../../docs/reference/commands.md', import.meta.url),
);

/** The heading of each group of commands, in the order of the page. */
const HEADINGS: Readonly<Record<string, string>> = {
  generic: 'Keys',
  string: 'Strings',
  bitmap: 'Bitmaps',
  hyperloglog: 'HyperLogLogs',
  hash: 'Hashes',
  list: 'Lists',
  set: 'Sets',
  'sorted-set': 'Sorted sets',
  geo: 'Geospatial indexes',
  stream: 'Streams',
  transactions: 'Transactions',
  scripting: 'Scripts',
  pubsub: 'Publish/subscribe',
  connection: 'Connection',
  server: 'Server',
  cluster: 'Cluster',
  quoin: 'Commands that Redis lacks',
};

function findGroup({ name, shape }: CommandEntry): string {
  const group = name.startsWith('quoin.') ? 'quoin' : shape.category;
  invariant(group in HEADINGS, `the group ${group} of the command ${name} has no heading`);
  return group;
}

function formatCommand(name: string, syntax: string, summary: string): readonly string[] {
  return [`\`${name.toUpperCase()}\``, syntax === '' ? '' : `\`${syntax}\``, escapeText(summary)];
}

/** Returns the row of a command, followed by those of its subcommands. */
function formatRows({ name, shape, subcommands }: CommandEntry): readonly (readonly string[])[] {
  return [
    formatCommand(name, shape.syntax ?? '', shape.summary),
    ...subcommands
      .toSorted(compareNames)
      .map((one) => formatCommand(`${name} ${one.name}`, usageToSyntax(one.usage ?? ''), one.summary)),
  ];
}

function compareNames(a: { readonly name: string }, b: { readonly name: string }): number {
  return a.name < b.name ? -1 : 1;
}

/** Returns the page that the definitions describe. */
export function renderRedisCommands(): string {
  const entries = createCommandTable().entries.toSorted(compareNames);
  const sections = Object.entries(HEADINGS).map(([group, heading]) => {
    const rows = entries.filter((entry) => findGroup(entry) === group).flatMap(formatRows);
    return `## ${heading}\n\n${formatMarkdownTable(['command', 'arguments', 'summary'], rows)}`;
  });
  const contents = Object.values(HEADINGS).map((heading) => linkToHeading(heading));
  return `# Redis commands

Every node has these ${entries.length} commands. [The Redis protocol](redis.md) describes their limits and
[what differs from Redis](redis.md#what-differs).
Eventual buckets hold only strings, and reject commands that read before they write.

Words in capitals are typed literally. Brackets mark optional parts, \`|\` separates alternatives, and \`...\` allows repetition.
This page is generated from the definitions of the commands by \`npm run docs:commands\`.

${contents.join(' ·\n')}

${sections.join('\n\n')}
`;
}

if (process.argv[1] === fileURLToPath(import.meta.url))
  writeFileSync(REDIS_COMMANDS_PAGE, renderRedisCommands());
