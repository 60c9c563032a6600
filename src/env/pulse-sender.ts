/**
 * The program of a pulse thread, which the real thread and the simulated one both run. It watches the event loop's ticks. While one
 * is overdue and the loop's processor time advances, the loop is working, and the thread tells the peers so. It also measures
 * whether the loop starves (`starvation-meter.ts`).
 *
 * Invariants:
 * - a loop that only waits, as for a disk or a lock, causes no frame, and neither does a paused process;
 * - one stall counts as work for at most `MAX_WORK_MS`;
 * - on each link, `busy` comes before the pulses of a stall.
 */
import {
  type Clock,
  type Link,
  type LinkEvents,
  MAX_WORK_MS,
  type Network,
  type PulseFrames,
  type PulseOrder,
  type PulseProof,
  type Random,
} from './env.js';
import { ProvingLink } from './proving-link.js';
import { type LoopTimes, StarvationMeter } from './starvation-meter.js';

const PULSE_INTERVAL_MS = 100;
const SAMPLES_PER_OVERDUE = 4;
/** Progress is enough, since a CPU quota may leave any share. Less than this is noise, such as the handling of a signal. */
export const MIN_PROGRESS_MS = 1;
/** A CPU quota stops a process for less than this. The rest of a longer time without progress is a hang. */
const MAX_GAP_MS = 300;
const REDIAL_INTERVAL_MS = 1000;

/** What the thread shares with the event loop. */
export interface WatchedLoop extends LoopTimes {
  /** Returns when the next tick is due, on the thread's clock. The value stays until that tick has ended. */
  readDueMs(): number;
  addWork(durationMs: number): void;
  setStarvedMs(durationMs: number): void;
}

interface PulseLink {
  readonly link: Link;
  isWritable: boolean;
  hasSentBusy: boolean;
}

interface Stall {
  readonly dueMs: number;
  /** The sample from which progress is measured. */
  base: { readonly processorMs: number; readonly atMs: number };
  progressedAtMs: number;
  nextPulseMs: number;
}

interface PulseEnv {
  readonly clock: Clock;
  readonly random: Random;
  readonly network: Pick<Network, 'dial'>;
}

export class PulseSender {
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #network: Pick<Network, 'dial'>;
  readonly #loop: WatchedLoop;
  readonly #overdueMs: number;
  readonly #starvation: StarvationMeter;
  readonly #links = new Map<string, PulseLink>();
  #order: PulseOrder = new Map();
  #proof: PulseProof | undefined;
  #nextDialMs = 0;
  #stall: Stall | undefined;

  constructor({ clock, random, network }: PulseEnv, loop: WatchedLoop, overdueMs: number) {
    this.#clock = clock;
    this.#random = random;
    this.#network = network;
    this.#loop = loop;
    this.#overdueMs = overdueMs;
    this.#starvation = new StarvationMeter(loop);
    clock.setTimer(0, this.#wake);
  }

  order(order: PulseOrder, proof: PulseProof | undefined): void {
    this.#proof = proof;
    this.#order = order;
    for (const [address, { link }] of this.#links) {
      if (order.has(address)) continue;
      this.#links.delete(address);
      link.close();
    }
    this.#dialMissing();
  }

  readonly #wake = (): void => {
    const nowMs = this.#clock.monotonicMs();
    if (nowMs >= this.#nextDialMs) this.#dialMissing();
    this.#loop.setStarvedMs(this.#starvation.measure(nowMs));
    this.#clock.setTimer(this.#starvation.planSleep(nowMs, this.#watch(nowMs)), this.#wake);
  };

  /** Returns the time until the next look. */
  #watch(nowMs: number): number {
    const dueMs = this.#loop.readDueMs();
    if (this.#stall !== undefined && this.#stall.dueMs !== dueMs) this.#endStall();
    const sampleMs = this.#overdueMs / SAMPLES_PER_OVERDUE;
    // The first sample is only the base for the second.
    const waitMs = dueMs + this.#overdueMs - sampleMs - nowMs;
    if (waitMs > 0) return Math.min(waitMs, REDIAL_INTERVAL_MS);
    if (nowMs - dueMs > MAX_WORK_MS) return this.#overdueMs;
    const sample = { processorMs: this.#loop.readProcessorMs(), atMs: nowMs };
    this.#stall ??= { dueMs, base: sample, progressedAtMs: dueMs, nextPulseMs: nowMs };
    const { base } = this.#stall;
    const hasProgressed = sample.processorMs - base.processorMs >= MIN_PROGRESS_MS;
    if (hasProgressed) this.#noteProgress(this.#stall, nowMs);
    // A command over cold data computes only briefly between its reads, so progress adds up over several samples.
    if (hasProgressed || nowMs - base.atMs >= MAX_GAP_MS) this.#stall.base = sample;
    return sampleMs;
  }

  #noteProgress(stall: Stall, nowMs: number): void {
    this.#loop.addWork(Math.min(nowMs - stall.progressedAtMs, MAX_GAP_MS));
    stall.progressedAtMs = nowMs;
    if (nowMs < stall.nextPulseMs) return;
    stall.nextPulseMs = nowMs + PULSE_INTERVAL_MS;
    this.#dialMissing();
    for (const [address, entry] of this.#links) {
      if (!entry.isWritable) continue;
      this.#send(address, entry, entry.hasSentBusy ? 'pulse' : 'busy');
      entry.hasSentBusy = true;
    }
  }

  #endStall(): void {
    this.#stall = undefined;
    for (const [address, entry] of this.#links) {
      if (entry.hasSentBusy) this.#send(address, entry, 'done');
      entry.hasSentBusy = false;
    }
  }

  #send(address: string, entry: PulseLink, kind: keyof PulseFrames): void {
    for (const frames of this.#order.get(address) ?? []) entry.isWritable = entry.link.send(frames[kind]);
  }

  /** Links are open before the work, because a TLS handshake may take longer than followers wait. */
  #dialMissing(): void {
    this.#nextDialMs = this.#clock.monotonicMs() + REDIAL_INTERVAL_MS;
    for (const address of this.#order.keys()) if (!this.#links.has(address)) this.#dial(address);
  }

  #dial(address: string): void {
    const setWritable = (): void => {
      entry.isWritable = true;
    };
    const link = this.#open(address, {
      onOpen: setWritable,
      onFrame: () => {},
      onDrain: setWritable,
      onClose: () => {
        if (this.#links.get(address) === entry) this.#links.delete(address);
      },
    });
    const entry: PulseLink = { link, isWritable: false, hasSentBusy: false };
    this.#links.set(address, entry);
  }

  #open(address: string, events: LinkEvents): Link {
    if (this.#proof === undefined) return this.#network.dial(address, events);
    const policy = {
      identity: this.#proof.identity,
      clock: this.#clock,
      random: this.#random,
      maySend: () => this.#proof?.isDemanded !== true,
      // The thread reads no frame.
      mayReceive: () => true,
    };
    return ProvingLink.dial(policy, (inner) => this.#network.dial(address, inner), events);
  }
}
