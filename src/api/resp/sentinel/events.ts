/**
 * The events that a node publishes as a Sentinel. A real Sentinel is a server of its own, but on the Redis port its channels mix with
 * those of applications.
 *
 * Invariant: a subscription to a Sentinel topic gets no published message. So it needs no right to channels, and no client can
 * forge a change of the master.
 */
import type { ChannelMessage } from '../../../services/pubsub/subscriptions.js';

/** The channels and patterns to which Sentinel clients subscribe. node-redis leaves out the sign of `+switch-master`. */
const TOPIC =
  /^(switch-master|([-+]|\[-\+\])(switch-master|[so]down|slave|sentinel|reboot|(slave|replica)-reconf-done))$/;
const MAX_TOPIC_BYTES = 32;

export function isSentinelTopic(name: Buffer): boolean {
  return name.length <= MAX_TOPIC_BYTES && TOPIC.test(name.toString('latin1'));
}

/** An event for the subscribers of this node only. */
export class SentinelEvent implements ChannelMessage {
  readonly channel: Buffer;
  readonly payload: Buffer;
  readonly isSharded = false;
  /** The sessions that may receive the event. By default all subscribers do. */
  readonly recipients: ReadonlySet<object> | undefined;

  constructor(channel: string, payload: string, recipients?: ReadonlySet<object>) {
    this.recipients = recipients;
    this.channel = Buffer.from(channel);
    this.payload = Buffer.from(payload);
  }
}
