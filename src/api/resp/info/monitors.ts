/**
 * Sends the commands of this node's Redis clients to the connections that have called MONITOR, in Redis's format.
 *
 * Invariants:
 * - passwords never appear: administrative commands are left out, and the arguments of a login are redacted;
 * - a line has a bounded size, and a monitor that reads too slowly is disconnected.
 */
import { findRight } from '../../../access/commands.js';
import { EVERY_BUCKET } from '../../../access/rights.js';
import { ONE_KEY } from '../../../commands/shapes.js';
import { SimpleString } from '../../../keyspace/reply.js';
import type { CommandEntry } from '../commands/command-entry.js';
import { getRequiredRight } from '../session/rights.js';
import type { ClientSession } from '../session/session.js';
import type { ClientTransaction, QueuedCall } from '../session/transaction.js';
import { lower } from '../wire/args.js';

const MONITOR_RIGHT = findRight('monitor')!;
const REDACTED = Buffer.from('(redacted)');
/** Redis shows these, although they are in the category `admin`. */
const SHOWN_ADMIN_COMMANDS: ReadonlySet<string> = new Set(['lastsave', 'role']);
/** The arguments of one command are cut after this size, because escaping many megabytes would stall the node. */
const MAX_SHOWN_BYTES = 256 * 1024;
/** The quotes and the space of an argument count towards the size of a line, so that empty arguments are bounded too. */
const ARGUMENT_BYTES = 3;

const NAMED_ESCAPES: Readonly<Record<string, string>> = {
  ...{ '\\': '\\\\', '"': '\\"', '\n': '\\n', '\r': '\\r' },
  ...{ '\t': '\\t', '\x07': '\\a', '\b': '\\b' },
};

/** A line for a monitor. Unlike other status replies, it counts towards the backlog of its connection. */
export class MonitorLine extends SimpleString {}

function escapeCharacter(character: string): string {
  return NAMED_ESCAPES[character] ?? `\\x${character.charCodeAt(0).toString(16).padStart(2, '0')}`;
}

function formatArguments(args: readonly Buffer[]): string {
  let text = '';
  let leftBytes = MAX_SHOWN_BYTES;
  for (const [index, argument] of args.entries()) {
    if (leftBytes <= 0) return `${text} "... (${args.length - index} more arguments)"`;
    const shown = argument.toString('latin1', 0, leftBytes);
    const rest = shown.length < argument.length ? `... (${argument.length - shown.length} more bytes)` : '';
    text += ` "${shown.replace(/[^ -~]|["\\]/g, escapeCharacter)}${rest}"`;
    leftBytes -= shown.length + ARGUMENT_BYTES;
  }
  return text;
}

function redact({ entry, args }: QueuedCall): readonly Buffer[] {
  if (entry.name === 'auth') return args.map(() => REDACTED);
  if (entry.name !== 'hello') return args;
  const isAuth = (index: number): boolean => args[index]?.length === 4 && lower(args[index]) === 'auth';
  return args.map((argument, index) => (isAuth(index - 1) || isAuth(index - 2) ? REDACTED : argument));
}

function isHidden({ entry, args }: QueuedCall): boolean {
  const right = getRequiredRight(entry, args);
  // An unknown subcommand may be a mistyped ACL SETUSER.
  if (entry.hasSubcommands && args.length > 0 && right === entry.right) return true;
  return right.categories.includes('admin') && !SHOWN_ADMIN_COMMANDS.has(entry.name);
}

function formatTime(): string {
  const micros = Math.floor((performance.timeOrigin + performance.now()) * 1000);
  return `${Math.floor(micros / 1e6)}.${String(micros % 1e6).padStart(6, '0')}`;
}

export function mayMonitor({ account }: ClientSession): boolean {
  const request = { right: MONITOR_RIGHT, bucket: EVERY_BUCKET, shape: ONE_KEY, args: [] };
  return account.rights.denial(request) === undefined;
}

/** As in Redis, a monitor may not use keys or publish. */
export function isForbiddenForMonitors(entry: CommandEntry): boolean {
  return entry.data !== undefined || entry.movesKeys || /^(s?publish$|quoin\.)/.test(entry.name);
}

export class Monitors {
  readonly #clients = new Set<ClientSession>();

  get isEmpty(): boolean {
    return this.#clients.size === 0;
  }

  add(client: ClientSession): void {
    client.isMonitor = true;
    this.#clients.add(client);
  }

  remove(client: ClientSession): void {
    client.isMonitor = false;
    this.#clients.delete(client);
  }

  /** Shows a command that has been accepted. `name` is spelled as the client sent it, and `transaction` was open before the command. */
  feed(
    sender: ClientSession,
    name: string,
    call: QueuedCall,
    transaction: ClientTransaction | undefined,
  ): void {
    if (call.entry.name === 'exec' && transaction?.failed === false)
      for (const queued of transaction.queued)
        this.#send(sender, name === 'EXEC' ? queued.entry.name.toUpperCase() : queued.entry.name, queued);
    this.#send(sender, name, call);
  }

  #send(sender: ClientSession, name: string, call: QueuedCall): void {
    if (this.isEmpty || isHidden(call)) return;
    const origin = `[${sender.bucket.id} ${sender.link.remoteAddress}]`;
    const line = new MonitorLine(`${formatTime()} ${origin} "${name}"${formatArguments(redact(call))}`);
    const usesChannels = call.entry.right.channels !== undefined;
    for (const { link, account } of this.#clients)
      if (!usesChannels || account.rights.hasAllChannels) link.push(line);
  }
}
