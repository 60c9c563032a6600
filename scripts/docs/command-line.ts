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

/** An option that this many commands describe in the same words is listed once too. */
const MIN_COMMON_USES = 5;

const help = new Help();

interface OptionRow {
  readonly term: string;
  readonly meaning: string;
}

/** The options that the page lists once, before the commands. */
interface SharedOptions {
  readonly connection: readonly OptionRow[];
  readonly common: readonly OptionRow[];
}

const formatCode = (text: string): string => `\`\`\`\n${text}\n\`\`\``;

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

/** Returns the help of a command that parses its own options, such as `sim`, and so describes them only there. */
function captureHelp(command: Command): string {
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

function listCommands(command: Command): readonly Command[] {
  return [command, ...listSubcommands(command).flatMap(listCommands)];
}

/** Returns the options that many commands have, each with its most frequent description. */
function findCommonOptions(commands: readonly Command[]): readonly OptionRow[] {
  const rows = commands
    .flatMap(listOptions)
    .filter(({ term }) => term.startsWith('--') && !CONNECTION_OPTION.test(term));
  return [...Map.groupBy(rows, ({ term }) => term).values()].flatMap((uses) => {
    const variants = [...Map.groupBy(uses, ({ meaning }) => meaning).values()];
    const [frequent = []] = variants.toSorted((one, other) => other.length - one.length);
    return frequent.length < MIN_COMMON_USES ? [] : frequent.slice(0, 1);
  });
}

/** Returns the paragraphs of a command. Its usage line names the shared options, and its table has the others. */
function renderCommand(command: Command, { connection, common }: SharedOptions): readonly string[] {
  const description = command.description();
  const sentence = escapeText(description.charAt(0).toUpperCase() + description.slice(1));
  const opening = [`### ${formatFullName(command)}`, `${wrapText(sentence)}.`];
  if (command.createHelp().visibleOptions(command).length === 0)
    return [...opening, formatCode(captureHelp(command))];
  const all = listOptions(command);
  if (all.length === 0 && listSubcommands(command).length > 0) return opening;

  const connects = connection.every((row) => includesOption(all, row));
  const named = common.filter((row) => includesOption(all, row));
  const own = all.filter((row) => !includesOption(connects ? [...connection, ...named] : named, row));
  const options = [
    ...(connects ? ['connection'] : []),
    ...named.map(({ term }) => term),
    ...(own.some(({ term }) => term.startsWith('-')) ? ['options'] : []),
  ];
  const usage = help.commandUsage(command).replace(' [options]', options.map((one) => ` [${one}]`).join(''));
  return [...opening, formatCode(usage), ...(own.length === 0 ? [] : [formatOptions(own)])];
}

/** Returns the page that the definitions describe. */
export async function renderCommandLine(): Promise<string> {
  const commands = listSubcommands(await loadProgram());
  const common = findCommonOptions(commands.flatMap(listCommands));
  const connection = commands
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
    ...members.flatMap(listCommands).flatMap((command) => renderCommand(command, { connection, common })),
  ]);
  return `# The command line

\`quoin COMMAND --help\` prints the options of a command, with examples.
The exit code is 0 for success, 1 for a failure and 2 for wrong usage. Failures go to stderr with their [error code](errors.md).
This page is generated from the definitions in \`src/cli/commands\` by \`npm run docs:commands\`.

${formatMarkdownTable(['subject', 'commands'], overview)}

## Shared options

A command whose usage line has \`[connection]\` takes these options:

${formatOptions(connection)}

A usage line also names those of the following options that its command takes:

${formatOptions(common)}

${details.join('\n\n')}
`;
}

if (process.argv[1] === fileURLToPath(import.meta.url))
  writeFileSync(COMMAND_LINE_PAGE, await renderCommandLine());
