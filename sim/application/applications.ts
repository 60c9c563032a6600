/** The applications of a run. They use the bucket `default`, whose keys must live together. */
import type { SeededRandom } from '../env/random.js';
import { patchHidden } from '../patch.js';
import type { WorkloadClients } from '../workloads/workload.js';
import { ApplicationWorkload } from './application-workload.js';
import { JobApplication } from './jobs.js';
import { LockApplication } from './locks.js';
import { ScheduleApplication } from './schedules.js';
import { TableApplication } from './tables.js';
import { TransactionApplication } from './transactions.js';
import { type ApplicationSetting, ApplicationWorld } from './world.js';

const APPLICATIONS = [
  ['transactions', 'transactionCallers', TransactionApplication],
  ['tables', 'tableCallers', TableApplication],
  ['jobs', 'jobCallers', JobApplication],
  ['held locks', 'lockCallers', LockApplication],
  ['schedules', 'scheduleCallers', ScheduleApplication],
] as const;

export class Applications {
  readonly workloads: readonly (WorkloadClients & { readonly workload: ApplicationWorkload })[];

  constructor(setting: ApplicationSetting, random: SeededRandom) {
    const drawn = APPLICATIONS.filter(([, callers]) => setting.swarm[callers] > 0);
    this.workloads = drawn.map(([name, callers, Program]) => {
      const world = new ApplicationWorld(setting);
      const workload = new ApplicationWorkload(name, world, new Program(world), random.fork(name));
      return { workload, clients: setting.swarm[callers] };
    });
  }

  /** Resolves when the promises that an event has woken have run. The client's chains of promises are of any length. */
  settle(): Promise<void> {
    if (this.workloads.length === 0) return Promise.resolve();
    // oxlint-disable-next-line no-restricted-properties -- A tick that a promise schedules runs when no other promise is ready.
    return new Promise((resolve) => void Promise.resolve().then(() => process.nextTick(resolve)));
  }

  /** Hides the client's warnings, as of stale rows. Returns the function that ends all instances. */
  observe(): () => void {
    const undo = patchHidden(process, 'emitWarning', (_process, args, next) =>
      args[1] === 'QuoinWarning' && this.workloads.length > 0 ? undefined : next(args),
    );
    return () => {
      for (const { workload } of this.workloads) workload.killInstances();
      undo();
    };
  }
}
