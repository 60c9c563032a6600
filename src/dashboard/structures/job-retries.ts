/** Retries the dead jobs of the queue that is open. */
import { signal } from '@preact/signals';
import { retryAllDeadJobs, retryDeadJob } from '../../client/inspection/queues.js';
import { Action } from '../action.js';
import { openPageBucket } from './page-client.js';
import { formatAmount, type StructureProps } from './parts.js';

export class JobRetries {
  readonly action = new Action();
  /** `retryAll` takes a confirmation, since the jobs' effects cannot be undone. It stops when the state is no longer `running`. */
  readonly state = signal<'idle' | 'confirming' | 'running'>('idle');
  /** This rises after each action, so that the view reads the queue again. */
  readonly revision = signal(0);
  readonly #queue: StructureProps;

  constructor(queue: StructureProps) {
    this.#queue = queue;
  }

  async retry(id: string): Promise<void> {
    const { bucket, name } = this.#queue;
    await this.action.attempt(async () => {
      if (await retryDeadJob(openPageBucket(bucket), name, id)) return 'Retried 1 job.';
      throw new Error('This job has already been retried or deleted.');
    });
    this.revision.value++;
  }

  async retryAll(): Promise<void> {
    const { bucket, name } = this.#queue;
    this.state.value = 'running';
    await this.action.attempt(async () => {
      let count = 0;
      for await (count of retryAllDeadJobs(openPageBucket(bucket), name)) {
        if (this.state.value !== 'running') break;
        this.action.outcome.value = {
          isFailure: false,
          text: `${formatAmount(count, 'job')} so far. Keep this view open.`,
        };
      }
      return `Retried ${formatAmount(count, 'job')}.`;
    });
    this.stop();
    this.revision.value++;
  }

  stop(): void {
    this.state.value = 'idle';
  }
}
