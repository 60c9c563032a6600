/**
 * Probes: one member in each period, directly, then through others; and the probes that this node does for others. Source: SWIM,
 * section 3.1 (ping, ping-request, ack) and 4.3 (round robin); Lifeguard's nack.
 *
 *   period begins        ping the next member
 *   + pingTimeout        no ack: ask some others to ping it
 *   + period             no ack at all: it has been missed; the next period begins
 *
 * Departures: when others are asked, the member itself is pinged once more too. A dead member stays in the probe order: it is
 * pinged, but its silence has no consequences, and another member is probed in the same period; so members that have considered
 * each other dead find each other again. A member that is heard anyway is skipped while there are no updates to spread. And a
 * member that has missed another one continues to ping it while it is suspect, so that the suspect learns of the suspicion at
 * once, not by gossip alone.
 */
import { LIMITS } from '../../base/limits.js';
import type { LocalHealth } from './local-health.js';
import type { SwimTiming } from './options.js';
import type { ProbeOrder } from './probe-order.js';
import type { MemberState, NodeId } from './types.js';

/** Suspects that are pinged in one period, in addition to the probe. */
const MAX_SUSPECT_PINGS = 3;

/** The parts of the core that probes use. */
export interface ProberHost {
  ping(to: NodeId, sequence: number): void;
  requestPing(proxy: NodeId, sequence: number, target: NodeId): void;
  /** Sends the requester the outcome of an indirect probe, with the state of the member `about`, if given. */
  reply(requester: NodeId, kind: 'ack' | 'nack', sequence: number, about: NodeId | undefined): void;
  getState(member: NodeId): MemberState | undefined;
  /** The suspects that this node itself has missed. */
  accused(maximum: number): readonly NodeId[];
  /** Returns whether this node communicates with this member on its own initiative. */
  isNear(member: NodeId): boolean;
  /** Returns whether this member is certainly alive and there are no updates for it. */
  needsNoPing(member: NodeId): boolean;
  /** A member has answered neither directly nor through others. */
  missed(member: NodeId): void;
}

interface Probe {
  readonly target: NodeId;
  readonly sequence: number;
  /** When the indirect probes start. */
  readonly indirectAtMs: number;
  /** The members asked for an indirect probe, or undefined before that. */
  proxies: readonly NodeId[] | undefined;
  /** The proxies that have not responded at all. */
  readonly silent: Set<NodeId>;
  isAcknowledged: boolean;
}

interface Relay {
  readonly requester: NodeId;
  readonly requesterSequence: number;
  readonly target: NodeId;
  /** Whether the requester considers the target suspect, and so needs the target's refutation. */
  readonly isSuspected: boolean;
  readonly deadlineMs: number;
}

export class Prober {
  readonly #host: ProberHost;
  readonly #order: ProbeOrder;
  readonly #timing: SwimTiming;
  readonly #health: LocalHealth;
  #probe: Probe | undefined;
  #periodEndMs = 0;
  #nextSequence: number;
  /** The indirect probes done for others, by this node's sequence number, in order of their deadlines. */
  readonly #relays = new Map<number, Relay>();

  constructor(
    host: ProberHost,
    order: ProbeOrder,
    timing: SwimTiming,
    health: LocalHealth,
    firstSequence: number,
  ) {
    this.#host = host;
    this.#order = order;
    this.#timing = timing;
    this.#health = health;
    this.#nextSequence = firstSequence;
  }

