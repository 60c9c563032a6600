/** A bucket of a fake embedded node, in virtual time. */
import { onTestFinished } from 'vitest';
import { BucketHandle } from '../../../src/client/bucket/bucket-handle.js';
import { SYSTEM_CLOCK } from '../../../src/client/timers.js';
import { WorkerTransport } from '../../../src/embed/worker-transport.js';
import { embeddedCaller } from '../bucket-ways.js';
import { FakeStore } from '../fake-store.js';
import { createFakeCluster } from './fake-node.js';
import { settle, useVirtualTime } from './virtual-time.js';

/** `connect` returns a handle of another client. `closing` closes all of them. */
export function openTimedBucket() {
  useVirtualTime();
  const store = new FakeStore();
  const caller = embeddedCaller(createFakeCluster(1, store)[0]!);
  // With a runtime of its own, a test leaves no reserved key to the next.
  const clock = { ...SYSTEM_CLOCK, runtime: { ...SYSTEM_CLOCK.runtime } };
  const closing = new AbortController();
  onTestFinished(() => {
    closing.abort();
    return settle();
  });
  const connect = (name = 'default') =>
    new BucketHandle(new WorkerTransport(name, caller, clock, closing.signal));
  return { store, closing, connect, bucket: connect() };
}
