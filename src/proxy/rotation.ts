/**
 * Decides which coordinators receive requests, and hands them out round-robin.
 *
 * Invariants:
 * - a coordinator is not handed out before its first answer, nor after its latest heartbeats failed. The exception is one that has
 *   just fallen silent, while none is healthy: it or the proxy may only have stalled, and the request would fail otherwise;
 * - while one coordinator is ready, those that still wait for leaders or for their data are not handed out, because they serve
 *   only some of the keys, or serve them late. While none is ready they are better than nothing, since eventual buckets need no
 *   leader;
 * - a refused connection counts at once. A timeout counts only the second time in a row, because a busy event loop may miss one
 *   heartbeat.
 */

/** A coordinator as the cluster map describes it. */
export interface Coordinator {
  readonly id: string;
  /** `host:port` of each server. */
  readonly resp: string;
  readonly http: string;
  readonly grpc: string;
}

/**
 * How a heartbeat ended. `waiting`: the coordinator serves requests, but is not ready (`/readyz`). `unfit`: it answers that it
 * does not serve requests.
 */
export type HeartbeatOutcome = 'ready' | 'waiting' | 'unfit' | 'refused' | 'silent';

/** `unknown`: the coordinator has not answered yet. */
export type CoordinatorState = 'unknown' | 'ready' | 'waiting' | 'down';

export interface RotationEntry extends Coordinator {
  readonly state: CoordinatorState;
  /** When the state began, by the caller's clock. */
  readonly sinceMs: number;
}

interface Member {
  coordinator: Coordinator;
  state: CoordinatorState;
  sinceMs: number;
  timeouts: number;
  /** Whether the last heartbeat that did not time out found it serving. */
  wasServing: boolean;
  /** Number of the newest heartbeat that got a response. Responses to older ones are ignored. */
  lastResponseBeat: number;
}

const MAX_TIMEOUTS = 2;
/** A silent coordinator remains the last resort for this many heartbeats, which take five seconds. */
const LAST_RESORT_TIMEOUTS = 25;

export class Rotation {
  /** By id, in the order of the map. */
  #members = new Map<string, Member>();
  #nextIndex = 0;

  /** Replaces the coordinators by those of a new map. A coordinator keeps its state unless its HTTP address has changed. */
  setCoordinators(coordinators: readonly Coordinator[], nowMs: number): void {
    const members = new Map<string, Member>();
    for (const coordinator of coordinators) {
      const known = this.#members.get(coordinator.id);
      const kept = known !== undefined && known.coordinator.http === coordinator.http;
      if (kept) known.coordinator = coordinator;
      members.set(
        coordinator.id,
        kept
          ? known
          : {
              coordinator,
              state: 'unknown',
              sinceMs: nowMs,
              timeouts: 0,
              wasServing: false,
              lastResponseBeat: -1,
            },
      );
    }
    this.#members = members;
  }

  get coordinators(): Coordinator[] {
    return [...this.#members.values()].map(({ coordinator }) => coordinator);
  }

  /**
   * Records how a heartbeat to a coordinator ended. `beat` is the heartbeat's number, which grows. Returns whether the
   * coordinator's state has changed.
   */
  recordHeartbeat(id: string, beat: number, outcome: HeartbeatOutcome, nowMs: number): boolean {
    const member = this.#members.get(id);
    if (member === undefined || beat <= member.lastResponseBeat) return false;
    if (outcome === 'silent') {
      member.timeouts++;
      return member.timeouts >= MAX_TIMEOUTS && setState(member, 'down', nowMs);
    }
    member.lastResponseBeat = beat;
    member.timeouts = 0;
    const isServing = outcome === 'ready' || outcome === 'waiting';
    member.wasServing = isServing;
    return setState(member, isServing ? outcome : 'down', nowMs);
  }

  /** Returns the next coordinator in round-robin order, or undefined when none may serve. */
  next(): Coordinator | undefined {
    const members = [...this.#members.values()];
    const best = members.some(({ state }) => state === 'ready') ? 'ready' : 'waiting';
    const healthy = members.filter(({ state }) => state === best);
    const candidates = healthy.length > 0 ? healthy : members.filter(isLastResort);
    return candidates[this.#nextIndex++ % candidates.length]?.coordinator;
  }

  /** Whether a coordinator answers its heartbeats and serves. */
  get healthy(): boolean {
    return [...this.#members.values()].some(({ state }) => state === 'ready' || state === 'waiting');
  }

  entries(): RotationEntry[] {
    return [...this.#members.values()].map(({ coordinator, state, sinceMs }) => ({
      ...coordinator,
      state,
      sinceMs,
    }));
  }
}

function isLastResort({ wasServing, timeouts }: Member): boolean {
  return wasServing && timeouts < LAST_RESORT_TIMEOUTS;
}

function setState(member: Member, state: CoordinatorState, nowMs: number): boolean {
  if (member.state === state) return false;
  member.state = state;
  member.sinceMs = nowMs;
  return true;
}
