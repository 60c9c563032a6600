/**
 * The network between test nodes, in memory. A node is known by the address at which it listens.
 *
 * Invariants: an event is delivered through the receiver's clock, so it keeps its order and never reaches a killed process; no event
 * follows `close` or `onClose`.
 */
import type { Clock, Link, LinkCloseReason, LinkEvents, Network } from '../../env/env.js';

interface Host {
  readonly address: string;
  readonly clock: Clock;
}

class LinkEnd implements Link {
  readonly host: Host;
  readonly remoteAddress: string;
  events: LinkEvents | undefined;
  other: LinkEnd | undefined;
  readonly #open: Set<LinkEnd>;

  constructor(host: Host, remoteAddress: string, open: Set<LinkEnd>) {
    this.host = host;
    this.remoteAddress = remoteAddress;
    this.#open = open.add(this);
  }

  send(frame: Uint8Array): boolean {
    const bytes = Buffer.from(frame);
    if (this.#open.has(this)) this.other?.deliver((events) => events.onFrame(bytes));
    return true;
  }

  close(): void {
    this.events = undefined;
    if (this.#open.delete(this)) this.other?.end('closed');
  }

  /** Closes this end after the events that are on their way to it. */
  end(reason: LinkCloseReason): void {
    if (!this.#open.delete(this)) return;
    this.deliver((events) => {
      this.events = undefined;
      events.onClose(reason);
    });
  }

  deliver(event: (events: LinkEvents) => void): void {
    this.host.clock.defer(() => {
      if (this.events !== undefined) event(this.events);
    });
  }
}

export class MemoryNetwork {
  readonly #listeners = new Map<string, Host & { readonly accept: (link: Link) => LinkEvents }>();
  readonly #open = new Set<LinkEnd>();
  readonly #isolated = new Set<string>();

  /** Returns the network as one process uses it. */
  attach(host: Host): Network {
    return {
      listen: async (address, accept) => {
        const listener = { ...host, accept };
        this.#listeners.set(address, listener);
        const close = async (): Promise<void> => {
          if (this.#listeners.get(address) === listener) this.detach(address);
        };
        return { address, close };
      },
      dial: (address, events) => this.#dial(host, address, events),
    };
  }

  /** Closes the port and the links of a process that has ended. */
  detach(address: string): void {
    this.#listeners.delete(address);
    this.#cut(address, 'closed');
  }

  isolate(address: string): void {
    this.#isolated.add(address);
    this.#cut(address, 'unreachable');
  }

  isIsolated(address: string): boolean {
    return this.#isolated.has(address);
  }

  heal(): void {
    this.#isolated.clear();
  }

  #cut(address: string, reason: LinkCloseReason): void {
    for (const end of [...this.#open])
      if (end.host.address === address || end.remoteAddress === address) end.end(reason);
  }

  #dial(host: Host, address: string, events: LinkEvents): Link {
    const dialled = new LinkEnd(host, address, this.#open);
    dialled.events = events;
    const listener = this.#listeners.get(address);
    if (this.isIsolated(address) || this.isIsolated(host.address)) dialled.end('unreachable');
    else if (listener === undefined) dialled.end('refused');
    else {
      const accepted = new LinkEnd(listener, host.address, this.#open);
      accepted.other = dialled;
      dialled.other = accepted;
      listener.clock.defer(() => {
        accepted.events = listener.accept(accepted);
      });
      dialled.deliver((own) => own.onOpen?.());
    }
    return dialled;
  }
}
