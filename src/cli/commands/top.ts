/** `quoin top` */
import type { Command } from 'commander';
import { type ConnectionOptions, durationWithDefault, withCluster, withHttp } from '../connection.js';
import { type CliContext, printJson } from '../io.js';
import { drawTop, PLAIN_MARKS } from '../top/render.js';
import { showUntilStopped } from '../top/screen.js';
import { ClusterStats } from '../top/stats.js';

interface TopOptions extends ConnectionOptions {
  readonly every: number;
  readonly json?: boolean;
}

/** Where the output is not a terminal, all nodes are printed. */
const UNBOUNDED_ROWS = Number.POSITIVE_INFINITY;
const PRINTED_COLUMNS = 80;

export function addTopCommand(program: Command, { io }: CliContext): void {
  withHttp(program.command('top'))
    .description('show live cluster activity, like the dashboard, until Ctrl-C')
    .addOption(durationWithDefault('--every <duration>', 'refresh interval', 2000))
    .option('--json', 'print a JSON object on one line, once')
    .addHelpText(
      'after',
      `
Where the output is not a terminal, it is printed once.

Examples:
  $ quoin top
  $ quoin top --json
  $ quoin top | head`,
    )
    .action(async (options: TopOptions) => {
      await withCluster(options, io, async (cluster) => {
        const figures = new ClusterStats(cluster);
        await figures.update();
        if (options.json === true) printJson(io, figures.json);
        else if (io.terminalSize === undefined)
          io.stdout.write(
            `${drawTop(figures, { columns: PRINTED_COLUMNS, rows: UNBOUNDED_ROWS }, PLAIN_MARKS).join('\n')}\n`,
          );
        else await showUntilStopped(io, io.terminalSize, figures, options.every);
      });
    });
}