  /** When `tick` has something to do. */
  get nextDeadlineMs(): number {
    let deadlineMs = this.#periodEndMs;
    if (this.#isWaiting(this.#probe)) deadlineMs = Math.min(deadlineMs, this.#probe.indirectAtMs);
    for (const relay of this.#relays.values()) {
      deadlineMs = Math.min(deadlineMs, relay.deadlineMs);
      break;
    }
    return deadlineMs;
  }

  get isProbing(): boolean {
    return this.#probe?.isAcknowledged === false || this.#relays.size > 0;
  }

  tick(awakeMs: number): void {
    this.#expireRelays(awakeMs);
    if (awakeMs >= this.#periodEndMs) {
      this.#endPeriod();
      this.#beginPeriod(awakeMs);
    } else if (this.#isWaiting(this.#probe) && awakeMs >= this.#probe.indirectAtMs) {
      this.#probeIndirectly(this.#probe);
    }
  }

  /** A ping in addition to the probes, whose failure has no consequences. */
  ping(member: NodeId): void {
    this.#host.ping(member, this.#sequence());
  }

  /** Pings `target` on behalf of `requester`, as an indirect probe. */
  relay(
    requester: NodeId,
    requesterSequence: number,
    target: NodeId,
    isSuspected: boolean,
    awakeMs: number,
  ): void {
    if (this.#host.getState(target) === undefined || this.#relays.size >= LIMITS.maxSwimRelays) return;
    const sequence = this.#sequence();
    const deadlineMs = awakeMs + this.#timing.pingTimeoutMs;
    this.#relays.set(sequence, { requester, requesterSequence, target, isSuspected, deadlineMs });
    this.#host.ping(target, sequence);
  }

  acknowledged(from: NodeId, sequence: number): void {
    const relay = this.#relays.get(sequence);
    if (relay !== undefined) {
      if (relay.target !== from) return;
      this.#relays.delete(sequence);
      const { requester, requesterSequence, target, isSuspected } = relay;
      this.#host.reply(requester, 'ack', requesterSequence, isSuspected ? target : undefined);
      return;
    }
    const probe = this.#probe;
    if (probe?.sequence !== sequence || probe.isAcknowledged) return;
    if (from !== probe.target && probe.proxies?.includes(from) !== true) return;
    probe.isAcknowledged = true;
    this.#health.better();
  }

  refused(from: NodeId, sequence: number): void {
    if (this.#probe?.sequence === sequence) this.#probe.silent.delete(from);
  }

  #isWaiting(probe: Probe | undefined): probe is Probe {
    return probe !== undefined && !probe.isAcknowledged && probe.proxies === undefined;
  }

  #sequence(): number {
    return this.#nextSequence++;
  }

  #expireRelays(awakeMs: number): void {
    for (const [sequence, { requester, requesterSequence, deadlineMs }] of this.#relays) {
      if (deadlineMs > awakeMs) return;
      this.#relays.delete(sequence);
      this.#host.reply(requester, 'nack', requesterSequence, undefined);
    }
  }

  #beginPeriod(awakeMs: number): void {
    const { periodMs, pingTimeoutMs } = this.#timing;
    const { factor } = this.#health;
    this.#periodEndMs = awakeMs + periodMs * factor;
    for (const suspect of this.#host.accused(MAX_SUSPECT_PINGS)) this.ping(suspect);
    const target = this.#nextTarget();
    if (target === undefined) return;
    const sequence = this.#sequence();
    const indirectAtMs = awakeMs + pingTimeoutMs * factor;
    this.#probe = {
      target,
      sequence,
      indirectAtMs,
      proxies: undefined,
      silent: new Set(),
      isAcknowledged: false,
    };
    this.#host.ping(target, sequence);
  }

  /** Returns the next member to probe that is not dead. The first dead member that is skipped gets a ping. */
  #nextTarget(): NodeId | undefined {
    let passed = false;
    for (let left = this.#order.length; left > 0; left--) {
      const member = this.#order.next();
      if (member === undefined) return undefined;
      if (!this.#host.isNear(member)) continue;
      const state = this.#host.getState(member);
      if (state === 'alive' && this.#host.needsNoPing(member)) continue;
      if (state !== 'dead') return member;
      if (!passed) this.ping(member);
      passed = true;
    }
    return undefined;
  }

  #probeIndirectly(probe: Probe): void {
    const proxies = this.#order.sample(
      this.#timing.indirectProbes,
      (member) =>
        member !== probe.target && this.#host.isNear(member) && this.#host.getState(member) === 'alive',
    );
    probe.proxies = proxies;
    for (const proxy of proxies) {
      probe.silent.add(proxy);
      this.#host.requestPing(proxy, probe.sequence, probe.target);
    }
    this.#host.ping(probe.target, probe.sequence);
  }

  #endPeriod(): void {
    const probe = this.#probe;
    this.#probe = undefined;
    if (probe === undefined || probe.isAcknowledged) return;
    // The target may have left the map, or may have been declared dead in the meantime.
    const state = this.#host.getState(probe.target);
    if (state === undefined || state === 'dead') return;
    const proxies = probe.proxies ?? [];
    // When others were silent too, this node itself may be the cause.
    this.#health.worse(proxies.length === 0 ? 1 : probe.silent.size);
    this.#host.missed(probe.target);
  }
}
