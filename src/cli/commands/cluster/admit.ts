/** `quoin cluster admit`: lets in nodes that wait with empty data directories, and gives up their former ones. */
import type { Command } from 'commander';
import { asList } from '../../../base/encoding/json-values.js';
import { type ConnectionOptions, withCluster, withHttp } from '../../connection.js';
import { type CliContext, printJson, printLine } from '../../io.js';

interface AdmitOptions extends ConnectionOptions {
  readonly acceptLoss?: boolean;
  readonly json?: boolean;
}

const HELP = `
A node that starts with an empty data directory waits while the others cannot refill it. If its own directory still
exists, start the node with that instead: after this command the cluster refuses it for good.
A group that elects its leader stays down if most of its members have lost their directories; see \`quoin recover\`.

Examples:
  $ quoin cluster admit shard1 --accept-loss
  $ quoin cluster admit shard1 shard1-replica1 --accept-loss`;

export function addAdmitCommand(cluster: Command, { io }: CliContext): void {
  withHttp(cluster.command('admit'))
    .description('let in a node that waits with an empty data directory')
    .argument('<id...>', 'the waiting nodes')
    .option('--accept-loss', 'give up the data that only their former directories have')
    .option('--json', 'print a JSON object')
    .addHelpText('after', HELP)
    .action((ids: readonly string[], options: AdmitOptions) =>
      withCluster(options, io, async (client) => {
        const admitted = [];
        for (const id of new Set(ids)) {
          const response = await client.request('POST', `/v1/nodes/${encodeURIComponent(id)}/admission`, {
            acceptLoss: options.acceptLoss === true,
          });
          admitted.push(response);
          if (options.json !== true)
            printLine(
              io.stdout,
              [`${id} is admitted`, ...asList(response.warnings).map(String)].join('\n  '),
            );
        }
        if (options.json === true) printJson(io, { admitted });
      }),
    );
}
