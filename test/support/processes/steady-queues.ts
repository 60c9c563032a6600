/** BullMQ at work while nodes come and go. The queues are in `test/packages/run-bullmq-update.mjs`, where the package is installed. */
import { join } from 'node:path';
import { expect } from 'vitest';
import { type RunningProcess, startProcess } from '../../../bench/support/processes.js';
import { installPackages, PACKAGES_FOLDER } from '../../../bench/support/redis-packages.js';
import { waitFor } from '../../../bench/support/wait.js';
import { TIMEOUT_MS } from './fleet.js';

/** As many as there are kinds of jobs. */
const JOBS_TO_AWAIT = 4;

export class SteadyQueues {
  readonly #program: RunningProcess;
  #completed = 0;
  #hasEnded = false;

  private constructor(program: RunningProcess) {
    this.#program = program;
    program.onLine((line) => {
      if (line === 'completed') this.#completed++;
    });
    void program.exited.then(() => {
      this.#hasEnded = true;
    });
  }

  /** The keys of the bucket `default` must live together. Each address is `user:password@host:port`. */
  static async start(
    route: 'node' | 'HAProxy' | 'Sentinel',
    ...addresses: readonly string[]
  ): Promise<SteadyQueues> {
    await installPackages();
    const path = join(PACKAGES_FOLDER, 'run-bullmq-update.mjs');
    return new SteadyQueues(await startProcess(process.execPath, [path, route, ...addresses]));
  }

  /** Adds a queue whose jobs stay active, waiting or delayed until `check`. */
  async park(name: string): Promise<void> {
    this.#program.write(`park ${name}\n`);
    await this.#program.line((line) => line === `parked ${name}`, TIMEOUT_MS);
  }

  /** Resolves when further jobs have completed. Rejects if a call has failed. */
  async untilWorking(): Promise<void> {
    const wanted = this.#completed + JOBS_TO_AWAIT;
    const isDone = (): true | undefined => this.#hasEnded || this.#completed >= wanted || undefined;
    await waitFor('jobs to complete', TIMEOUT_MS, isDone);
    expect(this.#hasEnded, this.#program.output()).toBe(false);
  }

  /** Ends the load. Rejects unless all calls have succeeded and each job has completed once. */
  async check(): Promise<void> {
    this.#program.write('finish\n');
    expect(await this.#program.exited, this.#program.output()).toBe(0);
  }

  stop(): Promise<void> {
    return this.#program.stop();
  }
}
