/**
 * `quoin cluster remove|replace`: a node leaves the cluster after other nodes have taken over its data. The cluster does this by
 * itself. The command only shows the progress, so it may end at any time.
 */
import type { Command } from 'commander';
import { findAuthorityWarning } from '../../../api/status/authority-warning.js';
import { Drain, describeHoldings } from '../../../api/status/progress.js';
import type { ClusterStatus, NodeStatus } from '../../../api/status/summary.js';
import { QuoinError } from '../../../base/errors.js';
import type { ClusterClient } from '../../clients/cluster-client.js';
import { canPrompt, promptToConfirm } from '../../confirmation.js';
import { type ConnectionOptions, withCluster, withConnection } from '../../connection.js';
import { type CliContext, type CliIo, printJson, printLine } from '../../io.js';
import { fetchClusterStatus } from '../../status/collect.js';
import { removeLocalNode } from '../../up/local-removal.js';
import { pollUntilDone } from '../../watching.js';

const POLL_MS = 300;
const END_TIMEOUT_MS = 10_000;

interface LeavingOptions extends ConnectionOptions {
  readonly wait: boolean;
  readonly yes?: boolean;
  readonly json?: boolean;
}

const SEE_STATUS = '`quoin cluster status` shows the progress.';

/** Throws when the node cannot leave, before the user is asked for confirmation. */
function checkLeaving(status: ClusterStatus, id: string): NodeStatus {
  const node = status.nodes.find((candidate) => candidate.id === id);
  if (node === undefined) {
    const ids = status.nodes.map((candidate) => candidate.id).join(', ');
    throw new QuoinError('NOT_FOUND', `there is no node '${id}'; there are ${ids}`);
  }
  // A node that has died while leaving may be removed again, this time as a node that is down.
  if (node.leaving && node.up)
    throw new QuoinError('WRONG_ARGUMENTS', `node '${id}' is leaving already`, { remedy: SEE_STATUS });
  return node;
}

/** Resolves to true when the node is no longer in the map, and to false when the command is asked to stop first. */
function waitUntilRemoved(
  client: ClusterClient,
  id: string,
  { timeout, json }: LeavingOptions,
  io: CliIo,
): Promise<boolean> {
  const drain = new Drain(id);
  return pollUntilDone(io, json === true, async () => {
    const status = await fetchClusterStatus(client, timeout, await client.request('GET', '/v1/cluster'));
    if (!status.nodes.some((node) => node.id === id)) return undefined;
    return `${id} is leaving and still holds ${describeHoldings(drain.update(status))}`;
  });
}

/** A node that has left the cluster exits by itself. Resolves when it has exited, or after a timeout. */
async function waitUntilExited(client: ClusterClient, http: string): Promise<void> {
  const deadline = performance.now() + END_TIMEOUT_MS;
  while (performance.now() < deadline && (await client.hasMemberAt(http, POLL_MS)))
    await new Promise((resolve) => setTimeout(resolve, POLL_MS));
}

interface NodeRemoval {
  readonly id: string;
  readonly prompt: string;
  /** Messages for the start and for the end of the operation, and the result for `--json`. */
  readonly startedMessage: string;
  readonly doneMessage: string;
  readonly json: Readonly<Record<string, string>>;
  /** `query` tells the server whether the node is down. */
  begin(client: ClusterClient, query: string): Promise<unknown>;
}

async function removeNode(removal: NodeRemoval, options: LeavingOptions, context: CliContext): Promise<void> {
  const { io } = context;
  const { id, prompt, startedMessage, doneMessage, json } = removal;
  await withCluster(options, io, async (client) => {
    const status = await fetchClusterStatus(client, options.timeout);
    const { http, up, hasAuthority } = checkLeaving(status, id);
    const warning = findAuthorityWarning(status.nodes, id);
    const isUnconfirmed = options.yes !== true && !canPrompt(io, options.json);
    // The folder of a node that is down may be lost already, and its removal is urgent.
    if (warning !== undefined && up && hasAuthority === true && isUnconfirmed)
      throw new QuoinError('CONDITION_FAILED', `nothing was changed: ${warning}`, {
        remedy: 'Then run the command again, or add --yes if you keep the authority elsewhere.',
      });
    if (warning !== undefined) printLine(io.stderr, `warning: ${warning}`);
    if (
      options.yes !== true &&
      canPrompt(io, options.json) &&
      !(await promptToConfirm(
        up ? prompt : `${id} is down, so data that no other node has will be lost. ${prompt}`,
      ))
    ) {
      printLine(io.stdout, 'nothing was changed');
      return;
    }
    await removal.begin(client, up ? '' : '?down=yes');
    const isDone = options.wait && (await waitUntilRemoved(client, id, options, io));
    if (isDone) {
      await waitUntilExited(client, http);
      const others = status.nodes.filter((node) => node.id !== id).map((node) => node.http);
      // If this fails, the next `quoin up` notices that the node has left.
      await removeLocalNode(client, id, http, others).catch(() => undefined);
    }
    if (options.json === true) printJson(io, { ...json, done: isDone });
    else if (isDone) printLine(io.stdout, doneMessage);
    else printLine(io.stdout, `${startedMessage} in the background:${SEE_STATUS}`);
    if (options.wait && !isDone) context.exitCode = 1;
  });
}

export function addMemberCommands(cluster: Command, context: CliContext): void {
  const leaving = (command: Command): Command =>
    withConnection(command)
      .option('--no-wait', 'do not wait for completion')
      .option('--yes', 'skip the confirmation')
      .option('--json', 'print a JSON object');

  leaving(cluster.command('remove'))
    .description('move a node’s data to other nodes, then remove it from the cluster')
    .argument('<id>', 'the node')
    .addHelpText(
      'after',
      '\nCtrl-C stops only this command; the operation continues.\n\nExamples:\n  $ quoin cluster remove n4\n  $ quoin cluster remove n4 --no-wait --yes',
    )
    .action((id: string, options: LeavingOptions) =>
      removeNode(
        {
          id,
          prompt: `Move the data of node ${id} to other nodes and remove it from the cluster?`,
          startedMessage: `The cluster removes ${id}`,
          doneMessage: `${id} has left the cluster and holds nothing any more`,
          json: { removed: id },
          begin: (client, query) => client.request('DELETE', `/v1/nodes/${encodeURIComponent(id)}${query}`),
        },
        options,
        context,
      ),
    );

  leaving(cluster.command('replace'))
    .description('replace a node, which may be down, with a spare')
    .argument('<old>', 'the node that leaves')
    .argument('<new>', 'a spare: a node that was started with --spare')
    .addHelpText(
      'after',
      '\nCtrl-C stops only this command; the operation continues.\n\nExamples:\n  $ quoin cluster replace n2 n5',
    )
    .action((id: string, by: string, options: LeavingOptions) =>
      removeNode(
        {
          id,
          prompt: `Replace node ${id} with ${by}, and remove ${id} from the cluster?`,
          startedMessage: `The cluster replaces ${id} by ${by}`,
          doneMessage: `${by} has taken the place of ${id}, which has left the cluster`,
          json: { replaced: id, by },
          begin: (client, query) =>
            client.request('POST', `/v1/nodes/${encodeURIComponent(id)}/replacement${query}`, { by }),
        },
        options,
        context,
      ),
    );
}
