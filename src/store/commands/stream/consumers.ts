/** Consumers that XREADGROUP, XCLAIM and XAUTOCLAIM create implicitly. */
import { levelOf } from '../../../base/levels.js';
import type { Stream } from '../../collections/stream.js';
import type { Consumer, StreamGroup } from '../../collections/stream-group.js';
import type { ExecutionContext } from '../../command.js';
import { STREAM_CHANGE } from './events.js';

/**
 * Records that a consumer was seen. From level 2 on, creating one counts as a change of the key, as with XGROUP CREATECONSUMER,
 * so that it emits a keyspace event.
 */
export function seeConsumer(
  context: ExecutionContext,
  stream: Stream,
  group: StreamGroup,
  name: Buffer,
): Consumer {
  if (levelOf(context) >= 2 && group.consumer(name) === undefined) {
    context.keyspace.commandId = STREAM_CHANGE.createconsumer;
    stream.save();
  }
  return group.see(name, context.nowMs);
}
