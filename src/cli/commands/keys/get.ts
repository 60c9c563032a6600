/** `quoin get KEY` */
import { isUtf8 } from 'node:buffer';
import type { Command } from 'commander';
import { quoteBytes } from '../../../api/quoted-bytes.js';
import { QuoinError } from '../../../base/errors.js';
import { visibleLines } from '../../../base/visible-text.js';
import {
  hasCode,
  openCollectionPages,
  writeCollectionJson,
  writeCollectionLines,
} from '../../collections.js';
import { type ConnectionOptions, fetchValue, withBucket, withKeyStore } from '../../connection.js';
import { type CliContext, type CliIo, printJson } from '../../io.js';
import { jsonValue, type KeyOptions, parseKeyArgument, withKeys } from '../../keys.js';

interface GetOptions extends ConnectionOptions, KeyOptions {
  readonly raw?: boolean;
  readonly json?: boolean;
}

const HELP = `
A collection has one element on each line, with tabs between its parts: field and value of a hash,
member and score of a sorted set, id and fields of a stream entry.

Examples:
  $ quoin get greeting
  $ quoin get photo --raw > photo.jpg
  $ quoin get user:1 --json | jq .value.name`;

function printString(io: CliIo, value: Buffer, { raw = false }: GetOptions): void {
  // On a terminal, control characters in a value are made visible, so that stored data cannot control the terminal.
  if (raw || !io.interactive) io.stdout.write(value);
  else io.stdout.write(isUtf8(value) ? visibleLines(value.toString('utf8')) : quoteBytes(value));
  if (!raw) io.stdout.write('\n');
}

async function printCollection(io: CliIo, key: Buffer, options: GetOptions): Promise<void> {
  if (options.raw === true && options.json !== true)
    throw new QuoinError('WRONG_TYPE', 'the key holds a collection, and --raw prints only strings', {
      remedy: 'Leave out --raw, or use --json.',
    });
  await withKeyStore(options, io, async (store) => {
    const collection = await openCollectionPages(store, key);
    if (options.json === true) {
      await writeCollectionJson(io.stdout, { key: jsonValue(key), found: true }, collection);
      io.stdout.write('\n');
    } else await writeCollectionLines(io.stdout, collection);
  });
}

export function addGetCommand(program: Command, { io }: CliContext): void {
  withKeys(withBucket(program.command('get')))
    .description('print the value of a key, of any type; exit 1 when it does not exist')
    .argument('<key>')
    .option('--raw', 'print only the bytes of a string, without a newline')
    .option('--json', 'print {"key", "found", "value"}, and the "type" of a collection')
    .addHelpText('after', HELP)
    .action(async (typed: string, options: GetOptions) => {
      const key = parseKeyArgument(typed, options);
      let value: Buffer | undefined;
      try {
        value = await fetchValue(options, io, key);
      } catch (error) {
        if (!hasCode(error, 'WRONG_TYPE')) throw error;
        await printCollection(io, key, options);
        return;
      }
      if (options.json === true)
        printJson(io, {
          key: jsonValue(key),
          found: value !== undefined,
          value: value === undefined ? null : jsonValue(value),
        });
      if (value === undefined) throw new QuoinError('NOT_FOUND', `no such key '${typed}'`);
      if (options.json !== true) printString(io, value, options);
    });
}
