/** COMMAND: describes all commands. Clients learn arities and key positions from it. */

import { type CommandRight, findRight } from '../../../../access/commands.js';
import { keyCount, keyIndex } from '../../../../commands/command-keys.js';
import { SYNTAX_ERROR } from '../../../../keyspace/arguments.js';
import { GlobPattern } from '../../../../keyspace/glob.js';
import {
  isArrayReply,
  MapReply,
  NULL_ARRAY,
  type Reply,
  SetReply,
  SimpleString,
} from '../../../../keyspace/reply.js';
import type { ServerState } from '../../server-state.js';
import { getCallKeyShape, getRequiredRight } from '../../session/rights.js';
import type { ClientSession } from '../../session/session.js';
import { bulk, lower } from '../../wire/args.js';
import { invalidArgument } from '../../wire/messages.js';
import type { CommandEntry } from '../command-entry.js';
import { describeArguments, parseSyntax, usageToSyntax } from '../command-syntax.js';
import { container } from '../container.js';

function keySpecifications(entry: CommandEntry): Reply {
  const { shape } = entry;
  if (shape.firstKey === 0) return [];
  const last = shape.lastKey < 0 ? shape.lastKey : shape.lastKey - shape.firstKey;
  const search = new MapReply([
    [bulk('type'), bulk('index')],
    [bulk('spec'), new MapReply([[bulk('index'), shape.firstKey]])],
  ]);
  const find = new MapReply([
    [bulk('type'), bulk('range')],
    [
      bulk('spec'),
      new MapReply([
        [bulk('lastkey'), last],
        [bulk('keystep'), shape.keyStep],
        [bulk('limit'), 0],
      ]),
    ],
  ]);
  const flags = new SetReply([new SimpleString(entry.isWrite ? 'RW' : 'RO')]);
  return [
    new MapReply([
      [bulk('flags'), flags],
      [bulk('begin_search'), search],
      [bulk('find_keys'), find],
    ]),
  ];
}

function categories({ categories: names }: CommandRight): Reply {
  return new SetReply(names.map((name) => new SimpleString(`@${name}`)));
}

function describeSubcommands(entry: CommandEntry): Reply {
  return entry.subcommands.map((one) => [
    bulk(`${entry.name}|${one.name}`),
    one.arity,
    new SetReply(entry.shape.flags.map((flag) => new SimpleString(flag))),
    0,
    0,
    0,
    categories(findRight(`${entry.name}|${one.name}`) ?? entry.right),
    [],
    [],
    [],
  ]);
}

function describe(entry: CommandEntry): Reply {
  const { shape } = entry;
  return [
    bulk(shape.name),
    shape.arity,
    new SetReply(shape.flags.map((flag) => new SimpleString(flag))),
    shape.firstKey,
    shape.lastKey,
    shape.keyStep,
    categories(entry.right),
    [],
    keySpecifications(entry),
    describeSubcommands(entry),
  ];
}

const GROUPS: Readonly<Record<string, string>> = { strings: 'string' };

function document(entry: CommandEntry): Reply {
  const { shape } = entry;
  const rows: [Reply, Reply][] = [
    [bulk('summary'), bulk(shape.summary)],
    [bulk('since'), bulk(shape.since ?? '')],
    [bulk('group'), bulk(GROUPS[shape.category] ?? shape.category)],
  ];
  if (shape.complexity !== undefined) rows.push([bulk('complexity'), bulk(shape.complexity)]);
  if (shape.syntax !== undefined && shape.syntax !== '')
    rows.push([bulk('arguments'), describeArguments(parseSyntax(shape.syntax))]);
  const subcommands = entry.subcommands;
  if (subcommands.length > 0) {
    const documents = subcommands.map((one): [Reply, Reply] => [
      bulk(`${entry.name}|${one.name}`),
      new MapReply([
        [bulk('summary'), bulk(one.summary)],
        [bulk('since'), bulk(one.since)],
        [bulk('group'), bulk(shape.category)],
        ...(one.usage === undefined
          ? []
          : [[bulk('arguments'), describeArguments(parseSyntax(usageToSyntax(one.usage)))] as const]),
      ]),
    ]);
    rows.push([bulk('subcommands'), new MapReply(documents)]);
  }
  return new MapReply(rows);
}

