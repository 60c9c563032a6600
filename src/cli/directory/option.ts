/** Lets `--url` and `QUOIN_URL` name a data directory, for every command that has the option. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Command } from 'commander';
import type { CliIo } from '../io.js';

const EXPLICIT_PATH = /^(\.|\/(?!\/)|file:\/|\\|[a-z]:(\\|\/(?!\/)))/i;
/** Each of these options names the node in another way, so that `--url` is not used. */
const OVERRIDING_OPTIONS = ['dir', 'dataDir'];

/** A plain name is a host, unless a store has that name. */
function isDirectory(location: string): boolean {
  return EXPLICIT_PATH.test(location) || (location !== '' && existsSync(join(location, 'node.json')));
}

/** Attaches to the directory, and gives the command the option `locateSocket`. Resolves to undefined if the command names none. */
export async function attachCommand(
  command: Command,
  { environment }: CliIo,
): Promise<{ close(): Promise<void> } | undefined> {
  if (!command.options.some(({ long }) => long === '--url')) return undefined;
  if (OVERRIDING_OPTIONS.some((name) => command.getOptionValueSource(name) === 'cli')) return undefined;
  const { url = environment.QUOIN_URL, timeout } = command.opts<{ url?: string; timeout: number }>();
  if (url === undefined || !isDirectory(url)) return undefined;
  const { attachTool } = await import('./attach-tool.js');
  const backupFile = command.name() === 'restore' ? command.args[0] : undefined;
  const attachment = await attachTool(url, timeout, backupFile);
  command.setOptionValue('locateSocket', attachment.locateSocket);
  return attachment;
}
