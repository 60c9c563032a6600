/** Consumers that XREADGROUP, XCLAIM and XAUTOCLAIM create implicitly. */
import { notesNewConsumers, tracksActiveTime } from '../../base/legacy/entry-rules.js';
import { getLevel } from '../../base/levels.js';
import type { Stream } from '../../types/stream/stream.js';
import { type Consumer, NEVER_ACTIVE, type StreamGroup } from '../../types/stream/stream-group.js';
import type { ExecutionContext } from '../definition.js';
import { STREAM_CHANGE } from './events.js';

/**
 * Records that a consumer was seen. From level 2 on, creating one counts as a change of the key, as with XGROUP CREATECONSUMER,
 * so that it emits a keyspace event.
 */
export function touchConsumer(
  context: ExecutionContext,
  stream: Stream,
  group: StreamGroup,
  name: Buffer,
  { isActive = true } = {},
): Consumer {
  if (notesNewConsumers(getLevel(context)) && group.consumer(name) === undefined) {
    context.keyspace.commandId = STREAM_CHANGE.createconsumer;
    stream.save();
  }
  const { nowMs } = context;
  if (isActive || !tracksActiveTime(getLevel(context))) return group.touchConsumer(name, nowMs, nowMs);
  return group.touchConsumer(name, nowMs, group.consumer(name)?.activeAtMs ?? NEVER_ACTIVE);
}
