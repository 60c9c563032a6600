/** `quoin dashboard`: serves the dashboard of a directory or a cluster on this machine. */
import type { Command } from 'commander';
import { integerOption, type NodeOptions, withCluster, withConnection } from '../connection.js';
import { startDashboardRelay } from '../dashboard-relay.js';
import { type CliContext, printLine } from '../io.js';

export function addDashboardCommand(program: Command, { io }: CliContext): void {
  withConnection(program.command('dashboard'))
    .description('serve the dashboard at a private address on this machine, until Ctrl-C')
    .option('--port <port>', 'port on 127.0.0.1 (default: a free one)', integerOption(0, 65_535))
    .addHelpText(
      'after',
      `
The printed address grants the rights of this command, so keep it secret.

Examples:
  $ quoin dashboard --url ./data
  $ quoin dashboard --url redis://127.0.0.1:7001 --port 8080`,
    )
    .action((options: NodeOptions & { readonly port?: number }) =>
      withCluster(options, io, async ({ address, login }, { clusterId }) => {
        const relay = await startDashboardRelay(address, login, options.port ?? 0, clusterId);
        await new Promise<void>((resolve) => {
          const forget = io.onStop(() => {
            forget();
            resolve();
          });
          printLine(io.stdout, `dashboard: ${relay.url}`);
        });
        relay.close();
      }),
    );
}
