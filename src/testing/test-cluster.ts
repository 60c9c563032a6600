/**
 * A test cluster as the test holds it; a test store is one with a single node.
 *
 * Invariant: resets, jumps of the clock and faults take effect one after the other, in the order of their calls.
 */

import { QuoinError } from '../base/errors.js';
import { VERSION_EPOCH_MS, VERSIONS_PER_MS } from '../base/eventual-version.js';
import { checkBucketName } from '../client/bucket/arguments.js';
import type { Bucket, Bytes, CallOptions } from '../client/bucket/bucket.js';
import { type BucketOptions, createBucketTogether, toPolicyJson } from '../client/bucket/create-bucket.js';
import type { SubscribeOptions, Subscription } from '../client/channels/subscription.js';
import type { Substitution } from '../client/lazy/substitution.js';
import { NearCaches } from '../client/near-cache/near-caches.js';
import type { HandleOptions } from '../client/near-cache/options.js';
import { unlessAborted } from '../client/signals.js';
import { callOutside } from '../client/transactions/outer-calls.js';
import { Generation } from './generation.js';
import type { TestPorts } from './protocol.js';
import { TestBucket } from './test-bucket.js';
import type { TestThread } from './test-thread.js';
import type { TestClock, TestCluster, TestNode } from './types.js';

const YEAR_MS = 365 * 86_400_000;
/** Versions begin with the time, and must stay below 2^53. */
const LATEST_TIME_MS = VERSION_EPOCH_MS + Math.floor(Number.MAX_SAFE_INTEGER / VERSIONS_PER_MS) - YEAR_MS;

const toUrl = (port: number): string => `redis://127.0.0.1:${port}`;

export class RunningTestCluster implements TestCluster {
  readonly url: string;
  readonly httpUrl: string;
  readonly nodes: readonly TestNode[];
  readonly clock: TestClock = {
    now: () => this.#generation.clock.wallMs(),
    advance: (durationMs) => this.#inOrder(() => this.#advance(durationMs)),
  };
  readonly #thread: TestThread;
  readonly #ports: TestPorts;
  /** The near caches, keyed by the id of the node that the handles use. */
  readonly #nearCaches = new Map<string | undefined, NearCaches>();
  /** This is set if a `Quoin` uses the store. */
  readonly #substitution: Substitution | undefined;
  #generation: Generation;
  #previous: Promise<unknown> = Promise.resolve();

  constructor(thread: TestThread, ports: TestPorts, substitution?: Substitution) {
    this.#substitution = substitution;
    this.#thread = thread;
    this.#ports = ports;
    this.#generation = new Generation(thread, ports);
    this.url = toUrl(ports.any);
    this.httpUrl = `http://127.0.0.1:${ports.http}`;
    this.nodes = Object.entries(ports.byNode).map(([id, port]) => ({
      id,
      url: toUrl(port),
      bucket: (name, options) => this.#bucket(id, name, options),
    }));
  }

  bucket(name?: string, options?: HandleOptions): Bucket {
    return this.#bucket(undefined, name, options);
  }

  async createBucket(policy: BucketOptions, options?: CallOptions): Promise<Bucket> {
    await createBucketTogether(policy, options, (wanted, signal) => {
      const plain = toPolicyJson(wanted);
      // A killed node would never respond, so this is serialized with the injected faults.
      const creating = this.#inOrder(async () => {
        signal?.throwIfAborted();
        await this.#thread.send({ kind: 'create-bucket', node: this.#generation.node().id, policy: plain });
      });
      return signal === undefined ? creating : unlessAborted(creating, signal);
    });
    return this.bucket(policy.name);
  }

  outside<Result>(work: () => Result): Result {
    return callOutside(work);
  }

  publish(channel: string, message: Bytes, options?: CallOptions): Promise<number> {
    return this.#generation.channels.publish(channel, message, options);
  }

  subscribe(channel: string, options?: SubscribeOptions): Subscription {
    return this.#generation.channels.subscribe(channel, options);
  }

  reset(): Promise<void> {
    return this.#inOrder(async () => {
      this.#substitution?.reset();
      this.#generation.end('the test store was reset');
      await this.#thread.send({ kind: 'reset' });
      this.#clearNearCaches();
      this.#generation = new Generation(this.#thread, this.#ports);
    });
  }

  async close(): Promise<void> {
    this.#substitution?.stop();
    this.#generation.end('the test store was stopped');
    this.#clearNearCaches();
    await this.#thread.stop();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  leader(): Promise<string> {
    return this.#inOrder(async () => (await this.#thread.send({ kind: 'leader' })) as string);
  }

  kill(id: string): Promise<void> {
    return this.#inOrder(async () => {
      this.#thread.disconnect(this.#checkId(id), `node ${id} was killed`);
      await this.#thread.send({ kind: 'kill', node: id });
    });
  }

  restart(id: string): Promise<void> {
    return this.#inOrder(async () => {
      this.#thread.disconnect(this.#checkId(id), `node ${id} is restarting`);
      await this.#thread.send({ kind: 'restart', node: id });
      this.#generation.nodes.set(id, this.#thread.connect(id));
    });
  }

  isolate(id: string): Promise<void> {
    return this.#inOrder(async () => {
      this.#generation.isolated.add(this.#checkId(id));
      await this.#thread.send({ kind: 'isolate', node: id });
    });
  }

  heal(): Promise<void> {
    return this.#inOrder(async () => {
      await this.#thread.send({ kind: 'heal' });
      this.#generation.isolated.clear();
    });
  }

  #bucket(nodeId: string | undefined, name = 'default', options?: HandleOptions): Bucket {
    const nearCaches = this.#nearCaches.get(nodeId) ?? new NearCaches();
    this.#nearCaches.set(nodeId, nearCaches);
    return nearCaches.getHandle(
      new TestBucket(checkBucketName(name), nodeId, () => this.#generation),
      options,
    );
  }

  async #advance(durationMs: number): Promise<void> {
    if (!Number.isFinite(durationMs) || durationMs < 0)
      throw new QuoinError(
        'WRONG_ARGUMENTS',
        `the clock advances by 0 or more milliseconds, not by ${durationMs}`,
      );
    if (this.clock.now() + durationMs > LATEST_TIME_MS)
      throw new QuoinError(
        'WRONG_ARGUMENTS',
        `the clock cannot pass ${new Date(LATEST_TIME_MS).toISOString()}`,
      );
    await this.#generation.advance(durationMs);
    this.#clearNearCaches();
  }

  #clearNearCaches(): void {
    for (const nearCaches of this.#nearCaches.values()) nearCaches.clear();
    this.#substitution?.clearNearCaches();
  }

  #checkId(id: string): string {
    const ids = this.nodes.map((node) => node.id);
    if (ids.includes(id)) return id;
    throw new QuoinError('WRONG_ARGUMENTS', `no node '${id}'; the test cluster has ${ids.join(', ')}`);
  }

  #inOrder<Result>(work: () => Promise<Result>): Promise<Result> {
    const result = this.#previous.then(work);
    this.#previous = result.catch(() => undefined);
    // A jump of the clock also waits for the replies to aborted calls, which no longer keep the process alive.
    return this.#thread.hold?.during(result) ?? result;
  }
}
