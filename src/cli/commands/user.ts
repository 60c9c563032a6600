/** `quoin user add|list|remove`: manages users and their rights, with the rules of `ACL SETUSER`. */
import { randomBytes } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { type Command, Option } from 'commander';
import { APPLICATION_COMMANDS, APPLICATION_RULES, DEFAULT_USER } from '../../access/user.js';
import { LOCAL_ADMINISTRATOR, noRunningNodeError, readLocalAccess } from '../../api/auth/local-login.js';
import { digestPassword, hashPassword } from '../../api/auth/passwords.js';
import { QuoinError } from '../../base/errors.js';
import { splitAddress } from '../../base/network/address.js';
import type { Seed } from '../../client/discovery/seeds.js';
import type { RespValue } from '../../client/transport/resp-reader.js';
import { Commands } from '../clients/resp-commands.js';
import { type NodeOptions, readTlsFiles, withCommands, withConnection } from '../connection.js';
import { type CliContext, type CliIo, printJson, printLine, readStdin } from '../io.js';
import { parsePassword } from '../password-file.js';
import { formatTable } from '../table.js';

interface UserOptions extends NodeOptions {
  readonly dataDir?: string;
  readonly json?: boolean;
}

interface AddOptions extends UserOptions {
  readonly admin?: boolean;
  readonly passwordFile?: string;
  readonly replace?: boolean;
}

interface ListedUser {
  readonly name: string;
  readonly login: 'password' | 'open' | 'off';
  readonly rules: string;
}

const ALL_RULES = ['~*', '&*', '+@all'];
const PASSWORD_BYTES = 24;

/** Returns the address of the node that runs in a data directory, with the local login that the node has stored there. */
function localNode(dataDir: string, options: NodeOptions, io: CliIo): Seed {
  const { address, isEncrypted, password } = readLocalAccess(dataDir);
  // The certificate need not contain the address that this machine uses, so it is not checked.
  const tls = isEncrypted ? { ...readTlsFiles(options, io), rejectUnauthorized: false } : undefined;
  return { ...splitAddress(address), username: LOCAL_ADMINISTRATOR, password, tls };
}

async function withAcl<Result>(
  options: UserOptions,
  io: CliIo,
  action: (commands: Commands) => Promise<Result>,
): Promise<Result> {
  const { dataDir, timeout: timeoutMs } = options;
  if (dataDir === undefined) return await withCommands(options, io, action);
  const seeds = [localNode(dataDir, options, io)] as const;
  const commands = new Commands({ seeds, clusterId: undefined, timeoutMs });
  try {
    return await action(commands);
  } catch (error) {
    // The port now belongs to another node.
    if (error instanceof QuoinError && error.code === 'NOT_AUTHENTICATED')
      throw noRunningNodeError(dataDir, error);
    throw error;
  } finally {
    commands.close();
  }
}

/** Adds the options of commands that must work even if no user of the cluster can log in. */
function withUsers(command: Command): Command {
  return withConnection(command).addOption(
    new Option(
      '--data-dir <dir>',
      'connect to the local node that runs in this directory; read access to its files replaces the login',
    ).conflicts(['url', 'user']),
  );
}

