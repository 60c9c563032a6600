/**
 * Decides which process represents a node. A copied data directory creates a second process with the same id and incarnation; if
 * both were accepted, each would seem to restart with every frame of the other.
 *
 * Invariants:
 * - one process represents a node at a time: the first one, for as long as it lives;
 * - another one replaces it at once when all links of the first have ended, as they do when a process dies or restarts;
 * - otherwise the first one is probed at its address. It is replaced when no process answers there and nothing more is heard of
 *   it, or when the other one is found there.
 */
import type { Clock, Link, Timer } from '../env/env.js';
import type { FrameHeader } from './frame.js';

/** How long the first process may take to answer. */
export const RESPONSE_TIMEOUT_MS = 5000;
/** A process that does not answer at its address is gone when it has been silent for this time. */
const SILENCE_MS = 2000;

/** A process that claims to be a node which another one already represents. */
export interface Rival {
  readonly header: FrameHeader;
  readonly links: Set<Link>;
  /** The address that the process reports for itself. */
  address: string | undefined;
}

export interface ProcessArbiterEvents {
  /** Asks which process responds at the address where the current one was reached. */
  probe(done: (response: FrameHeader | undefined) => void): void;
  /** Another process represents the node from now on. `restarted` is true if it replaces an earlier one. */
  changed(restarted: boolean, address: string | undefined): void;
  /** The rival is rejected, because the first process is alive. `isNew` is true on the rival's first attempt. */
  refused(rival: Rival, isNew: boolean): void;
}

export class ProcessArbiter {
  readonly #clock: Clock;
  readonly #events: ProcessArbiterEvents;
  /** Random id of the process; '' before any message. */
  boot = '';
  /** The time since which this process has represented the node. */
  sinceMs = 0;
  /** When its last frame was accepted. */
  heardAtMs: number;
  #incarnation = '';
  /** Open links to this process. */
  #links = new Set<Link>();
  #latestLink: Link | undefined;
  #rival: Rival | undefined;
  #rivalTimer: Timer | undefined;
  /** The boot id of the last rejected process. */
  #refusedBoot = '';

  constructor(clock: Clock, events: ProcessArbiterEvents) {
    this.#clock = clock;
    this.#events = events;
    this.heardAtMs = clock.monotonicMs();
  }

  /** The time since which the current process is known, or undefined before any message. */
  get provenSinceMs(): number | undefined {
    return this.boot === '' ? undefined : this.sinceMs;
  }

  /**
   * Returns whether the sender of this frame represents the node. `link` is the link that the sender opened, if the frame came on
   * one.
   */
  accepts(header: FrameHeader, link: Link | undefined): boolean {
    if (header.boot !== this.boot) {
      // The map has a new incarnation only when the old process is gone.
      const isContested = header.incarnation === this.#incarnation && this.#links.size > 0;
      if (isContested) {
        this.#contest(header, link);
        return false;
      }
      this.#switchTo(header, new Set(), undefined);
    }
    this.heardAtMs = this.#clock.monotonicMs();
    if (link !== undefined && link !== this.#latestLink) {
      this.#latestLink = link;
      this.#links.add(link);
    }
    return true;
  }

  /** Records the rival's address, taken from its hello. */
  noteRivalAddress(boot: string, address: string): void {
    if (this.#rival?.header.boot === boot) this.#rival.address = address;
  }

  linkEnded(link: Link): void {
    if (link === this.#latestLink) this.#latestLink = undefined;
    this.#rival?.links.delete(link);
    if (this.#links.delete(link) && this.#links.size === 0 && this.#rival !== undefined)
      this.#switchToRival();
  }

  stop(): void {
    this.#rivalTimer?.cancel();
    this.#rival = undefined;
  }

  #switchTo(header: FrameHeader, links: Set<Link>, address: string | undefined): void {
    const restarted = this.boot !== '';
    this.boot = header.boot;
    this.#incarnation = header.incarnation;
    this.#links = links;
    this.#latestLink = undefined;
    this.sinceMs = this.#clock.monotonicMs();
    this.heardAtMs = this.sinceMs;
    this.stop();
    this.#events.changed(restarted, address);
  }

  #contest(header: FrameHeader, link: Link | undefined): void {
    if (this.#rival !== undefined) {
      if (this.#rival.header.boot === header.boot && link !== undefined) this.#rival.links.add(link);
      return;
    }
    const links = new Set(link === undefined ? [] : [link]);
    const rival: Rival = { header, links, address: undefined };
    this.#rival = rival;
    this.#events.probe((response) => {
      if (this.#rival !== rival) return;
      const isNode = response?.from === header.from && response.incarnation === header.incarnation;
      if (isNode && response.boot === this.boot) this.#refuse();
      else if (isNode && response.boot === header.boot) this.#switchToRival();
      else this.#waitForSilence(rival);
    });
  }

  /**
   * Waits for silence from a process that did not respond at its address. Frames that it sent before it died may still arrive for
   * a moment.
   */
  #waitForSilence(rival: Rival): void {
    const fromMs = this.#clock.monotonicMs() + SILENCE_MS / 2;
    this.#rivalTimer = this.#clock.setTimer(SILENCE_MS, () => {
      if (this.#rival !== rival) return;
      if (this.heardAtMs > fromMs) this.#refuse();
      else this.#switchToRival();
    });
  }

  #switchToRival(): void {
    const rival = this.#rival;
    if (rival !== undefined) this.#switchTo(rival.header, rival.links, rival.address);
  }

  #refuse(): void {
    const rival = this.#rival;
    if (rival === undefined) return;
    this.stop();
    const isNew = this.#refusedBoot !== rival.header.boot;
    this.#refusedBoot = rival.header.boot;
    this.#events.refused(rival, isNew);
  }
}
