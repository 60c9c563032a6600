/** `quoin del KEY...` */
import type { Command } from 'commander';
import { type ConnectionOptions, withBucket, withKeyStore } from '../../connection.js';
import { type CliContext, printJson, printLine } from '../../io.js';
import { type KeyOptions, parseKeyArgument, withKeys } from '../../keys.js';

interface DeleteOptions extends ConnectionOptions, KeyOptions {
  readonly json?: boolean;
}

export function addDelCommand(program: Command, { io }: CliContext): void {
  withKeys(withBucket(program.command('del')))
    .description('delete keys and print how many existed')
    .argument('<keys...>')
    .option('--json', 'print {"deleted"}')
    .addHelpText('after', '\nExamples:\n  $ quoin del greeting\n  $ quoin del a b c --bucket sessions')
    .action(async (typed: string[], options: DeleteOptions) => {
      const keys = typed.map((text) => parseKeyArgument(text, options));
      const outcomes = await withKeyStore(options, io, (bucket) =>
        Promise.all(keys.map((key) => bucket.delete(key))),
      );
      const deleted = outcomes.filter(Boolean).length;
      if (options.json === true) printJson(io, { deleted });
      else printLine(io.stdout, String(deleted));
    });
}
