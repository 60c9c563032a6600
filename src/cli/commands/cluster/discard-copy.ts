/** `quoin cluster discard-copy`: lets a node catch up although it cannot set aside what may be the last copy of some keys. */
import type { Command } from 'commander';
import { asList, asObject } from '../../../base/encoding/json-values.js';
import { QuoinError } from '../../../base/errors.js';
import { queryNode } from '../../../client/transport/single-request.js';
import { sendToMember } from '../../clients/member-requests.js';
import { type NodeOptions, withCluster, withConnection } from '../../connection.js';
import { type CliContext, printJson, printLine } from '../../io.js';

interface DiscardOptions extends NodeOptions {
  readonly acceptLoss?: boolean;
  readonly json?: boolean;
}

const HELP = `
A node that has keys which the other replicas have lost writes them to a file before it catches up. If the file does
not fit, the node stays behind until you free some disk space. This command erases those keys instead.

Examples:
  $ quoin cluster discard-copy n3 --accept-loss`;

export function addDiscardCopyCommand(cluster: Command, { io }: CliContext): void {
  withConnection(cluster.command('discard-copy'))
    .description('give up the keys that a node cannot set aside')
    .argument('<id>', 'the waiting node')
    .option('--accept-loss', 'give them up although they may be the last copy')
    .option('--json', 'print a JSON object')
    .addHelpText('after', HELP)
    .action((id: string, options: DiscardOptions) =>
      withCluster(options, io, async (client) => {
        const { acceptLoss = false, json = false, timeout } = options;
        const node = asList(client.map.nodes)
          .map(asObject)
          .find((entry) => entry.id === id);
        if (node === undefined)
          throw new QuoinError('NOT_FOUND', `the cluster has no node ${id}`, {
            remedy: '`quoin cluster status` lists the nodes.',
          });
        const path = `/v1/nodes/${encodeURIComponent(id)}/kept-copy${acceptLoss ? '?acceptLoss=yes' : ''}`;
        const response = await sendToMember(client, node, timeout, (address) =>
          queryNode(address, path, timeout, { login: client.login, method: 'DELETE' }),
        );
        if (json) printJson(io, response);
        else
          printLine(
            io.stdout,
            `${id} gives up its older keys of group ${asList(response.groups).map(String).join(', ')}`,
          );
      }),
    );
}
