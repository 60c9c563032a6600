/** The `Env` of one simulated node: its machine (disk and clock, which outlive the process) and one incarnation of its process. */
import type { Env, PulseOptions, PulseThread } from '../../src/env/env.js';
import { addressOfNode } from './addresses.js';
import { MachineClock, SimulatedClock } from './clock.js';
import { type DiskFaults, SimulatedDisk } from './disk.js';
import type { CrashMode } from './inode.js';
import type { SimulatedFabric } from './network.js';
import { simulatePulseThread } from './pulse-thread.js';
import type { SeededRandom } from './random.js';
import { type Scheduler, SimulatedProcess } from './scheduler.js';
import { SimulatedWatchdog } from './watchdog.js';

export interface MachineOptions {
  readonly node: number;
  readonly scheduler: Scheduler;
  readonly fabric: SimulatedFabric;
  readonly random: SeededRandom;
  readonly diskFaults: DiskFaults;
  readonly clockSkewMs: number;
  /** Monotonic milliseconds per virtual millisecond. */
  readonly clockRate: number;
}

/** A machine that moves uses the next port. */
const FIRST_PORT = 9001;
const PORTS = 100;

/** A machine keeps its disk and its clock while processes start and end on it. */
export class SimulatedMachine {
  readonly node: number;
  readonly disk: SimulatedDisk;
  readonly clock: MachineClock;
  readonly #scheduler: Scheduler;
  readonly #fabric: SimulatedFabric;
  readonly #random: SeededRandom;
  #lives = 0;
  #moves = 0;
  #process: SimulatedProcess | undefined;

  constructor(options: MachineOptions) {
    this.node = options.node;
    this.#scheduler = options.scheduler;
    this.#fabric = options.fabric;
    this.#random = options.random.fork(`machine-${options.node}`);
    this.disk = new SimulatedDisk(options.scheduler, this.#random.fork('disk'), options.diskFaults);
    this.clock = new MachineClock(options.clockSkewMs, options.clockRate, this.#random.integer(1e9));
  }

  /** The address at which peers find the machine. */
  get address(): string {
    return addressOfNode(this.node, FIRST_PORT + this.#moves);
  }

  /** Lets the next process listen at another address. */
  move(): void {
    this.#moves = (this.#moves + 1) % PORTS;
  }

  /** The process that runs now, if any. */
  get process(): SimulatedProcess | undefined {
    return this.#process;
  }

  /** Starts a process. The previous one must have been killed. */
  start(): { readonly process: SimulatedProcess; readonly env: Env } {
    if (this.#process !== undefined) throw new Error(`node ${this.node} runs already`);
    const process = new SimulatedProcess(this.node, this.#scheduler);
    this.#process = process;
    const random = this.#random.fork(`life-${this.#lives++}`);
    const clock = new SimulatedClock(this.#scheduler, this.clock, process, random.fork('clock'));
    return {
      process,
      env: {
        clock,
        watchdog: new SimulatedWatchdog(this.#scheduler, process, clock),
        random: random.fork('env'),
        proofRandom: random.fork('proofs'),
        disk: this.disk.view(process),
        network: this.#fabric.view(process),
        startPulseThread: (options) => this.#startPulseThread(process, random.fork('pulses'), options),
      },
    };
  }

  #startPulseThread(
    process: SimulatedProcess,
    random: SeededRandom,
    { overdueMs }: PulseOptions,
  ): PulseThread {
    const thread = new SimulatedProcess(this.node);
    thread.alive = process.alive;
    process.pulseThread = thread;
    const clock = new SimulatedClock(this.#scheduler, this.clock, thread, random);
    return simulatePulseThread({
      scheduler: this.#scheduler,
      loop: process,
      clock,
      random: random.fork('proofs'),
      network: this.#fabric.view(thread),
      overdueMs,
      close: () => this.#end(thread),
    });
  }

  #end(process: SimulatedProcess): void {
    process.alive = false;
    this.#fabric.processKilled(process);
    if (process.pulseThread !== undefined) this.#end(process.pulseThread);
  }

  /** Ends the process at once. With 'keep' only the process dies. Otherwise the machine loses power. */
  kill(mode: CrashMode): void {
    const process = this.#process;
    if (process === undefined) return;
    this.#process = undefined;
    this.#end(process);
    this.disk.crash(mode);
  }
}
