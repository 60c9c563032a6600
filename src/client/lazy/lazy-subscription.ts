/** A subscription that exists before its store is open. It relays the events of the store's own subscription. */
import { asError } from '../../base/errors.js';
import { ChannelSubscription, type SubscribeOptions, type Subscription } from '../channels/subscription.js';
import { onAbort } from '../signals.js';
import type { LazyStore } from './lazy-store.js';

async function relayEvents(source: Subscription, target: ChannelSubscription): Promise<void> {
  await source.ready();
  target.began();
  for await (const event of source) {
    if (event.type === 'message') target.receive(event.message);
    // Each later beginning reports that messages were missed.
    else target.began();
  }
  target.end();
}

export function subscribeLazily(lazy: LazyStore, channel: string, options: SubscribeOptions): Subscription {
  const ending = new AbortController();
  const { signal } = ending;
  const subscription = new ChannelSubscription(channel, options, () => ending.abort());
  if (options.signal?.aborted === true) subscription.end();
  const forget = onAbort(lazy.closing, () => subscription.end());
  void lazy
    .run((store) => relayEvents(store.subscribe(channel, { signal }), subscription), { signal })
    .catch((error: unknown) => subscription.fail(asError(error)))
    .finally(forget);
  return subscription;
}
