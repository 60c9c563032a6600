/** `quoin cluster admit`: lets in nodes that wait with empty data directories, and gives up their former ones. */
import type { Command } from 'commander';
import { asList, asObject } from '../../../base/encoding/json-values.js';
import { QuoinError } from '../../../base/errors.js';
import { type ConnectionOptions, withCluster, withConnection } from '../../connection.js';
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
  withConnection(cluster.command('admit'))
    .description('let in a node that waits with an empty data directory')
    .argument('<id...>', 'the waiting nodes')
    .option('--accept-loss', 'give up the data that only their former directories have')
    .option('--json', 'print a JSON object')
    .addHelpText('after', HELP)
    .action((ids: readonly string[], options: AdmitOptions) =>
      withCluster(options, io, async (client) => {
        // An earlier command may have admitted some of the nodes, or the others may have let them in meanwhile.
        const skipIfMember = async (id: string, error: unknown): Promise<undefined> => {
          if (!(error instanceof QuoinError) || error.code !== 'NOT_FOUND' || ids.length === 1) throw error;
          const nodes = asList((await client.request('GET', '/v1/nodes')).nodes).map(asObject);
          if (!nodes.some((node) => node.id === id && node.connected === true)) throw error;
          if (options.json !== true) printLine(io.stdout, `${id} runs, and does not wait`);
        };
        const admitted = [];
        for (const id of new Set(ids)) {
          const response = await client
            .request('POST', `/v1/nodes/${encodeURIComponent(id)}/admission`, {
              acceptLoss: options.acceptLoss === true,
            })
            .catch((error: unknown) => skipIfMember(id, error));
          if (response === undefined) continue;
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
