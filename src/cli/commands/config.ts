/** `quoin config check [FILE]`: shows the configuration that a node would use, without starting it. */
import type { Command } from 'commander';
import { stringify } from 'yaml';
import { readVariableOverrides, toConfigurationDocument } from '../../config/index.js';
import { type CliContext, printJson, printLine } from '../io.js';
import { loadConfiguration } from '../start/configuration.js';

interface CheckOptions {
  readonly shard?: string;
  readonly set?: readonly string[];
  readonly json?: boolean;
}

export function addConfigCommand(program: Command, { io }: CliContext): void {
  const config = program
    .command('config')
    .description('check configuration files')
    .addHelpText('after', '\nExamples:\n  $ quoin config check quoin.yaml');

  config
    .command('check')
    .description('check a configuration file and print the effective settings')
    .argument('[file]', 'configuration file (YAML); without one, the defaults')
    .option('--shard <name>', 'the shard that the node keeps, in the file of a sharded store')
    .option('--set <key=value...>', 'change a key of the configuration')
    .option('--json', 'print a JSON object')
    .addHelpText(
      'after',
      '\nExamples:\n  $ quoin config check quoin.yaml\n  $ quoin config check quoin.yaml --set cluster.replicas=1',
    )
    .action((file: string | undefined, options: CheckOptions) => {
      const overrides = [...readVariableOverrides(io.environment), ...(options.set ?? [])];
      const { configuration, warnings } = loadConfiguration(file, overrides, {
        shard: options.shard,
      });
      for (const warning of warnings) printLine(io.stderr, `warning: ${warning}`);
      const document = toConfigurationDocument(configuration);
      if (options.json === true) printJson(io, document);
      else io.stdout.write(stringify(document));
    });
}
