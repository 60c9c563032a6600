/** UNSUBSCRIBE [channel ...]; PUNSUBSCRIBE for patterns, SUNSUBSCRIBE for sharded channels */
import type { SubscriptionKind } from '../../../../services/pubsub/subscriptions.js';
import { ClientSubscriptions } from '../../session/subscriptions.js';
import { type ConnectionCommand, KEYLESS } from '../connection-command.js';

interface Details extends Pick<ConnectionCommand, 'name' | 'since' | 'summary' | 'syntax'> {
  readonly kind: SubscriptionKind;
  readonly position?: Pick<ConnectionCommand, 'firstKey' | 'lastKey' | 'keyStep'>;
}

function unsubscribing({ kind, position = KEYLESS, ...details }: Details): ConnectionCommand {
  return {
    ...position,
    ...details,
    arity: -1,
    flags: ['pubsub', 'noscript', 'loading', 'stale'],
    category: 'pubsub',
    complexity: 'O(N) where N is the number of channels or patterns',
    inTransaction: 'queued',
    run(client, args, server) {
      client.subscriptions ??= new ClientSubscriptions(client, server);
      return client.subscriptions.unsubscribe(kind, args);
    },
  };
}

export const unsubscribe = unsubscribing({
  kind: 'channel',
  name: 'unsubscribe',
  since: '2.0.0',
  summary: 'Ends subscriptions to channels: to these, or to all.',
  syntax: '[channel [channel ...]]',
});

export const punsubscribe = unsubscribing({
  kind: 'pattern',
  name: 'punsubscribe',
  since: '2.0.0',
  summary: 'Ends subscriptions to patterns: to these, or to all.',
  syntax: '[pattern [pattern ...]]',
});

export const sunsubscribe = unsubscribing({
  kind: 'shard',
  position: { firstKey: 1, lastKey: -1, keyStep: 1 },
  name: 'sunsubscribe',
  since: '7.0.0',
  summary: 'Ends subscriptions to sharded channels: to these, or to all.',
  syntax: '[shardchannel [shardchannel ...]]',
});
