/** PUBSUB and its subcommands: the channels of the whole cluster, and their subscribers. */

import { GlobPattern } from '../../../../keyspace/glob.js';
import type { Reply } from '../../../../keyspace/reply.js';
import type { SubscriptionKind } from '../../../../services/pubsub/subscriptions.js';
import { invalidArgument } from '../../wire/messages.js';
import { container, type RunnableSubcommand } from '../container.js';

function activeChannels(name: string, since: string, kind: SubscriptionKind): RunnableSubcommand {
  return {
    name,
    arity: -2,
    since,
    usage: '[<pattern>]',
    summary: 'Return the channels that have subscribers, or those of them that match.',
    async run(_client, args, { node }) {
      const [pattern] = args;
      if (args.length > 1)
        return invalidArgument(
          `unknown subcommand or wrong number of arguments for '${name.toUpperCase()}'. Try PUBSUB HELP.`,
        );
      const names = await node.data.channels.names(kind);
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
