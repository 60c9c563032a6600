/**
 * A simulated network: reliable ordered links between the addresses of nodes, like streams over TCP.
 *
 * It has all faults that the contract of `Link` allows: latency of any length, partitions in one or both directions (frames wait,
 * and after the keepalive time the link is reset), resets, refused and unreachable dials, and slow receivers. For protocols that
 * must tolerate more, the swarm can also enable message faults, which break that contract: single frames are dropped, repeated or
 * overtaken by later ones.
 *
 * Invariants: no event reaches a dead process, no event follows `onClose`, and each frame is delivered in a separate event.
 */
import { QuoinError } from '../../src/base/errors.js';
import type { Link, LinkEvents, Listener, Network } from '../../src/env/env.js';
import { type Binding, Connection } from './connection.js';
import { CALM_NETWORK, type NetworkCounters, type NetworkFaults } from './network-faults.js';
import type { SeededRandom } from './random.js';
import type { Scheduler, SimulatedProcess } from './scheduler.js';

/** The whole network. */
export class SimulatedFabric {
  readonly scheduler: Scheduler;
  readonly random: SeededRandom;
  readonly counters: NetworkCounters = { frames: 0, drops: 0, duplicates: 0, reorders: 0, resets: 0 };
  faults: NetworkFaults = CALM_NETWORK;
  /** Whether the steps of a proof travel as other frames do. Otherwise they are part of the dial, and take no time and no draw. */
  delaysProofs = false;
  readonly bindings = new Map<string, Binding>();
  readonly #nodes: number;
  /** `from * nodes + to`: 1 when the path is blocked. */
  readonly #blocked: Uint8Array;
  /** `from * nodes + to`: until when frames on the path were lost or late. */
  readonly #disturbedUntilMs: Float64Array;
  readonly connections = new Set<Connection>();

  constructor(scheduler: Scheduler, random: SeededRandom, nodes: number) {
    this.scheduler = scheduler;
    this.random = random;
    this.#nodes = nodes;
    this.#blocked = new Uint8Array(nodes * nodes);
    this.#disturbedUntilMs = new Float64Array(nodes * nodes);
  }

  view(process: SimulatedProcess): Network {
    return new NetworkView(this, process);
  }

  isBlocked(from: number, to: number): boolean {
    return this.#blocked[from * this.#nodes + to] === 1;
  }

  /** Records that a frame on this path is lost now, or late by `delayMs`. */
  noteDisturbance(from: number, to: number, delayMs: number): void {
    const path = from * this.#nodes + to;
    this.#disturbedUntilMs[path] = Math.max(this.#disturbedUntilMs[path]!, this.scheduler.nowMs + delayMs);
  }

  /** Returns whether the path is blocked, or has lost or delayed a frame since then. */
  isDisturbed(from: number, to: number, sinceMs: number): boolean {
    return this.isBlocked(from, to) || this.#disturbedUntilMs[from * this.#nodes + to]! > sinceMs;
  }

  /** Stops all frames from one node to another. Frames in flight arrive only when the path is free again. */
  block(from: number, to: number): void {
    if (from !== to) this.#blocked[from * this.#nodes + to] = 1;
  }

  /** Frees all paths, and delivers the waiting frames. */
  healAll(): void {
    this.#blocked.fill(0);
    for (const connection of this.connections) connection.resume();
  }

  latencyMs(): number {
    const { minimumLatencyMs, meanExtraLatencyMs, slowFrameRate, slowFrameMs } = this.faults;
    const ms = minimumLatencyMs + this.random.exponential(meanExtraLatencyMs);
    return this.random.chance(slowFrameRate) ? ms + this.random.float() * slowFrameMs : ms;
  }

  /** Closes the sockets of a dead process, as the operating system does. The other ends are informed. */
  processKilled(process: SimulatedProcess): void {
    for (const [address, binding] of this.bindings)
      if (binding.process === process) this.bindings.delete(address);
    for (const connection of [...this.connections]) connection.processKilled(process);
  }
}

class NetworkView implements Network {
  readonly #fabric: SimulatedFabric;
  readonly #process: SimulatedProcess;

  constructor(fabric: SimulatedFabric, process: SimulatedProcess) {
    this.#fabric = fabric;
    this.#process = process;
  }

  listen(address: string, accept: (link: Link) => LinkEvents): Promise<Listener> {
    const { bindings } = this.#fabric;
    if (bindings.has(address))
      return Promise.reject(new QuoinError('ADDRESS_IN_USE', `${address} is in use`));
    const binding: Binding = { process: this.#process, accept, links: new Set() };
    if (this.#process.alive) bindings.set(address, binding);
    return Promise.resolve({
      address,
      close: () => {
        if (bindings.get(address) === binding) bindings.delete(address);
        for (const connection of [...binding.links]) connection.closeByListener();
        return Promise.resolve();
      },
    });
  }

  dial(address: string, events: LinkEvents): Link {
    return new Connection(this.#fabric, this.#process, address, events).dialled;
  }
}