function list(_client: ClientSession, args: readonly Buffer[], server: ServerState): Reply {
  let entries = server.table.entries;
  if (args.length > 0) {
    if (args.length !== 3 || lower(args[0]) !== 'filterby') return SYNTAX_ERROR;
    const kind = lower(args[1]);
    if (kind === 'pattern') {
      const pattern = new GlobPattern(bulk(lower(args[2])));
      entries = entries.filter((entry) => pattern.matches(entry.nameBytes));
    } else if (kind === 'aclcat') {
      const category = lower(args[2]);
      entries = entries.filter((entry) => entry.right.categories.includes(category));
    } else if (kind === 'module') {
      entries = [];
    } else {
      return SYNTAX_ERROR;
    }
  }
  return entries.map((entry) => bulk(entry.name));
}

/** The access to the keys of a command, as flags of Redis's key specifications. */
function getKeyAccessFlags({ data, isWrite }: CommandEntry): readonly string[] {
  if (!isWrite) return ['RO', 'access'];
  if (data?.inEventualBuckets !== 'write') return ['RW', 'access', 'update'];
  // A blind write either removes or replaces.
  return data.flags.includes('denyoom') ? ['OW', 'update'] : ['RM', 'delete'];
}

function getKeysAndFlags(client: ClientSession, args: readonly Buffer[], server: ServerState): Reply {
  const keys = getKeys(client, args, server);
  const entry = server.table.byName(args[0]!);
  if (!isArrayReply(keys) || entry === undefined) return keys;
  const flags = new SetReply(getKeyAccessFlags(entry).map((flag) => new SimpleString(flag)));
  return keys.map((key) => [key, flags]);
}

function getKeys(_client: ClientSession, args: readonly Buffer[], server: ServerState): Reply {
  const entry = server.table.byName(args[0]!);
  if (entry === undefined) return invalidArgument('Invalid command specified');
  const count = args.length - 1;
  const commandArgs = args.slice(1);
  const right = getRequiredRight(entry, commandArgs);
  const hasKeys = entry.movesKeys || getCallKeyShape(entry, right, commandArgs).firstKey > 0;
  if (!hasKeys || entry.right.channels !== undefined)
    return invalidArgument('The command has no key arguments');
  if (count < entry.minArgs || count > entry.maxArgs) {
    return invalidArgument('Invalid number of arguments specified for command');
  }
  const shape = getCallKeyShape(entry, right, commandArgs);
  return Array.from({ length: keyCount(shape, count) }, (_, n) => commandArgs[keyIndex(shape, n)]!);
}

export const command = container({
  name: 'command',
  category: 'server',
  since: '2.8.13',
  summary: 'Describes the available commands.',
  flags: ['loading', 'stale'],
  inTransaction: 'queued',
  bare: (_client, server) => server.table.entries.map(describe),
  subcommands: [
    {
      name: 'count',
      arity: 2,
      since: '2.8.13',
      summary: 'Return how many commands there are.',
      run: (_client, _args, server) => server.table.entries.length,
    },
    {
      name: 'info',
      arity: -2,
      since: '2.8.13',
      usage: '[<command-name> ...]',
      summary: 'Return details of some commands, or of all.',
      run(_client, args, server) {
        const { table } = server;
        if (args.length === 0) return table.entries.map(describe);
        return args.map((name) => {
          const entry = table.byName(name);
          return entry === undefined ? NULL_ARRAY : describe(entry);
        });
      },
    },
    {
      name: 'docs',
      arity: -2,
      since: '7.0.0',
      usage: '[<command-name> ...]',
      summary: 'Return what some commands do, or all.',
      run(_client, args, server) {
        const { table } = server;
        const entries = args.length === 0 ? table.entries : args.flatMap((name) => table.byName(name) ?? []);
        return new MapReply(entries.map((entry) => [bulk(entry.name), document(entry)]));
      },
    },
    {
      name: 'list',
      arity: -2,
      since: '7.0.0',
      usage: '[FILTERBY (MODULE <name>|ACLCAT <category>|PATTERN <pattern>)]',
      summary: 'Return the names of commands.',
      run: list,
    },
    {
      name: 'getkeys',
      arity: -4,
      since: '2.8.13',
      usage: '<full-command>',
      summary: 'Return the keys of a command with its arguments.',
      run: getKeys,
    },
    {
      name: 'getkeysandflags',
      arity: -4,
      since: '7.0.0',
      usage: '<full-command>',
      summary: 'Return the keys of a command and what it does to them.',
      run: getKeysAndFlags,
    },
  ],
});
