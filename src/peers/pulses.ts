/**
 * Shows peers that this process lives while announced work blocks its event loop. A second thread sends them pulses, on links of its
 * own. A probe by the peers would not do, because the kernel accepts connections for a stopped process too.
 *
 * Invariants:
 * - the thread runs only from the first announced work until `IDLE_MS` after the last;
 * - work waits for a link at most `MAX_WAIT_MS`, and not again until that link has been open.
 */
import { ByteWriter } from '../base/encoding/bytes.js';
import { asError } from '../base/errors.js';
import { getLevel } from '../base/levels.js';
import type { Env, PulseThread, Timer } from '../env/env.js';
import type { NodeId } from '../protocol/log-core.js';
import {
  beginMessage,
  encodeFrameHeader,
  endMessage,
  type FrameHeader,
  MESSAGE,
  MESSAGE_LEVELS,
} from './frame.js';

const MAX_WAIT_MS = 1000;
const IDLE_MS = 600_000;
const RESTART_AFTER_MS = 60_000;

export interface PulsesHost {
  readonly env: Pick<Env, 'clock' | 'startPulseThread'>;
  header(): FrameHeader;
  /** Returns the addresses of the peers that this node is connected to. */
  listAddresses(): ReadonlyMap<NodeId, string>;
  onFailure(error: Error): void;
}

export class Pulses {
  readonly #host: PulsesHost;
  #thread: PulseThread | undefined;
  #nextStartMs = 0;
  #addresses: ReadonlyMap<NodeId, string> = new Map();
  /** The state of each link by its address. The thread dials a `failed` one again, but work does not wait for that. */
  readonly #links = new Map<string, 'awaited' | 'open' | 'failed'>();
  #waiter: { readonly timer: Timer; readonly ready: () => void } | undefined;
  #untilMs = 0;
  /** This timer ends the pulses, and later the thread. */
  #timer: Timer | undefined;

  constructor(host: PulsesHost) {
    this.#host = host;
  }

  /** Opens the links, and then calls `ready`, possibly at once. A peer that `isBusy` accepts no link now, and is not waited for. */
  prepare(isBusy: (peer: NodeId) => boolean, ready: () => void): void {
    this.#timer?.cancel();
    this.#addresses = this.#host.listAddresses();
    if (this.#thread === undefined) this.#startThread();
    const wanted = new Set(this.#addresses.values());
    for (const address of this.#links.keys()) if (!wanted.has(address)) this.#links.delete(address);
    if (this.#thread !== undefined)
      for (const [peer, address] of this.#addresses)
        if (!this.#links.has(address)) this.#links.set(address, isBusy(peer) ? 'failed' : 'awaited');
    if (this.#awaitsLinks) {
      this.#waiter = { ready, timer: this.#host.env.clock.setTimer(MAX_WAIT_MS, () => this.#endWait()) };
      this.#order();
    } else ready();
  }

  /** Returns whether pulses can be promised to this peer. */
  reaches(peer: NodeId): boolean {
    return this.#links.get(this.#addresses.get(peer) ?? '') === 'open';
  }

  /** Sends pulses for at most this time. */
  start(durationMs: number): void {
    this.#untilMs = this.#host.env.clock.monotonicMs() + durationMs;
    this.#order();
  }

  /** Ends the pulses after this time. They continue if the event loop is blocked then. */
  stopAfter(delayMs: number): void {
    if (this.#thread === undefined) return;
    const { clock } = this.#host.env;
    this.#timer = clock.setTimer(delayMs, () => {
      this.start(0);
      this.#timer = clock.setTimer(IDLE_MS, () => this.#closeThread());
    });
  }

  close(): void {
    this.#waiter?.timer.cancel();
    this.#closeThread();
  }

  #startThread(): void {
    const { env } = this.#host;
    if (getLevel(this.#host.header()) < MESSAGE_LEVELS[MESSAGE.pulse]!) return;
    if (this.#addresses.size === 0 || env.clock.monotonicMs() < this.#nextStartMs) return;
    try {
      this.#thread = env.startPulseThread?.({
        onLink: (address, isOpen) => this.#noteLink(address, isOpen),
        onFailure: (error) => this.#fail(error),
      });
    } catch (error) {
      this.#fail(asError(error));
    }
  }

  #closeThread(): void {
    this.#timer?.cancel();
    this.#thread?.close();
    this.#thread = undefined;
    this.#links.clear();
  }

  #fail(error: Error): void {
    this.#closeThread();
    this.#nextStartMs = this.#host.env.clock.monotonicMs() + RESTART_AFTER_MS;
    this.#host.onFailure(error);
    this.#endWait();
  }

  #noteLink(address: string, isOpen: boolean): void {
    if (![...this.#addresses.values()].includes(address)) return;
    const state = this.#links.get(address);
    if (isOpen) this.#links.set(address, 'open');
    else if (state === 'open') this.#links.delete(address);
    else if (state === 'awaited') this.#links.set(address, 'failed');
    if (!this.#awaitsLinks) this.#endWait();
  }

  get #awaitsLinks(): boolean {
    return [...this.#links.values()].includes('awaited');
  }

  #endWait(): void {
    for (const [address, state] of this.#links) if (state === 'awaited') this.#links.set(address, 'failed');
    const waiter = this.#waiter;
    this.#waiter = undefined;
    waiter?.timer.cancel();
    waiter?.ready();
  }

  #order(): void {
    if (this.#thread === undefined) return;
    const writer = new ByteWriter(128);
    encodeFrameHeader(writer, this.#host.header());
    endMessage(writer, beginMessage(writer, MESSAGE.pulse, 0));
    this.#thread.order({
      addresses: [...this.#addresses.values()],
      frame: writer.take(),
      durationMs: Math.max(0, this.#untilMs - this.#host.env.clock.monotonicMs()),
    });
  }
}
