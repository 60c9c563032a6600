/** `quoin scan [PREFIX]` */
import type { Command } from 'commander';
import { visibleLine } from '../../../base/visible-text.js';
import { openListedCollection, writeCollectionJson } from '../../collections.js';
import { type ConnectionOptions, integerOption, withBucket, withKeyStore } from '../../connection.js';
import type { CliContext, Output } from '../../io.js';
import type { KeyStore } from '../../key-store.js';
import { formatKeyLine, jsonValue, type KeyOptions, parseKeyArgument, withKeys } from '../../keys.js';

interface ScanOptions extends ConnectionOptions, KeyOptions {
  readonly from?: string;
  readonly to?: string;
  readonly reverse?: boolean;
  readonly values?: boolean;
  readonly limit?: number;
  readonly json?: boolean;
}

/** What is printed of a key. */
interface Found {
  readonly key: Buffer;
  readonly value?: Buffer;
  readonly version?: number;
}

/** Yields the keys. Uses an ordered scan only if an option requires it, because that costs more. */
async function* find(bucket: KeyStore, prefix: Buffer, options: ScanOptions): AsyncIterable<Found> {
  const { from, to, reverse = false, values = false, limit } = options;
  if (from === undefined && to === undefined && !reverse && !values) {
    for await (const key of bucket.scanBytes({ prefix })) yield { key };
    return;
  }
  const range = {
    from: parseKeyArgument(from ?? '', options),
    to: parseKeyArgument(to ?? '', options),
    prefix,
    reverse,
  };
  const entries = bucket.entries({ ...range, keysOnly: !values, ...(limit && { limit }) });
  for await (const { keyBytes: key, value, version } of entries)
    yield values ? { key, value, version } : { key };
}

async function writeJson(output: Output, bucket: KeyStore, { key, value, version }: Found): Promise<void> {
  const collection = value === undefined ? undefined : await openListedCollection(bucket, key, value);
  if (collection !== undefined) {
    await writeCollectionJson(output, { key: jsonValue(key), version }, collection);
    return;
  }
  const json =
    value === undefined ? jsonValue(key) : { key: jsonValue(key), value: jsonValue(value), version };
  output.write(visibleLine(JSON.stringify(json)));
}

export function addScanCommand(program: Command, { io }: CliContext): void {
  withKeys(withBucket(program.command('scan')))
    .description(
      'print the keys of a bucket, one on each line; those with line feeds are quoted. They are in no particular order, unless one of --values, --from, --to and --reverse is given',
    )
    .argument('[prefix]', 'only keys that start with this', '')
    .option('--values', 'print each value after its key and a tab; for a collection, its type and size')
    .option('--from <key>', 'begin with this key')
    .option('--to <key>', 'end before this key')
    .option('--reverse', 'begin with the last key')
    .option('--limit <count>', 'print at most this many keys', integerOption(1, 999_999_999))
    .option(
      '--json',
      'print a JSON list; with --values it has the elements of collections, as get --json has',
    )
    .addHelpText(
      'after',
      `
Examples:
  $ quoin scan user:
  $ quoin scan --bucket sessions --limit 10 --json
  $ quoin scan --values --from 2026-12-01 --to 2027`,
    )
    .action(async (typed: string, options: ScanOptions) => {
      const prefix = parseKeyArgument(typed, options);
      await withKeyStore(options, io, async (bucket) => {
        const { json, limit = Number.POSITIVE_INFINITY } = options;
        let printed = 0;
        if (json === true) io.stdout.write('[');
        for await (const found of find(bucket, prefix, options)) {
          if (json === true) {
            if (printed > 0) io.stdout.write(',');
            await writeJson(io.stdout, bucket, found);
          } else {
            io.stdout.write(formatKeyLine(found.key, options));
            if (found.value !== undefined) {
              io.stdout.write('\t');
              io.stdout.write(formatKeyLine(found.value, options));
            }
            io.stdout.write('\n');
          }
          if (++printed === limit) break;
        }
        if (json === true) io.stdout.write(']\n');
      });
    });
}
