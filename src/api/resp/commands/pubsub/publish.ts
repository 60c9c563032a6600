/** PUBLISH channel message; SPUBLISH for sharded channels */

import { checkChannelNames } from '../../wire/messages.js';
import { type ConnectionCommand, KEYLESS, PipelinedReply } from '../connection-command.js';

type Details = Pick<
  ConnectionCommand,
  'name' | 'since' | 'summary' | 'syntax' | 'firstKey' | 'lastKey' | 'keyStep'
>;

function publishing(details: Details, isSharded: boolean): ConnectionCommand {
  return {
    ...details,
    arity: 3,
    // Unlike in Redis, a starting node rejects this command, because it does not know the other nodes yet.
    flags: ['pubsub', 'stale', 'fast'],
    category: 'pubsub',
    complexity: 'O(N+M) where N is the number of subscribers and M the number of patterns in the cluster',
    inTransaction: 'queued',
    followsWrites: true,
    run(_client, args, { node, limits }) {
      const [channel, payload] = args as [Buffer, Buffer];
      return (
        checkChannelNames([channel], limits) ??
        new PipelinedReply(node.data.channels.publish(channel, payload, isSharded))
      );
    },
  };
}

export const publish = publishing(
  {
    ...KEYLESS,
    name: 'publish',
    since: '2.0.0',
    summary: 'Sends a message to the subscribers of a channel at all nodes, and returns their number.',
    syntax: 'channel message',
  },
  false,
);

export const spublish = publishing(
  {
    firstKey: 1,
    lastKey: 1,
    keyStep: 1,
    name: 'spublish',
    since: '7.0.0',
    summary:
      'Sends a message to the subscribers of a sharded channel at all nodes, and returns their number.',
    syntax: 'shardchannel message',
  },
  true,
);
