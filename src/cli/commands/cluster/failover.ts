/** `quoin cluster failover`: makes another node the primary of a group. */
import type { Command } from 'commander';
import { asList, asObject } from '../../../base/encoding/json-values.js';
import { QuoinError } from '../../../base/errors.js';
import { type ConnectionOptions, withCluster, withConnection } from '../../connection.js';
import { type CliContext, printJson, printLine } from '../../io.js';

interface FailoverOptions extends ConnectionOptions {
  readonly to?: string;
  readonly force?: boolean;
  readonly json?: boolean;
}

export function addFailoverCommand(cluster: Command, { io }: CliContext): void {
  withConnection(cluster.command('failover'))
    .description('promote another node to primary')
    .argument('<group>', 'a shard by its name, or a group by its number')
    .option('--to <node>', 'the new primary; required while the current primary is reachable')
    .option('--force', 'fail over even if acknowledged writes may be lost')
    .option('--json', 'print a JSON object')
    .addHelpText(
      'after',
      '\nBuckets of primary replication have one primary in each group. When it fails, the other members replace it\nautomatically. A shard with one replica, or with a bucket of acks 0, needs this command.\n\nExamples:\n  $ quoin cluster failover shard0\n  $ quoin cluster failover 2 --to n3',
    )
    .action(async (wanted: string, options: FailoverOptions) => {
      const response = await withCluster(options, io, async (client) => {
        const { primaries } = await client.request('GET', '/v1/cluster/primaries');
        const known = asList(primaries).map(asObject);
        const found = known.find(({ group, name }) => name === wanted || String(group) === wanted);
        if (found === undefined)
          throw new QuoinError(
            'NOT_FOUND',
            `there is no group ${wanted}; there are ${known.map(({ group, name }) => String(name ?? group)).join(', ')}`,
          );
        return await client.request('POST', `/v1/cluster/primaries/${String(found.group)}`, {
          ...(options.to === undefined ? {} : { to: options.to }),
          ...(options.force === true ? { force: true } : {}),
        });
      });
      if (options.json === true) printJson(io, response);
      else printLine(io.stdout, `${String(response.primary)} is the primary of ${wanted}`);
    });
}
