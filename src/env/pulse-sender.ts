/** The program of a pulse thread. The real thread and the simulated one both run it. */
import type { Clock, Link, Network, PulseEvents, PulseOrder, Timer } from './env.js';

const PULSE_INTERVAL_MS = 100;

interface PulseLink {
  readonly link: Link;
  isWritable: boolean;
}

export class PulseSender {
  readonly #clock: Clock;
  readonly #network: Pick<Network, 'dial'>;
  readonly #onLink: PulseEvents['onLink'];
  readonly #links = new Map<string, PulseLink>();
  #timer: Timer | undefined;

  constructor(clock: Clock, network: Pick<Network, 'dial'>, onLink: PulseEvents['onLink']) {
    this.#clock = clock;
    this.#network = network;
    this.#onLink = onLink;
  }

  order(order: PulseOrder): void {
    this.#timer?.cancel();
    for (const [address, { link }] of this.#links) {
      if (order.addresses.includes(address)) continue;
      link.close();
      this.#links.delete(address);
    }
    this.#pulse(order, this.#clock.monotonicMs() + order.durationMs);
  }

  #pulse(order: PulseOrder, untilMs: number): void {
    // The event loop may be blocked when a link breaks, so this thread dials again by itself.
    for (const address of order.addresses) if (!this.#links.has(address)) this.#dial(address);
    if (this.#clock.monotonicMs() >= untilMs) return;
    for (const entry of this.#links.values()) entry.isWritable &&= entry.link.send(order.frame);
    this.#timer = this.#clock.setTimer(PULSE_INTERVAL_MS, () => this.#pulse(order, untilMs));
  }

  #dial(address: string): void {
    const link = this.#network.dial(address, {
      onOpen: () => {
        entry.isWritable = true;
        this.#onLink(address, true);
      },
      onFrame: () => {},
      onDrain: () => {
        entry.isWritable = true;
      },
      onClose: () => {
        if (this.#links.get(address) !== entry) return;
        this.#links.delete(address);
        this.#onLink(address, false);
      },
    });
    const entry: PulseLink = { link, isWritable: false };
    this.#links.set(address, entry);
  }
}
