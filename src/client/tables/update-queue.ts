/**
 * Group commit for `update` outside a transaction. Calls on one row wait in a queue. The first is the *leader*: its transaction runs
 * the waiting calls one after the other, each on the result of the one before, and then the next waiting call leads.
 *
 * Invariants:
 * - calls share a commit only if they have the same handle, and so the same login, and the same signal and fencing token;
 * - no result or error of a call leaves before the commit has confirmed what the call has seen;
 * - a call runs again only if its commit has definitely had no effect.
 */

import { invariant, QuoinError } from '../../base/errors.js';
import { LIMITS } from '../../base/limits.js';
import { parseFencingToken } from '../bucket/arguments.js';
import type { ChangeOptions } from '../bucket/inputs.js';
import { hasErrorCode } from '../bucket/key-errors.js';
import { isTransientError } from '../locks/lease.js';
import { builtinModule } from '../platform.js';
import type { StartTimer } from '../timers.js';
import { hasEnclosingRun } from '../transactions/outer-writes.js';
import type { RunTableWrite, TableWriter } from './writer.js';

type UpdatedRow = object | undefined;
type UpdateWork = (writer: TableWriter) => Promise<UpdatedRow>;
/** A call that gets `alone` runs in a transaction of its own. */
type UpdateOutcome = { readonly row: UpdatedRow } | { readonly error: unknown } | 'alone';

interface WaitingUpdate {
  readonly work: UpdateWork;
  readonly wake: (outcome: UpdateOutcome | 'lead') => void;
}

/** Bounds the time for which a group holds the event loop. */
const MAX_FOLLOWERS = 127;
const asyncHooks = builtinModule('node:async_hooks');

/** A callback or a schema may read an `AsyncLocalStorage`, and must find its own caller's values there. */
function bindToCaller(work: UpdateWork): UpdateWork {
  if (asyncHooks === undefined) return work;
  const caller = new asyncHooks.AsyncResource('QuoinUpdate');
  return (writer) => caller.runInAsyncScope(work, undefined, writer);
}

/** A write that throws has buffered nothing, so the group goes on without it. */
async function tryUpdate(work: UpdateWork, writer: TableWriter): Promise<UpdateOutcome> {
  try {
    return { row: await work(writer) };
  } catch (error) {
    // The limit of a transaction's keys may have stopped the call between two writes.
    if (isTransientError(error) || hasErrorCode(error, 'REQUEST_TOO_LARGE')) throw error;
    return { error };
  }
}

async function runUpdates(
  work: UpdateWork,
  followers: readonly WaitingUpdate[],
  writer: TableWriter,
): Promise<UpdateOutcome[]> {
  if (followers.length === 0) return [{ row: await work(writer) }];
  const outcomes = [await tryUpdate(work, writer)];
  for (const follower of followers) outcomes.push(await tryUpdate(follower.work, writer));
  return outcomes;
}

export class UpdateQueue {
  readonly #write: RunTableWrite;
  readonly #startTimer: StartTimer;
  /** The calls that wait behind each leader, by their signal, and by their fencing token and row. */
  readonly #queues = new WeakMap<object, Map<string, WaitingUpdate[]>>();

  constructor(write: RunTableWrite, startTimer: StartTimer) {
    this.#startTimer = startTimer;
    this.#write = write;
  }

  async run(id: string, work: UpdateWork, options: ChangeOptions | undefined): Promise<UpdatedRow> {
    // A call inside a transaction's callback must not queue behind a leader that waits for that transaction.
    const outcome = hasEnclosingRun() ? 'alone' : await this.#join(id, work, options);
    if (outcome === 'alone') return await this.#write(work, options);
    if ('error' in outcome) throw outcome.error;
    return outcome.row;
  }

  async #join(id: string, work: UpdateWork, options: ChangeOptions | undefined): Promise<UpdateOutcome> {
    const scope = options?.signal ?? this;
    const queues = this.#queues.get(scope) ?? new Map<string, WaitingUpdate[]>();
    this.#queues.set(scope, queues);
    const name = `${parseFencingToken(options) ?? ''} ${id}`;
    const waiting = queues.get(name) ?? [];
    if (waiting.length >= LIMITS.maxClientQueue) return 'alone';
    if (queues.has(name)) {
      const outcome = await new Promise<UpdateOutcome | 'lead'>((wake) => {
        waiting.push({ work: bindToCaller(work), wake });
      });
      if (outcome !== 'lead') return outcome;
    } else queues.set(name, waiting);
    const [own, ...others] = await this.#lead(id, work, waiting, options);
    invariant(own !== undefined && others.length <= waiting.length, 'each outcome belongs to one call');
    for (const [at, { wake }] of waiting.splice(0, others.length).entries()) wake(others[at]!);
    const next = waiting.shift();
    if (next === undefined) queues.delete(name);
    else next.wake('lead');
    return own;
  }

  /** Returns the outcomes of the leader and of the first waiting calls. */
  async #lead(
    id: string,
    work: UpdateWork,
    waiting: readonly WaitingUpdate[],
    options: ChangeOptions | undefined,
  ): Promise<UpdateOutcome[]> {
    let conflicts = -1;
    let followers: readonly WaitingUpdate[] = [];
    let stall: Error | undefined;
    const runGroup = async (writer: TableWriter): Promise<UpdateOutcome[]> => {
      if (stall !== undefined) throw stall;
      conflicts++;
      followers = [];
      await writer.readRow(id);
      // A long group would always lose against the short transactions of another process, so conflicts make it shorter.
      followers = waiting.slice(0, Math.floor(MAX_FOLLOWERS / 2 ** conflicts));
      // An asynchronous schema may hang. The group then rolls back, so that it holds up others no longer than a transaction does.
      return await new Promise((resolve, reject) => {
        const cancelTimer = this.#startTimer(LIMITS.maxReservationMs, () => {
          stall = new Error('the updates of a group take too long');
          reject(stall);
        });
        runUpdates(work, followers, writer).finally(cancelTimer).then(resolve, reject);
      });
    };
    try {
      return await this.#write(runGroup, options);
    } catch (error) {
      if (stall !== undefined && error === stall) return ['alone', ...waiting.map(() => 'alone' as const)];
      // In an outage the other calls start at once, so that they do not time out one after another.
      if (isTransientError(error))
        return [
          { error },
          ...waiting.map((_, at) => (at < followers.length ? { error } : ('alone' as const))),
        ];
      // One call may have caused the rejection, as with a row that is too large.
      const maySplit = followers.length > 0 && error instanceof QuoinError && error.definite;
      const outcome = maySplit ? 'alone' : { error };
      return [outcome, ...followers.map(() => outcome)];
    }
  }
}
