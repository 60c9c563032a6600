/** `quoin top` */
import { type Command, Option } from 'commander';
import { QuoinError } from '../../base/errors.js';
import {
  type ConnectionOptions,
  durationWithDefault,
  findBucketName,
  withCluster,
  withConnection,
} from '../connection.js';
import { type CliContext, printJson, printLine } from '../io.js';
import { findBigKeys, formatBigKeys, HotKeysView } from '../top/keys.js';
import { PLAIN_MARKS } from '../top/render.js';
import { showUntilStopped } from '../top/screen.js';
import { ClusterStats } from '../top/stats.js';

interface TopOptions extends ConnectionOptions {
  readonly every: number;
  readonly keys?: boolean;
  readonly bigKeys?: boolean;
  readonly json?: boolean;
}

/** Where the output is not a terminal, all nodes and whole keys are printed. */
const UNBOUNDED = Number.POSITIVE_INFINITY;
const PRINTED_COLUMNS = 80;

export function addTopCommand(program: Command, { io }: CliContext): void {
  withConnection(program.command('top'))
    .description('show live cluster activity, like the dashboard, until Ctrl-C')
    .addOption(durationWithDefault('--every <duration>', 'refresh interval', 2000))
    .option('--keys', 'show the keys with the most requests, from samples')
    .addOption(new Option('--big-keys', 'scan a bucket once, and print its largest keys').conflicts('keys'))
    .option('--bucket <name>', 'bucket for --big-keys')
    .option('--json', 'print a JSON object on one line, once')
    .addHelpText(
      'after',
      `
Where the output is not a terminal, it is printed once.

Examples:
  $ quoin top
  $ quoin top --keys
  $ quoin top --big-keys --bucket sessions
  $ quoin top --json
  $ quoin top | head`,
    )
    .action(async (options: TopOptions) => {
      const { keys = false, bigKeys = false, json = false } = options;
      if (options.bucket !== undefined && !bigKeys)
        throw new QuoinError('USAGE', '--bucket needs --big-keys');
      await withCluster(options, io, async (cluster) => {
        if (bigKeys) {
          const found = await findBigKeys(cluster, await findBucketName(options, io, cluster));
          if (json) printJson(io, found);
          else printLine(io.stdout, formatBigKeys(found));
          return;
        }
        const view = keys ? new HotKeysView(cluster) : new ClusterStats(cluster);
        const printedSize = { columns: keys ? UNBOUNDED : PRINTED_COLUMNS, rows: UNBOUNDED };
        await view.update();
        if (json) printJson(io, view.json);
        else if (io.terminalSize === undefined)
          io.stdout.write(`${view.draw(printedSize, PLAIN_MARKS).join('\n')}\n`);
        else await showUntilStopped(io, io.terminalSize, view, options.every);
      });
    });
}
