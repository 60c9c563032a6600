/** The applications of a run. They use the bucket `default`, whose keys must live together. */
import { EMITTED_WARNINGS } from '../../src/client/known-options.js';
import type { SeededRandom } from '../env/random.js';
import { settlePromises } from '../env/scheduler.js';
import { patchHidden } from '../patch.js';
import type { WorkloadClients } from '../workloads/workload.js';
import { ApplicationWorkload } from './application-workload.js';
import { JobApplication } from './jobs.js';
import { LedgerApplication } from './ledger.js';
import { LockApplication } from './locks.js';
import { OrderedJobApplication } from './ordered-jobs.js';
import { ScheduleApplication } from './schedules.js';
import { TableApplication } from './tables.js';
import { COLLECTION_TOURS } from './tours/collections.js';
import { JOB_TOURS } from './tours/jobs.js';
import { LOCK_TOURS, SCHEDULE_TOURS } from './tours/locks.js';
import { ROW_TOURS } from './tours/rows.js';
import { TABLE_TOURS } from './tours/tables.js';
import { TourWorkload } from './tours/tour-workload.js';
import { TRANSACTION_TOURS } from './tours/transactions.js';
import { WORKER_TOURS } from './tours/workers.js';
import { TransactionApplication } from './transactions.js';
import { type ApplicationSetting, ApplicationWorld } from './world.js';
import { DeliberateError } from './write-outcomes.js';

const APPLICATIONS = [
  ['transactions', 'transactionCallers', TransactionApplication, [TRANSACTION_TOURS, COLLECTION_TOURS]],
  ['tables', 'tableCallers', TableApplication, [TABLE_TOURS, ROW_TOURS]],
  ['ledger', 'ledgerCallers', LedgerApplication, []],
  ['jobs', 'jobCallers', JobApplication, [JOB_TOURS, WORKER_TOURS]],
  ['ordered jobs', 'orderedJobCallers', OrderedJobApplication, []],
  ['held locks', 'lockCallers', LockApplication, [LOCK_TOURS]],
  ['schedules', 'scheduleCallers', ScheduleApplication, [SCHEDULE_TOURS]],
] as const;

export class Applications {
  readonly workloads: (WorkloadClients & { readonly workload: ApplicationWorkload | TourWorkload })[];
  readonly #warnings: string[] = [];

  /** A run that seeks a planted bug takes only the tour of `soughtChecker`. */
  constructor(setting: ApplicationSetting, random: SeededRandom, soughtChecker: string | undefined) {
    const { swarm } = setting;
    const drawn = APPLICATIONS.filter(([, callers]) => swarm[callers] > 0);
    this.workloads = drawn.map(([name, callers, Program]) => {
      const world = new ApplicationWorld(setting);
      const workload = new ApplicationWorkload(name, world, new Program(world), random.fork(name));
      return { workload, clients: swarm[callers] };
    });
    const scripts = drawn
      .flatMap(([, , , tours]) => tours.flatMap((some) => Object.entries(some)))
      .filter(([checker]) => soughtChecker === undefined || checker === soughtChecker)
      .filter(([checker]) => random.fork(checker).chance(swarm.tourRate));
    if (scripts.length === 0) return;
    const world = new ApplicationWorld(setting);
    this.workloads.push({
      workload: new TourWorkload(world, scripts, this.#warnings, random.fork('tours')),
      clients: 0,
    });
  }

  /** Resolves when the promises that an event has woken have run. The client's chains of promises are of any length. */
  settle(): Promise<void> {
    return this.workloads.length === 0 ? Promise.resolve() : settlePromises();
  }

  /** Collects the client's warnings, as if the process had emitted none before. Returns the function that ends all instances. */
  observe(): () => void {
    if (this.workloads.length === 0) return () => {};
    const earlier = [...EMITTED_WARNINGS];
    EMITTED_WARNINGS.clear();
    const undo = patchHidden(process, 'emitWarning', (_process, args, next) =>
      args[1] === 'QuoinWarning' || args[0] instanceof DeliberateError
        ? this.#warnings.push(String(args[0]))
        : next(args),
    );
    return () => {
      for (const { workload } of this.workloads) workload.killInstances();
      undo();
      EMITTED_WARNINGS.clear();
      for (const message of earlier) EMITTED_WARNINGS.add(message);
    };
  }
}