/** Parses a line of `ACL LIST`: `user NAME on nopass sanitize-payload #HASH ~* +@all`. */
function parseAclLine(line: RespValue): ListedUser {
  const [, name = '', state, ...fields] = String(line).split(' ');
  const isOpen = fields.includes('nopass');
  const hasPassword = fields.some((field) => field.startsWith('#'));
  const rules = fields.filter((field) => !/^(#.*|nopass|sanitize-payload)$/.test(field)).join(' ');
  return {
    name,
    login: state === 'on' && (isOpen || hasPassword) ? (isOpen ? 'open' : 'password') : 'off',
    rules,
  };
}

async function listUsers(commands: Commands): Promise<ListedUser[]> {
  const lines = await commands.read('ACL', 'LIST');
  return Array.isArray(lines) ? lines.map(parseAclLine) : [];
}

async function passwordFor({ passwordFile }: Pick<AddOptions, 'passwordFile'>, io: CliIo): Promise<string> {
  if (passwordFile === undefined) return randomBytes(PASSWORD_BYTES).toString('hex');
  if (passwordFile === '-') return parsePassword(await readStdin(io), 'standard input');
  return parsePassword(await readPassword(passwordFile), passwordFile);
}

async function readPassword(file: string): Promise<Buffer> {
  try {
    return await readFile(file);
  } catch (cause) {
    throw new QuoinError('USAGE', `--password-file ${file}: ${(cause as Error).message}`, { cause });
  }
}

/** Returns the user's rules. If the given rules name no commands, the usual commands are added. */
function withDefaultRules(rules: readonly string[]): readonly string[] {
  if (rules.length === 0) return APPLICATION_RULES;
  const nameCommands = rules.some((rule) => /^([+-]|allcommands|nocommands|\()/i.test(rule));
  return nameCommands ? rules : [...APPLICATION_COMMANDS, ...rules];
}

async function addUser(
  name: string,
  rules: readonly string[],
  options: AddOptions,
  io: CliIo,
): Promise<void> {
  const { admin = false, passwordFile, replace = false, json } = options;
  if (admin && rules.length > 0)
    throw new QuoinError('USAGE', '--admin means all rights: give no rules with it');
  const password = await passwordFor(options, io);
  const wanted = admin ? ALL_RULES : withDefaultRules(rules);
  const isOpen = await withAcl(options, io, async (commands) => {
    const users = await listUsers(commands);
    if (!replace && name !== DEFAULT_USER && users.some((user) => user.name === name))
      throw new QuoinError('WRONG_ARGUMENTS', `there is a user '${name}' already`, {
        remedy: 'Give --replace to replace its rules and its password.',
      });
    await commands.write('ACL', 'SETUSER', name, 'reset', 'on', `>${password}`, ...wanted);
    return users.some((user) => user.name === DEFAULT_USER && user.login === 'open') && name !== DEFAULT_USER;
  });
  const shown = passwordFile === undefined ? { password } : {};
  if (json === true) {
    printJson(io, { added: name, ...shown });
    return;
  }
  printLine(io.stdout, `added ${name}`);
  if (passwordFile === undefined) printLine(io.stdout, `password: ${password}`);
  if (isOpen)
    printLine(
      io.stderr,
      "clients on loopback or a trusted network still need no password: they are the user 'default'; quoin user remove default ends that",
    );
}

async function removeUsers(names: readonly string[], options: UserOptions, io: CliIo): Promise<void> {
  await withAcl(options, io, async (commands) => {
    const known = new Set((await listUsers(commands)).map(({ name }) => name));
    const unknown = names.find((name) => !known.has(name));
    if (unknown !== undefined) throw new QuoinError('NOT_FOUND', `there is no user '${unknown}'`);
    // Clients that do not log in are the user `default`. It cannot be deleted, so it is reset, which refuses such clients.
    if (names.includes(DEFAULT_USER)) await commands.write('ACL', 'SETUSER', DEFAULT_USER, 'reset');
    const others = names.filter((name) => name !== DEFAULT_USER);
    if (others.length > 0) await commands.write('ACL', 'DELUSER', ...others);
  });
  if (options.json === true) printJson(io, { removed: names });
  else printLine(io.stdout, `removed ${names.join(', ')}`);
}

async function printHash(options: Pick<AddOptions, 'passwordFile'>, io: CliIo): Promise<void> {
  const password = await passwordFor({ passwordFile: '-', ...options }, io);
  printLine(io.stdout, await hashPassword(digestPassword(password)));
}

export function addUserCommand(program: Command, { io }: CliContext): void {
  const user = program
    .command('user')
    .description('add, list and remove the users of a cluster')
    .addHelpText('after', '\nExamples:\n  $ quoin user add admin --admin\n  $ quoin user list');

  withUsers(user.command('add'))
    .description('add a user, who may read and write all keys unless rules say otherwise')
    .argument('<name>')
    .argument(
      '[rules...]',
      "rules of ACL SETUSER: '~app:*' bucket:sessions +@read; the usual commands unless some are named",
    )
    .option('--admin', 'give all rights')
    .option(
      '--password-file <file>',
      'read the password from this file, - is standard input (default: make one and print it)',
    )
    .option('--replace', 'set rules and password of a user that exists')
    .option('--json', 'print {"added", "password"}')
    .addHelpText(
      'after',
      "\nExamples:\n  $ quoin user add admin --admin\n  $ quoin user add app '~app:*'\n  $ quoin user add reports +@read '~*' bucket:sales\n  $ quoin user add nightly +quoin.backup '~*' bucket:sales" +
        '\n  $ quoin user add rescue --admin --data-dir /var/lib/quoin',
    )
    .action((name: string, rules: readonly string[], options: AddOptions) =>
      addUser(name, rules, options, io),
    );

  withUsers(user.command('list'))
    .description('list all users with their rules')
    .option('--json', 'print a JSON list')
    .addHelpText('after', '\nExamples:\n  $ quoin user list')
    .action(async (options: UserOptions) => {
      const users = await withAcl(options, io, listUsers);
      if (options.json === true) printJson(io, users);
      else {
        const rows = users.map(({ name, login, rules }) => [name, login, rules]);
        printLine(io.stdout, formatTable(['name', 'login', 'rules'], rows));
      }
    });

  withUsers(user.command('remove'))
    .description('remove users and end their connections; without the user default all clients must log in')
    .argument('<names...>')
    .option('--json', 'print {"removed"}')
    .addHelpText('after', '\nExamples:\n  $ quoin user remove app\n  $ quoin user remove default')
    .action((names: readonly string[], options: UserOptions) => removeUsers(names, options, io));

  user
    .command('hash')
    .description('print the hash of a password, for security.users of a configuration file')
    .option('--password-file <file>', 'read the password from this file (default: standard input)')
    .addHelpText('after', '\nExamples:\n  $ quoin user hash < password.txt')
    .action((options: Pick<AddOptions, 'passwordFile'>) => printHash(options, io));
}
