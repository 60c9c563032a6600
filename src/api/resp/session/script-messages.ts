/** Publishes what scripts have published, when their replies arrive (`store/scripts/published.ts`). */
import type { Reply } from '../../../keyspace/reply.js';
import { splitMessages } from '../../../store/scripts/published.js';
import type { ServerState } from '../server-state.js';
import type { ReplyTransform } from './transaction.js';

export class ScriptMessages implements ReplyTransform {
  readonly #node: ServerState['node'];

  constructor({ node }: ServerState) {
    this.#node = node;
  }

  transform(given: Reply): Reply {
    const { reply, messages } = splitMessages(given);
    // The script has ended: it cannot be told that a message was refused.
    for (const { channel, payload, isSharded } of messages)
      this.#node.data.channels.publish(channel, payload, isSharded).catch(() => undefined);
    return reply;
  }
}
