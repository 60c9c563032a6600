/** Runs an application as a workload: starts its instances, gives each two callers, injects their faults, and audits the result. */
import { type ErrorCode, QuoinError } from '../../src/base/errors.js';
import { onAbort } from '../../src/client/signals.js';
import type { SimulatedClient } from '../client.js';
import type { SeededRandom } from '../env/random.js';
import type { FinalRead, Workload } from '../workloads/workload.js';
import type { Application, ApplicationOperation } from './application.js';
import { ApplicationInstance } from './instance.js';
import type { ApplicationWorld } from './world.js';
import { DeliberateError } from './write-outcomes.js';

const CALLERS_PER_INSTANCE = 2;
const MAX_RESTART_MS = 300;
/** Pauses and cuts are often longer than a lease. */
const MAX_FAULT_MS = 3000;
const MAX_REPLY_DELAY_MS = 800;
const AUDIT_WITHIN_MS = 90_000;
/** No fault explains these errors. An application catches those that it expects. */
const UNEXPECTED_CODES: readonly ErrorCode[] = [
  'WRONG_ARGUMENTS',
  'WRONG_TYPE',
  'UNKNOWN_COMMAND',
  'NOT_SUPPORTED',
  'CROSS_SLOT',
  'CONDITION_FAILED',
  'LOCK_LOST',
  'CLOSED',
];

interface StartedInstance {
  readonly instance: ApplicationInstance;
  readonly operate: ApplicationOperation;
}

/** Runs `work` in the instance's process. Resolves to whether it has succeeded. */
async function runOperation(instance: ApplicationInstance, work: () => Promise<unknown>): Promise<boolean> {
  try {
    await instance.sleep(0);
    await work();
    return true;
  } catch (error) {
    const isExpected =
      error instanceof DeliberateError ||
      (error instanceof QuoinError && !UNEXPECTED_CODES.includes(error.code));
    if (!isExpected)
      instance.require(false, 'client errors', error instanceof Error ? `${error.stack}` : String(error));
    return false;
  }
}

/** Runs `work` on the healed cluster, where it must end in time. The instance ends with it. */
export function runAudit(
  world: ApplicationWorld,
  instance: ApplicationInstance,
  work: () => Promise<void>,
  done: (succeeded: boolean) => void,
): void {
  const deadline = world.cluster.later(AUDIT_WITHIN_MS, () =>
    world.fail('liveness', `the audit by ${instance.name} does not end`),
  );
  void runOperation(instance, work).then((succeeded) => {
    deadline.cancel();
    instance.kill();
    world.cluster.later(0, () => done(succeeded));
  });
}

export class ApplicationWorkload implements Workload {
  readonly name: string;
  operations = 0;
  readonly #world: ApplicationWorld;
  readonly #application: Application;
  readonly #random: SeededRandom;
  readonly #callers: SimulatedClient[] = [];
  readonly #slots: StartedInstance[] = [];
  readonly #instances: ApplicationInstance[] = [];

  constructor(name: string, world: ApplicationWorld, application: Application, random: SeededRandom) {
    this.name = name;
    this.#world = world;
    this.#application = application;
    this.#random = random;
  }

  get counters(): Readonly<Record<string, number>> {
    return this.#world.counters;
  }

  operate(client: SimulatedClient, done: () => void): void {
    if (this.operations++ === 0) this.#injectFaults(this.#random.fork('faults'));
    const { instance, operate } = this.#findInstance(client);
    const forget = onAbort(instance.death, () => client.later(client.random.float() * MAX_RESTART_MS, done));
    void runOperation(instance, () => operate(client.random)).then((isDone) => {
      if (!instance.isAlive) return;
      if (isDone) client.acknowledged++;
      forget();
      done();
    });
  }

  finalReads(): readonly FinalRead[] {
    return this.operations === 0 ? [] : [(_client, done) => this.#audit(done)];
  }

  check(): void {
    // The audit has checked everything.
  }

  killInstances(): void {
    for (const instance of this.#instances.splice(0)) instance.kill();
  }

  #createInstance(): ApplicationInstance {
    const name = `${this.name} ${this.#instances.length + 1}`;
    const instance = new ApplicationInstance(
      this.#world,
      name,
      this.#random.fork(`${name}/${this.#world.nowMs}`),
    );
    this.#instances.push(instance);
    return instance;
  }

  #findInstance(client: SimulatedClient): StartedInstance {
    if (!this.#callers.includes(client)) this.#callers.push(client);
    const slot = Math.floor(this.#callers.indexOf(client) / CALLERS_PER_INSTANCE);
    if (this.#slots[slot]?.instance.isAlive !== true) {
      const instance = this.#createInstance();
      this.#slots[slot] = { instance, operate: this.#application.start(instance) };
    }
    return this.#slots[slot];
  }

  #audit(done: (succeeded: boolean) => void): void {
    this.killInstances();
    const instance = this.#createInstance();
    const audit = async (): Promise<void> => {
      // A call that was given up may still take effect.
      while (this.#world.disturbances.hasOpenCalls) await instance.sleep(20);
      await this.#application.audit(instance);
    };
    runAudit(this.#world, instance, audit, done);
  }

  #injectFaults(random: SeededRandom): void {
    const { cluster, swarm } = this.#world;
    if (swarm.instanceFaultEveryMs === 0) return;
    cluster.later(random.exponential(swarm.instanceFaultEveryMs), () => {
      if (cluster.closing) return;
      const { instance } = random.pick(this.#slots);
      const strike = (): void => void cluster.later(0, () => this.#strike(instance, random));
      // Half of the faults are aimed at the moment at which a write is on its way.
      if (random.chance(0.5)) instance.connection.onNextWrite = strike;
      else strike();
      this.#injectFaults(random);
    });
  }

  #strike(instance: ApplicationInstance, random: SeededRandom): void {
    if (!instance.isAlive || this.#world.cluster.closing) return;
    const lastingMs = random.float() * MAX_FAULT_MS;
    const fault = random.pick(['kill', 'pause', 'cut', 'reset', 'delay'] as const);
    if (fault === 'kill') instance.crash();
    else if (fault === 'pause') instance.pause(lastingMs);
    else if (fault === 'delay')
      instance.connection.delayReplies(random.float() * MAX_REPLY_DELAY_MS, lastingMs);
    else instance.connection.cut(fault === 'cut' ? lastingMs : 0);
    this.#world.count('instanceFaults');
  }
}
