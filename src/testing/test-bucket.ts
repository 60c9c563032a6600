/** The handle of a test store's bucket. Its calls and its clock follow the current generation. */
import type { BucketHandle } from '../client/bucket/bucket-handle.js';
import { ResettableBucket } from '../client/bucket/resettable-bucket.js';
import { type ApplicationClock, REAL_RUNTIME } from '../client/timers.js';
import { WorkerTransport } from '../embed/worker-transport.js';
import type { Generation } from './generation.js';

export class TestBucket extends ResettableBucket {
  readonly #current: () => Generation;
  readonly #nodeId: string | undefined;

  constructor(name: string, nodeId: string | undefined, current: () => Generation) {
    const clock: ApplicationClock = {
      wallMs: () => current().clock.wallMs(),
      monotonicMs: () => current().clock.monotonicMs(),
      startTimer: (delayMs, callback) => current().clock.startTimer(delayMs, callback),
      runtime: REAL_RUNTIME,
    };
    super(new WorkerTransport(name, (...call) => current().call(nodeId, ...call), clock));
    this.#current = current;
    this.#nodeId = nodeId;
  }

  protected get bound(): BucketHandle {
    return this.#current().bucket(this.name, this.#nodeId);
  }

  protected get resetting(): AbortSignal {
    return this.#current().ended;
  }
}
