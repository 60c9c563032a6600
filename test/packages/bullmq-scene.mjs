/** A queue of BullMQ for one case, with its workers and events. All are closed when the program is over. */
import { setTimeout as sleep } from 'node:timers/promises';
import Bull from 'bull';

/** `BULLMQ_PACKAGE=bullmq-5` selects the previous major version. */
const { FlowProducer, Queue, QueueEvents, Worker } = await import(process.env.BULLMQ_PACKAGE ?? 'bullmq');

/** A busy machine adds this number of jobs within the time-out of a request. */
const BULK_JOBS = 200;
const LOOK_EVERY_MS = 25;
const PATIENCE_MS = 250_000;
/**
 * Neither timer fires during a case. A worker that polls would hide a missed wake-up. A renewal of a lock that crosses the end of
 * its job makes BullMQ emit an error, on Redis too, and a busy machine stretches a job until the first renewal.
 */
const WORKER_TIMERS = { drainDelay: 600, lockDuration: 3_600_000 };

/** Waits until `read` gives something true. */
export async function until(what, read) {
  const deadlineMs = performance.now() + PATIENCE_MS;
  while (!(await read())) {
    if (performance.now() > deadlineMs) throw new Error(`waited in vain until ${what}`);
    await sleep(LOOK_EVERY_MS);
  }
}

export class Scene {
  #place;
  #options;
  /** Errors that BullMQ has only emitted. */
  errors = [];
  /** ioredis repeats its unanswered calls on each new connection, which can add a job twice or leave one locked. */
  reconnections = 0;

  constructor(place, number) {
    this.#place = place;
    this.name = `${place.name.replace(':', '-')}-${number}`;
    this.redis = place.ioredis({ maxRetriesPerRequest: null });
    this.redis.on('reconnecting', () => this.reconnections++);
    this.#options = { connection: this.redis };
    this.queue = this.otherQueue(this.name);
  }

  #keep(part) {
    part.on('error', (error) => this.errors.push(error));
    this.#place.atEnd(() => part.close(true));
    return part;
  }

  otherQueue(name, options = {}) {
    return this.#keep(new Queue(name, { ...this.#options, ...options }));
  }

  /** Without `work` the case takes the jobs by itself. */
  worker(work, options = {}, name = this.name) {
    return this.#keep(new Worker(name, work, { ...this.#options, ...WORKER_TIMERS, ...options }));
  }

  /** They begin with the first event of the queue. */
  events(options = {}) {
    return this.#keep(new QueueEvents(this.name, { ...this.#options, lastEventId: '0', ...options }));
  }

  /** A queue of BullMQ's predecessor. */
  bullQueue(settings = {}, place = this.#place) {
    return this.#keep(new Bull(`${this.name}-bull`, { redis: place.options, settings }));
  }

  /** Bull's `empty` sends KEYS, which an application's user may not. */
  emptyBullQueue() {
    return this.bullQueue({}, this.#place.withExtraRights()).empty();
  }

  flows() {
    return this.#keep(new FlowProducer(this.#options));
  }

  /** Adds jobs whose data are their numbers. `optionsOf` gets that number. */
  async add(count, optionsOf = () => ({})) {
    const jobs = Array.from({ length: count }, (_, data) => ({ name: 'job', data, opts: optionsOf(data) }));
    const added = [];
    while (jobs.length > 0) added.push(...(await this.queue.addBulk(jobs.splice(0, BULK_JOBS))));
    return added;
  }

  async untilCount(state, count, queue = this.queue) {
    try {
      await until(
        `${count} jobs are ${state}`,
        async () => (await queue.getJobCountByTypes(state)) === count,
      );
    } catch (cause) {
      const counts = JSON.stringify(await queue.getJobCounts());
      throw new Error(`${cause.message}: ${counts} after ${this.reconnections} reconnections`, { cause });
    }
  }

  countWorkers() {
    return this.otherQueue(this.name, {
      connection: this.#place.withExtraRights().ioredis(),
    }).getWorkersCount();
  }

  keys() {
    return this.#place.withExtraRights().ioredis().keys(`bull:${this.name}:*`);
  }
}
