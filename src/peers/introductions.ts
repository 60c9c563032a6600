/**
 * Links to addresses whose nodes are not known yet: the addresses of `cluster.join` while a cluster forms or a peer cannot be
 * found, and single requests that ask which node answers at an address.
 */
import type { Env, Link, LinkCloseReason, Timer } from '../env/env.js';
import type { FrameHeader } from './frame.js';
import { PeerOutbox } from './outbox.js';

/** The interval after which a hello is repeated on a new link, since it may be lost or the other side may not have been ready. */
const REPEAT_MS = 1000;
/** An open link needs two round trips for the proofs, one for the hellos and one for the map. The fifth is a margin. */
const ROUND_TRIPS = 5;

export interface IntroductionsHost {
  readonly env: Env;
  header(): FrameHeader;
  /** Sends a hello that requests a response. */
  greet(outbox: PeerOutbox): void;
  receive(link: Link, frame: Buffer, address: string): void;
  /** A link to this address has ended, or did not open. */
  ended(address: string, reason: LinkCloseReason): void;
  /** The header of a frame; undefined when it cannot be read. */
  tryDecodeHeader(frame: Buffer): FrameHeader | undefined;
}

interface Introduction {
  /** The outcome of the latest dial. */
  outcome: LinkCloseReason | undefined;
  link: Link | undefined;
  timer: Timer | undefined;
}

export class Introductions {
  readonly #host: IntroductionsHost;
  readonly #introductions = new Map<string, Introduction>();
  /** Functions that cancel the pending probes. */
  readonly #pendingProbes = new Set<() => void>();
  /** Addresses given to `keep` that have been greeted at least once. */
  readonly #reached = new Set<string>();
  /** Addresses given to `greetOnce` whose response is still awaited. */
  readonly #greetedOnce = new Set<string>();

  constructor(host: IntroductionsHost) {
    this.#host = host;
  }

  /** Greets exactly these addresses from now on, repeatedly. */
  keep(addresses: readonly string[]): void {
    for (const [address, { timer, link }] of this.#introductions) {
      if (addresses.includes(address)) continue;
      this.#introductions.delete(address);
      timer?.cancel();
      link?.close();
    }
    for (const address of addresses) {
      if (this.#introductions.has(address)) continue;
      const introduction = { outcome: undefined, link: undefined, timer: undefined };
      this.#introductions.set(address, introduction);
      this.#dial(address, introduction);
    }
  }

  /** Returns whether a hello has been sent to this address since it was passed to `keep`. */
  hasReached(address: string): boolean {
    return this.#reached.has(address);
  }

  /** The outcome of the latest attempt to greet an address; undefined while it is in progress. */
  outcomeAt(address: string): LinkCloseReason | undefined {
    return this.#introductions.get(address)?.outcome;
  }

  /**
   * Asks which node listens at an address. `done` gets the header of the response, or undefined if none arrives within the
   * timeout. It is not called after `stop`.
   */
  probe(address: string, timeoutMs: number, done: (response: FrameHeader | undefined) => void): void {
    this.#call(address, timeoutMs, (_link, frame) => this.#host.tryDecodeHeader(frame), done);
  }

  /** Greets an address once, and handles the response like any other hello. */
  greetOnce(address: string, timeoutMs: number): void {
    if (this.#greetedOnce.has(address)) return;
    this.#greetedOnce.add(address);
    const read = (link: Link, frame: Buffer): undefined => void this.#host.receive(link, frame, address);
    this.#call(address, timeoutMs, read, () => this.#greetedOnce.delete(address));
  }

  #call(
    address: string,
    timeoutMs: number,
    read: (link: Link, frame: Buffer) => FrameHeader | undefined,
    done: (response: FrameHeader | undefined) => void,
  ): void {
    const { env } = this.#host;
    const end = (): boolean => {
      timer.cancel();
      link.close();
      return this.#pendingProbes.delete(end);
    };
    const finish = (response: FrameHeader | undefined): void => {
      if (end()) done(response);
    };
    const outbox = new PeerOutbox(() => this.#host.header());
    const link = env.network.dial(address, {
      onOpen: () => this.#greet(outbox, link),
      onFrame: (frame) => finish(read(link, frame)),
      onDrain: () => outbox.onDrain(),
      onClose: (reason) => finish(reason === 'looped' ? this.#host.header() : undefined),
    });
    const timer = env.clock.setTimer(timeoutMs, () => finish(undefined));
    this.#pendingProbes.add(end);
  }

  stop(): void {
    this.keep([]);
    for (const end of [...this.#pendingProbes]) end();
  }

  #greet(outbox: PeerOutbox, link: Link): void {
    outbox.attach(link);
    this.#host.greet(outbox);
    outbox.flush();
  }

  #dial(address: string, introduction: Introduction): void {
    const { env } = this.#host;
    const isCurrent = (): boolean =>
      this.#introductions.get(address) === introduction && introduction.link === link;
    const repeatAfter = (delayMs: number): void => {
      introduction.timer?.cancel();
      introduction.timer = env.clock.setTimer(delayMs, () => {
        if (!isCurrent()) return;
        introduction.link = undefined;
        link.close();
        this.#dial(address, introduction);
      });
    };
    const dialledAtMs = env.clock.monotonicMs();
    const outbox = new PeerOutbox(() => this.#host.header());
    const link = env.network.dial(address, {
      onOpen: () => {
        // Opening takes at least one round trip. A distant node would otherwise be given up each time before it can respond.
        const openingMs = env.clock.monotonicMs() - dialledAtMs;
        if ((1 + ROUND_TRIPS) * openingMs > REPEAT_MS) repeatAfter(ROUND_TRIPS * openingMs);
        introduction.outcome = undefined;
        this.#reached.add(address);
        this.#greet(outbox, link);
      },
      onFrame: (frame) => this.#host.receive(link, frame, address),
      onDrain: () => outbox.onDrain(),
      onClose: (reason) => {
        if (!isCurrent()) return;
        introduction.outcome = reason;
        introduction.link = undefined;
        introduction.timer?.cancel();
        const delayMs = REPEAT_MS * (0.1 + 0.2 * env.random.float());
        introduction.timer = env.clock.setTimer(delayMs, () => this.#dial(address, introduction));
        this.#host.ended(address, reason);
      },
    });
    introduction.link = link;
    repeatAfter(REPEAT_MS);
  }
}
