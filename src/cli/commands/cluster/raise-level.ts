/** `quoin cluster raise-level`: completes a rolling upgrade by raising the cluster's level. */
import type { Command } from 'commander';
import { type ConnectionOptions, withCluster, withConnection } from '../../connection.js';
import { type CliContext, printJson, printLine } from '../../io.js';

interface RaiseOptions extends ConnectionOptions {
  readonly json?: boolean;
}

export function addRaiseLevelCommand(cluster: Command, { io }: CliContext): void {
  withConnection(cluster.command('raise-level'))
    .description('finish an update: enable the new version’s features; nodes cannot be downgraded afterwards')
    .option('--json', 'print a JSON object')
    .addHelpText(
      'after',
      '\nAll nodes must be up and run the new version. Rings and sharded stores need this command. A managed cluster\nraises its level by itself, unless cluster.raiseLevelAfter is never.\n\nExamples:\n  $ quoin cluster raise-level',
    )
    .action(async (options: RaiseOptions) => {
      const response = await withCluster(options, io, (client) =>
        client.request('POST', '/v1/cluster/level'),
      );
      const [level, before] = [String(response.level), String(response.levelBefore)];
      if (options.json === true) printJson(io, response);
      else if (level === before)
        printLine(io.stdout, `the level stays ${level}: no node reports a higher one`);
      else printLine(io.stdout, `the level has risen from ${before} to ${level}`);
    });
}
