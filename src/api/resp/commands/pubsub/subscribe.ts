/** SUBSCRIBE channel [channel ...]; PSUBSCRIBE for patterns, SSUBSCRIBE for sharded channels */
import type { SubscriptionKind } from '../../../../services/pubsub/subscriptions.js';
import { ClientSubscriptions } from '../../session/subscriptions.js';
import { checkChannelNames } from '../../wire/messages.js';
import { type ConnectionCommand, KEYLESS, PipelinedReply } from '../connection-command.js';

interface Details extends Pick<ConnectionCommand, 'name' | 'since' | 'summary' | 'syntax'> {
  readonly kind: SubscriptionKind;
  readonly position?: Pick<ConnectionCommand, 'firstKey' | 'lastKey' | 'keyStep'>;
}

function subscribing({ kind, position = KEYLESS, ...details }: Details): ConnectionCommand {
  return {
    ...position,
    ...details,
    arity: -2,
    flags: ['pubsub', 'noscript', 'loading', 'stale'],
    category: 'pubsub',
    complexity: 'O(N) where N is the number of channels or patterns',
    inTransaction: 'queued',
    run(client, args, server) {
      const rejection = checkChannelNames(args, server.limits);
      if (rejection !== undefined) return rejection;
      client.subscriptions ??= new ClientSubscriptions(client, server);
      const following = client.isOnSentinelPort
        ? undefined
        : server.node.data.channels.events.follow(kind, args);
      const reply = client.subscriptions.subscribe(kind, args);
      // Delay the reply until keyspace events are being watched, so that every change after the reply is delivered.
      return following === undefined ? reply : new PipelinedReply(following.then(() => reply));
    },
  };
}

export const subscribe = subscribing({
  kind: 'channel',
  name: 'subscribe',
  since: '2.0.0',
  summary: 'Sends the messages of these channels to the client from now on.',
  syntax: 'channel [channel ...]',
});

export const psubscribe = subscribing({
  kind: 'pattern',
  name: 'psubscribe',
  since: '2.0.0',
  summary: 'Sends the messages of all channels that match to the client from now on.',
  syntax: 'pattern [pattern ...]',
});

export const ssubscribe = subscribing({
  kind: 'shard',
  position: { firstKey: 1, lastKey: -1, keyStep: 1 },
  name: 'ssubscribe',
  since: '7.0.0',
  summary: 'Sends the messages of these sharded channels to the client from now on.',
  syntax: 'shardchannel [shardchannel ...]',
});
