/**
 * Keeps the log moving: asks for missing values, and revokes the instances of members that are silent or hold up the others.
 *
 * The leader revokes a range of instances at a time, including some in advance, so that a lost member delays the log
 * only once. Other members do it when that takes too long. Revoking a member that is alive is safe: its proposals keep their
 * instances, or are proposed again.
 */
import type { NodeId } from '../log-core.js';
import type { Instances } from './instances.js';
import type { Presence } from './presence.js';
import type { Turns } from './turns.js';

/** Number of rounds for which instances of a silent member are revoked in advance. */
const ROUNDS_AHEAD = 32;
/** The maximum number of instances requested at a time. */
const ASKED_INSTANCES = 512;

export interface VigilHost {
  readonly id: NodeId;
  readonly instances: () => Instances;
  readonly presence: Presence;
  readonly decided: () => number;
  /** Instances after this index may later belong to other members. */
  readonly horizon: () => number;
  /** This member may have used its instances up to here before it started. */
  readonly formerThrough: () => number;
  readonly random: () => number;
  readonly electionTimeoutMs: number;
  readonly heartbeatIntervalMs: number;
}

export class Vigil {
  readonly #host: VigilHost;
  /** The time since which the first undecided instance has not changed. */
  #stuckSinceMs: number;
  #askAtMs = 0;

  constructor(host: VigilHost, nowMs: number) {
    this.#host = host;
    this.#stuckSinceMs = nowMs;
  }

  progressed(nowMs: number): void {
    this.#stuckSinceMs = nowMs;
  }

  /** `awaited` is the last index that a caller waits for. */
  tick(awaited: number, nowMs: number): void {
    const { instances, decided, heartbeatIntervalMs } = this.#host;
    const { order } = instances();
    if (order.size === 0) return;
    const target = Math.max(awaited, ...order.members.map((member) => instances().doneOf(member)));
    this.#revokeFormerTurns(nowMs);
    if (decided() >= target) this.#stuckSinceMs = nowMs;
    else if (nowMs - this.#stuckSinceMs >= 2 * heartbeatIntervalMs) this.ask(this.#informed(), nowMs);
    this.#revokeMissed(target, nowMs);
  }

  /** Revokes the instances that this member reserved before it restarted. No other member knows that it has forgotten them. */
  #revokeFormerTurns(nowMs: number): void {
    const { id, instances, presence, decided, horizon, formerThrough } = this.#host;
    const isVoter = instances().order.members.includes(id);
    if (!isVoter || formerThrough() <= decided() || !presence.hearsMajority) return;
    const turns = this.#openTurnsOf(id, Math.min(formerThrough(), horizon()));
    if (turns !== undefined) instances().revoke(turns, nowMs);
    this.#approachFreeTurn();
  }

  /**
   * Every start reserves further instances, so after several starts in an idle group the first free one is beyond the horizon.
   * This member cannot propose then, and the others skip their instances only for one that is awaited. So it awaits its last
   * instance within the horizon, which moves the log and the horizon on.
   */
  #approachFreeTurn(): void {
    const { id, instances, decided, horizon, formerThrough } = this.#host;
    const { order } = instances();
    if (order.nextTurn(id, formerThrough()) <= horizon()) return;
    const turns = order.turnsOf(id, decided(), horizon());
    if (turns !== undefined) instances().noteHighest(turns.through);
  }

  #openTurnsOf(member: NodeId, through: number): Turns | undefined {
    const { instances, decided } = this.#host;
    const { order } = instances();
    let from = order.nextTurn(member, decided());
    while (from <= through && instances().isDecided(from)) from += order.size;
    return order.turnsOf(member, from - 1, through);
  }

  #revokeMissed(target: number, nowMs: number): void {
    const { id, instances, presence, decided, horizon, electionTimeoutMs } = this.#host;
    const { order } = instances();
    const stuckMs = nowMs - this.#stuckSinceMs;
    if (!order.members.includes(id) || !presence.hearsMajority) return;
    if (!presence.isLeader && stuckMs < 2 * electionTimeoutMs) return;
    const awaited = order.ownerOf(decided() + 1);
    for (const member of order.members) {
      const isMissed = presence.isMissed(member);
      const isBlocking = decided() < target && member === awaited && stuckMs >= electionTimeoutMs;
      if (!isMissed && !isBlocking) continue;
      const ahead = isMissed ? ROUNDS_AHEAD * order.size : 0;
      const turns = this.#openTurnsOf(member, Math.min(target + ahead, horizon()));
      if (turns !== undefined && turns.from <= target + ahead / 2) instances().revoke(turns, nowMs);
    }
  }

  /** A member that may know the outcome of the first undecided instance. */
  #informed(): NodeId | undefined {
    const { id, instances, presence, decided, random } = this.#host;
    const { order } = instances();
    const present = order.members.filter((member) => member !== id && presence.isPresent(member));
    const ahead = present.filter((member) => instances().doneOf(member) > decided());
    const owner = order.ownerOf(decided() + 1);
    if (ahead.length === 0 && present.includes(owner)) return owner;
    const asked = ahead.length > 0 ? ahead : present;
    return asked[Math.floor(random() * asked.length)];
  }

  /** Asks a member for the instances after the last decided one, unless that was asked a moment ago. */
  ask(member: NodeId | undefined, nowMs: number): void {
    const { instances, decided, horizon, heartbeatIntervalMs } = this.#host;
    if (member === undefined || nowMs < this.#askAtMs) return;
    this.#askAtMs = nowMs + heartbeatIntervalMs;
    const from = decided() + 1;
    const known = Math.min(instances().doneOf(member), decided() + ASKED_INSTANCES, horizon());
    instances().ask(member, { from, through: Math.max(from, known), step: 1 });
  }

  /** Requests further instances from a member that has just responded, if it has more. */
  askOn(member: NodeId, nowMs: number): void {
    const { instances, decided } = this.#host;
    if (instances().doneOf(member) <= decided()) return;
    this.#askAtMs = 0;
    this.ask(member, nowMs);
  }
}
