/** A queue with `orderedBy`, to which each instance adds jobs, and on which each has a worker (`docs/develop/jobs.md`). */
import { InvariantViolation } from '../../src/base/errors.js';
import { RetryJobError } from '../../src/client/queues/retry-job-error.js';
import type { JobQueue, QueueWorker, RunningJob } from '../../src/client/queues/types.js';
import type { SeededRandom } from '../env/random.js';
import { type Application, type ApplicationOperation, collectValues, createSchema } from './application.js';
import type { ApplicationInstance } from './instance.js';
import type { ApplicationWorld } from './world.js';
import { DeliberateError, WriteOutcomes } from './write-outcomes.js';

const KEYS = ['a', 'b', 'c'];
const KINDS = ['quick', 'quick', 'returning', 'flaky', 'postponed', 'doomed'] as const;
const POLICY = { attempts: 2, backoffMs: 30, leaseMs: 1000 };
const RETRY_DELAY_MS = 50;
/** Producers pause while this many jobs may be waiting, since the audit has to run those of a key one after the other. */
const MAX_BACKLOG = 12;
const DRAINED_WITHIN_MS = 45_000;
/** The lists to which the transactions of `add` and of `complete` write, so they have the order of those commits. */
const [ADDED, COMPLETED] = ['app:ordered:added', 'app:ordered:completed'];

interface OrderedValue {
  readonly key: string;
  readonly kind: (typeof KINDS)[number];
}

interface OrderedJob extends OrderedValue {
  starts: number;
  isRetried: boolean;
  mayBeDeleted: boolean;
  /** Whether the job has ended, or its `add` has failed. */
  isSettled: boolean;
}

type OrderedQueue = JobQueue<OrderedValue>;

function declareQueue({ bucket }: ApplicationInstance, hasOption = true): OrderedQueue {
  const schema = createSchema<OrderedValue>((value) => value);
  return bucket.queue('events', schema, { ...POLICY, orderedBy: hasOption ? 'key' : undefined });
}

export class OrderedJobApplication implements Application {
  readonly #world: ApplicationWorld;
  readonly #adds = new WriteOutcomes('job order');
  readonly #jobs = new Map<string, OrderedJob>();
  /** The ids in the order of their first starts. */
  readonly #started: string[] = [];

  constructor(world: ApplicationWorld) {
    this.#world = world;
  }

  start(instance: ApplicationInstance): ApplicationOperation {
    const queue = declareQueue(instance);
    // A worker keeps the order also while its own declaration lacks the option.
    this.#startWorker(instance, declareQueue(instance, instance.random.chance(0.7)));
    return async (random) => {
      const waiting = [...this.#jobs].filter(([, { isSettled }]) => !isSettled);
      const choice = random.float();
      if (choice < 0.05 && waiting.length > 0) await this.#delete(queue, ...random.pick(waiting));
      else if (choice < 0.25 || waiting.length >= MAX_BACKLOG) await this.#retryDead(instance, queue);
      else await this.#add(instance, queue, random);
    };
  }

  async audit(instance: ApplicationInstance): Promise<void> {
    const { bucket } = instance;
    const queue = declareQueue(instance);
    const worker = this.#startWorker(instance, queue);
    for (const untilMs = this.#world.nowMs + DRAINED_WITHIN_MS; ;) {
      await this.#retryDead(instance, queue);
      // The keys of the jobs, their links and the last ids lie between these two.
      const left = await collectValues(
        bucket.entries({ from: 'queue:events:ordered:job:', to: 'queue:events:ordered:m' }),
      );
      const counts = left.length === 0 ? Object.values(await queue.counts()) : [];
      if (left.length === 0 && counts.every((count) => count === 0)) break;
      if (this.#world.nowMs > untilMs)
        return instance.require(false, 'job order', `the queue keeps ${left.join()} ${counts.join()}`);
      await instance.sleep(200);
    }
    await worker.stop({ waitMs: 0 });
    this.#verify(instance, await bucket.list(ADDED).slice(), await bucket.list(COMPLETED).slice());
  }

  #verify(instance: ApplicationInstance, added: readonly string[], completed: readonly string[]): void {
    this.#adds.verify(instance, added);
    for (const key of KEYS) {
      // A job that is deleted while it runs may start its handler after its successor.
      const select = (ids: readonly string[]): string[] =>
        ids.filter((id) => this.#jobs.get(id)!.key === key && !this.#jobs.get(id)!.mayBeDeleted);
      const expected = select(added);
      const withCommit = expected.filter((id) => this.#jobs.get(id)!.kind !== 'returning');
      for (const [what, found, wanted] of [
        ['start', select(this.#started), expected],
        ['complete', select(completed), withCommit],
      ] as const)
        instance.require(
          found.join() === wanted.join(),
          'job order',
          `the jobs of key ${key} ${what} as ${found.join()}, not as ${wanted.join()}`,
        );
      if (expected.length > 1) this.#world.count('checkedJobOrders');
    }
  }

  async #add(instance: ApplicationInstance, queue: OrderedQueue, random: SeededRandom): Promise<void> {
    const id = this.#adds.createId();
    const value = { key: random.pick(KEYS), kind: random.pick(KINDS) };
    const job = { ...value, starts: 0, isRetried: false, mayBeDeleted: false, isSettled: false };
    this.#jobs.set(id, job);
    const adding = instance.bucket.transaction(async (tx) => {
      await tx.queue(queue).add(value, { id });
      tx.list(ADDED).push(id);
    });
    try {
      await this.#adds.track(instance, id, adding);
    } catch (error) {
      job.isSettled = true;
      throw error;
    }
  }

  async #delete(queue: OrderedQueue, id: string, job: OrderedJob): Promise<void> {
    job.mayBeDeleted = true;
    await queue.delete(id);
    job.isSettled = true;
  }

  async #retryDead(instance: ApplicationInstance, queue: OrderedQueue): Promise<void> {
    await instance.sleep(50);
    for await (const { id } of queue.dead()) {
      this.#jobs.get(id)!.isRetried = true;
      await queue.retry(id);
    }
  }

  #startWorker(instance: ApplicationInstance, queue: OrderedQueue): QueueWorker {
    const onError = (error: Error): void => {
      const isDefect = error instanceof InvariantViolation || error instanceof TypeError;
      instance.require(!isDefect, 'client errors', `${error.stack}`);
    };
    return queue.work((job) => this.#handle(instance, job), { concurrency: KEYS.length, onError });
  }

  async #handle(instance: ApplicationInstance, { id, complete }: RunningJob<OrderedValue>): Promise<void> {
    instance.death.throwIfAborted();
    const job = this.#jobs.get(id)!;
    const starts = ++job.starts;
    if (starts === 1) this.#started.push(id);
    await instance.sleep(instance.random.exponential(10));
    if ((job.kind === 'flaky' && starts === 1) || (job.kind === 'doomed' && !job.isRetried))
      throw new DeliberateError('the handler fails');
    if (job.kind === 'postponed' && starts <= POLICY.attempts)
      throw new RetryJobError('the handler waits', { delayMs: RETRY_DELAY_MS });
    if (job.kind !== 'returning') await complete((tx) => tx.list(COMPLETED).push(id));
    job.isSettled = true;
  }
}
