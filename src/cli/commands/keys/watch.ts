/** `quoin watch [PREFIX]` */
import type { Command } from 'commander';
import type { Change } from '../../../client/bucket/changes.js';
import { type ConnectionOptions, integerOption, withBucket, withKeyStore } from '../../connection.js';
import type { CliContext } from '../../io.js';
import { formatKeyLine, jsonValue, type KeyOptions, parseKeyArgument, withKeys } from '../../keys.js';

interface WatchOptions extends ConnectionOptions, KeyOptions {
  readonly after?: string;
  readonly limit?: number;
  readonly json?: boolean;
}

function formatChangeJson({ type, keyBytes, value, version, position, endsCommit }: Change): string {
  if (type === 'reset') return JSON.stringify({ type, position, endsCommit });
  const changed = value === undefined ? {} : { value: jsonValue(value) };
  return JSON.stringify({ type, key: jsonValue(keyBytes), ...changed, version, position, endsCommit });
}

function formatChangeLine({ type, keyBytes, value }: Change, options: KeyOptions): Buffer {
  if (type === 'reset') return Buffer.from(type);
  const fields = [
    type,
    formatKeyLine(keyBytes, options),
    ...(value === undefined ? [] : [formatKeyLine(value, options)]),
  ];
  return Buffer.concat(fields.flatMap((field, at) => [Buffer.from(at === 0 ? '' : ' '), Buffer.from(field)]));
}

export function addWatchCommand(program: Command, { io }: CliContext): void {
  withKeys(withBucket(program.command('watch')))
    .description('print the changes of keys as they happen, one on each line, until Ctrl-C')
    .argument('[prefix]', 'only keys that start with this', '')
    .option('--after <position>', 'resume after the change at this position; 0 starts with the current keys')
    .option('--limit <count>', 'end after this many changes', integerOption(1, 999_999_999))
    .option('--json', 'print each change as JSON, with its position')
    .addHelpText(
      'after',
      `
After 'reset', discard earlier lines: a snapshot of all current keys follows.

Examples:
  $ quoin watch user:
  $ quoin watch --json --after 0`,
    )
    .action(async (typed: string, options: WatchOptions) => {
      const prefix = parseKeyArgument(typed, options);
      await withKeyStore(options, io, async (bucket) => {
        const { after, json, limit = Number.POSITIVE_INFINITY } = options;
        let printed = 0;
        for await (const change of bucket.watch({ prefix, ...(after === undefined ? {} : { after }) })) {
          io.stdout.write(json === true ? formatChangeJson(change) : formatChangeLine(change, options));
          io.stdout.write('\n');
          if (++printed === limit) break;
        }
      });
    });
}
