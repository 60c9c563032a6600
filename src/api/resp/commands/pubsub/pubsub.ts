/** PUBSUB and its subcommands: the channels of the whole cluster, and their subscribers. */

import { EVERY_BUCKET, type Rights } from '../../../../access/rights.js';
import { GlobPattern } from '../../../../keyspace/glob.js';
import type { Reply } from '../../../../keyspace/reply.js';
import type { NodeServer } from '../../../../node/types.js';
import type { SubscriptionKind } from '../../../../services/pubsub/subscriptions.js';
import { invalidArgument } from '../../wire/messages.js';
import { container, type RunnableSubcommand } from '../container.js';

const KEYSPACE_CHANNEL = /^__keyspace@(\d+)__:/;
const MAX_KEYSPACE_PREFIX_BYTES = 32;

/** The channel of a key's events holds the name of the key. */
function maySeeChannel(rights: Rights, channel: Buffer, node: NodeServer): boolean {
  if (!rights.hasChannel(channel)) return false;
  const [prefix, id] = KEYSPACE_CHANNEL.exec(channel.toString('latin1', 0, MAX_KEYSPACE_PREFIX_BYTES)) ?? [];
  if (prefix === undefined) return true;
  const bucket = node.data.bucketById(Number(id))?.name ?? EVERY_BUCKET;
  return rights.mayRead(bucket, channel.subarray(prefix.length));
}

function activeChannels(name: string, since: string, kind: SubscriptionKind): RunnableSubcommand {
  return {
    name,
    arity: -2,
    since,
    usage: '[<pattern>]',
    summary: 'Return the channels that have subscribers, or those of them that match.',
    async run(client, args, { node }) {
      const [pattern] = args;
      if (args.length > 1)
        return invalidArgument(
          `unknown subcommand or wrong number of arguments for '${name.toUpperCase()}'. Try PUBSUB HELP.`,
        );
      const all = await node.data.channels.names(kind);
      const names = all.filter((channel) => maySeeChannel(client.account.rights, channel, node));
      if (pattern === undefined) return names;
      const glob = new GlobPattern(pattern);
      return names.filter((channel) => glob.matches(channel));
    },
  };
}

function subscriberCounts(name: string, since: string, kind: SubscriptionKind): RunnableSubcommand {
  return {
    name,
    arity: -2,
    since,
    usage: '[<channel> ...]',
    summary: 'Return these channels, each with the number of its subscribers; patterns do not count.',
    async run(_client, args, { node }) {
      if (args.length === 0) return [];
      const counts = await node.data.channels.countSubscribers(kind, args);
      return args.flatMap((channel, index): Reply[] => [channel, counts[index] ?? 0]);
    },
  };
}

export const pubsub = container({
  name: 'pubsub',
  category: 'pubsub',
  since: '2.8.0',
  summary: 'Inspects the subscriptions of the whole cluster.',
  flags: ['pubsub', 'stale'],
  inTransaction: 'queued',
  subcommands: [
    activeChannels('channels', '2.8.0', 'channel'),
    {
      name: 'numpat',
      arity: 2,
      since: '2.8.0',
      summary: 'Return the number of patterns that have subscribers.',
      run: async (_client, _args, { node }) => (await node.data.channels.names('pattern')).length,
    },
    subscriberCounts('numsub', '2.8.0', 'channel'),
    activeChannels('shardchannels', '7.0.0', 'shard'),
    subscriberCounts('shardnumsub', '7.0.0', 'shard'),
  ],
});
