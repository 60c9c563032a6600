/** The store that one call of `open` returns for a directory. Closing it ends its own work, and leaves other stores on its node alone. */
import { QuoinError } from '../base/errors.js';
import { LIMITS } from '../base/limits.js';
import { checkBucketName } from '../client/bucket/arguments.js';
import { BucketHandle } from '../client/bucket/bucket-handle.js';
import { Computations } from '../client/bucket/computations.js';
import { ClientChannels } from '../client/channels/channels.js';
import { NearCaches } from '../client/near-cache/near-caches.js';
import { unlessAborted } from '../client/signals.js';
import { createBucketTogether, type Store } from '../client/store.js';
import { SYSTEM_CLOCK } from '../client/timers.js';
import type { NodeConfiguration } from '../config/types.js';
import { EmbeddedChannelConnector } from './channel-connector.js';
import { LEAVE_LOCK_QUEUE, WAIT_UNTIL_READY, WATCH } from './packet.js';
import type { NodeReference } from './shared-nodes.js';
import { type CallSender, WorkerTransport } from './worker-transport.js';

export function createDirectoryStore(
  reference: NodeReference,
  security: NodeConfiguration['security'],
): Store {
  const { node } = reference;
  const closing = new AbortController();
  const { signal } = closing;
  const channels = new ClientChannels(
    new EmbeddedChannelConnector([node], security),
    LIMITS.requestTimeoutMs,
  );
  const computations = new Computations();
  const nearCaches = new NearCaches();
  let closed: Promise<void> | undefined;

  const send: CallSender = (name, command, args, quorum, callSignal) => {
    // A lock is still released, so that the other stores need not wait for its lease.
    if (signal.aborted && command !== LEAVE_LOCK_QUEUE) return Promise.reject(signal.reason as Error);
    const result = node.call(name, command, args, quorum, callSignal);
    return command === WATCH || command === WAIT_UNTIL_READY ? unlessAborted(result, signal) : result;
  };
  const bucket: Store['bucket'] = (name = 'default', options = {}) => {
    const transport = new WorkerTransport(checkBucketName(name), send, SYSTEM_CLOCK, signal);
    return nearCaches.getHandle(new BucketHandle(transport, computations), options);
  };
  const close = (): Promise<void> => {
    closing.abort(new QuoinError('CLOSED', 'the store was closed'));
    channels.close();
    nearCaches.clear();
    closed ??= reference.release();
    return closed;
  };
  return {
    url: node.url,
    bucket,
    createBucket: async (policy, options) => {
      signal.throwIfAborted();
      return bucket((await createBucketTogether(node, policy, options)).name);
    },
    publish: (channel, message, options) => channels.publish(channel, message, options),
    subscribe: (channel, options) => channels.subscribe(channel, options),
    close,
    [Symbol.asyncDispose]: close,
  };
}
