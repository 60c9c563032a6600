/**
 * Chooses the primary where there are no elections: at first the first voter, then the member that an operator names. With a
 * single replica no other node could decide when the primary is gone.
 *
 * Invariants:
 * - an epoch belongs to one member: each appointment by an operator opens a new generation of epochs, with a range for each
 *   member, and a primary that starts again takes the next one of its range;
 * - a primary that was replaced while it was away learns so from its successor, whose epochs are greater. It waits a moment for
 *   that before it continues;
 * - before a primary hands over it durably records that it is no longer the primary.
 *
 * A member whose stored epoch was damaged takes the newest epoch that remains in its log, whose range identifies the primary at
 * that time.
 */
import type { HardState, NodeId } from '../log-core.js';
import type { Roles } from '../raft/roles.js';
import type { PrimaryState } from './state.js';

const EPOCHS_OF_GENERATION = 2 ** 24;
const EPOCHS_OF_MEMBER = 2 ** 20;
/** The maximum number of epochs that a primary can have begun without leaving a trace. */
const EPOCHS_SKIPPED = 2 ** 10;
/** Stored in `votedFor` when the name of the primary was lost. No member has this name. */
const FORGOTTEN = '?';

/** Returns the hard state with which a member continues after losing the stored one. `newest` is the newest known epoch. */
export function toRecoveredHardState(newest: number): HardState {
  const end = (toEpochRange(newest) + 1) * EPOCHS_OF_MEMBER;
  return {
    term: Math.max(newest, Math.min(newest + EPOCHS_SKIPPED, end - EPOCHS_SKIPPED)),
    votedFor: FORGOTTEN,
  };
}

/** Returns the number of an epoch's range, which is the same for all epochs that a member gets by one appointment. */
function toEpochRange(epoch: number): number {
  return Math.floor(epoch / EPOCHS_OF_MEMBER);
}

/** The owner of an epoch, among the voters at that time. */
function getEpochOwner(epoch: number, voters: readonly NodeId[]): NodeId | undefined {
  return voters[Math.floor((epoch % EPOCHS_OF_GENERATION) / EPOCHS_OF_MEMBER)];
}

export class Appointment {
  readonly #state: PrimaryState;
  readonly #roles: Roles;
  /** When this member resumes leading, if it was the primary before it stopped. */
  #resumesAtMs = Number.POSITIVE_INFINITY;
  #range: number;

  constructor(state: PrimaryState, roles: Roles) {
    this.#state = state;
    this.#roles = roles;
    const { id, term, votedFor, options, configurations, nowMs } = state;
    this.#range = toEpochRange(term);
    const { voters } = configurations.latest;
    const isFirst = term === 0 && voters[0] === id;
    const wasPrimary = votedFor === FORGOTTEN ? getEpochOwner(term, voters) === id : votedFor === id;
    if (isFirst) this.#resumesAtMs = nowMs;
    // A member without a state does not know the members either, and cannot lead.
    else if (wasPrimary && voters.includes(id)) this.#resumesAtMs = nowMs + options.electionTimeoutMs;
  }

  tick(): void {
    const state = this.#state;
    // An epoch may be known before its primary leads: continuing above it would use epochs of another member.
    if (toEpochRange(state.term) !== this.#range) state.dismiss();
    this.#range = toEpochRange(state.term);
    if (state.leader !== undefined) this.#resumesAtMs = Number.POSITIVE_INFINITY;
    if (state.nowMs < this.#resumesAtMs) return;
    this.#resumesAtMs = Number.POSITIVE_INFINITY;
    state.appoint(state.id);
  }

  /** Makes this member the primary at an operator's request. Returns false if that is not possible. */
  begin(): boolean {
    const state = this.#state;
    if (state.role === 'leader') return true;
    const seat = state.configurations.latest.voters.indexOf(state.id);
    // This member may have fewer entries than it has acknowledged (`Doubt`). That does not matter here: the log was compared with
    // all reachable members before the appointment.
    if (seat < 0 || state.diskHangs || state.isContradicted || state.isRestoring) return false;
    const generation = Math.floor(state.term / EPOCHS_OF_GENERATION) + 1;
    this.#roles.becomeFollower(generation * EPOCHS_OF_GENERATION + seat * EPOCHS_OF_MEMBER, undefined);
    this.#range = toEpochRange(state.term);
    state.appoint(state.id);
    return true;
  }

  /** Hands over to a member that has the whole log. Returns false if it does not have it yet. */
  resignTo(successor: NodeId): boolean {
    const state = this.#state;
    if (state.role !== 'leader' || state.progress.get(successor)?.matchIndex !== state.log.lastIndex)
      return false;
    this.#roles.becomeFollower(state.term + 1, undefined);
    state.appoint(successor);
    state.outbox.sendAfterPersist(successor, { kind: 'timeout-now', term: state.term });
    return true;
  }
}
