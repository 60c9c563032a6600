/**
 * Writes `docs/reference/command-line.md` from the definitions of the program `quoin` (`npm run docs:commands`). A test keeps the
 * two equal, so a command or an option cannot be added without its documentation.
 */
import { writeFileSync } from 'node:fs';
import { PassThrough } from 'node:stream';
import { fileURLToPath } from 'node:url';
import { type Command, Help } from 'commander';
import type { CliContext } from '../../src/cli/io.js';
import { createProgram } from '../../src/cli/run.js';
import { escapeText, formatMarkdownTable, linkToHeading, wrapText } from './markdown.js';

export const COMMAND_LINE_PAGE = fileURLToPath(
  new URL('../../docs/reference/command-line.md', import.meta.url),
);

/** The options that all client commands share. The page lists them once, as `quoin get` describes them. */
const CONNECTION_OPTION = /^--(url|user|ca|cert|key|timeout) /;

const help = new Help();

interface OptionRow {
  readonly term: string;
  readonly meaning: string;
}

/** Builds the whole program. Its environment is empty, so that the page is the same on every machine. */
function loadProgram(): Promise<Command> {
  const stream = new PassThrough();
  const ignoreSignal = () => () => undefined;
  const context: CliContext = {
    io: {
      stdin: stream,
      stdout: stream,
      stderr: stream,
      environment: {},
      interactive: false,
      onStop: ignoreSignal,
      onHangUp: ignoreSignal,
    },
    exitCode: 0,
    wholeProgram: loadProgram,
  };
  return createProgram(context, []);
}

function listSubcommands(command: Command): readonly Command[] {
  return help.visibleCommands(command).filter((one) => one.name() !== 'help');
}

function formatFullName(command: Command): string {
  return command.parent === null ? command.name() : `${formatFullName(command.parent)} ${command.name()}`;
}

/** Returns the arguments and options of a command, each with the description that `--help` prints. */
function listOptions(command: Command): readonly OptionRow[] {
  return [
    ...help.visibleArguments(command).map((argument) => ({
      term: help.argumentTerm(argument),
      meaning: help.argumentDescription(argument),
    })),
    ...help
      .visibleOptions(command)
      .filter(({ long }) => long !== '--help')
      .map((option) => ({ term: help.optionTerm(option), meaning: help.optionDescription(option) })),
  ].filter(({ meaning }) => meaning !== '');
}

function formatOptions(rows: readonly OptionRow[]): string {
  const cells = rows.map(({ term, meaning }) => [`\`${term}\``, escapeText(meaning)]);
  return formatMarkdownTable(['argument or option', 'meaning'], cells);
}

/** Returns the usage line. A command that parses its own options, such as `sim`, describes them only in its help, which is returned whole. */
function formatUsage(command: Command): string {
  if (command.createHelp().visibleOptions(command).length > 0) return help.commandUsage(command);
  let text = '';
  command.configureOutput({
    writeOut: (part) => {
      text += part;
    },
    getOutHelpWidth: () => 120,
    getOutHasColors: () => false,
  });
  command.outputHelp();
  return text.trimEnd();
}

function includesOption(rows: readonly OptionRow[], { term, meaning }: OptionRow): boolean {
  return rows.some((row) => row.term === term && row.meaning === meaning);
}

/** Returns the paragraphs of a command, followed by those of its subcommands. Shared options are replaced by a link. */
function renderCommand(command: Command, shared: readonly OptionRow[]): readonly string[] {
  const description = command.description();
  const sentence = escapeText(description.charAt(0).toUpperCase() + description.slice(1));
  const all = listOptions(command);
  const hasShared = shared.every((row) => includesOption(all, row));
  const own = hasShared ? all.filter((row) => !includesOption(shared, row)) : all;
  const link = hasShared ? `\nIt takes the ${linkToHeading('connection options')}.` : '';
  return [
    `### ${formatFullName(command)}`,
    `${wrapText(sentence)}.${link}`,
    `\`\`\`\n${formatUsage(command)}\n\`\`\``,
    ...(own.length === 0 ? [] : [formatOptions(own)]),
    ...listSubcommands(command).flatMap((subcommand) => renderCommand(subcommand, shared)),
  ];
}

/** Returns the page that the definitions describe. */
export async function renderCommandLine(): Promise<string> {
  const commands = listSubcommands(await loadProgram());
  const shared = commands
    .filter((command) => command.name() === 'get')
    .flatMap(listOptions)
    .filter(({ term }) => CONNECTION_OPTION.test(term));
  const sections = [...new Set(commands.map((command) => command.helpGroup()))].map((group) => ({
    heading: group.replace(/:$/, ''),
    members: commands.filter((command) => command.helpGroup() === group),
  }));
  const overview = sections.map(({ heading, members }) => [
    heading,
    members.map((command) => linkToHeading(formatFullName(command), `\`${command.name()}\``)).join(', '),
  ]);
  const details = sections.flatMap(({ heading, members }) => [
    `## ${heading}`,
    ...members.flatMap((command) => renderCommand(command, shared)),
  ]);
  return `# The command line

\`quoin COMMAND --help\` prints the options of a command, with examples.
The exit code is 0 for success, 1 for a failure and 2 for wrong usage. Failures go to stderr with their [error code](errors.md).
This page is generated from the definitions in \`src/cli/commands\` by \`npm run docs:commands\`.

${formatMarkdownTable(['subject', 'commands'], overview)}

## Connection options

Commands that connect to a cluster share these options.

${formatOptions(shared)}

${details.join('\n\n')}
`;
}

if (process.argv[1] === fileURLToPath(import.meta.url))
  writeFileSync(COMMAND_LINE_PAGE, await renderCommandLine());
