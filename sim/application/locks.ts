/** Callers that work under locks and as elected leaders, with the real renewals (`docs/develop/locks.md`). */
import { hasErrorCode } from '../../src/client/bucket/key-errors.js';
import type { HeldLock } from '../../src/client/locks/options.js';
import type { SeededRandom } from '../env/random.js';
import type { Application, ApplicationOperation } from './application.js';
import { SLOW_CALL_MS } from './disturbances.js';
import type { ApplicationInstance } from './instance.js';
import type { ApplicationWorld } from './world.js';
import { DeliberateError, WriteOutcomes } from './write-outcomes.js';

const LOCK_NAME = 'app:lock';
/** Holders append to this list under their token. */
const GUARDED = 'app:guarded';
const TTL_MS = 2000;
/** A holder stops believing in its lock this long before its lease ends. */
const MARGIN_MS = 0.2 * TTL_MS;
/** The manual promises that a lock is kept while each write takes less than 40 % of its lease. */
const SLOW_WRITE_MS = 0.39 * TTL_MS;
/** An earlier loss may be due to the call that has granted the lock, whose wait hides how slow it was. */
const RENEWED_AFTER_MS = 0.45 * TTL_MS;
/** The time for a few calls that are not slow. */
const CALLS_MS = 500;
/** A waiter whose node misses the release asks again after a third of its lease. */
const PASSED_ON_WITHIN_MS = TTL_MS / 3 + CALLS_MS;

interface LockCaller {
  readonly instance: ApplicationInstance;
  readonly sinceMs: number;
  readonly waitMs: number | undefined;
  /** The option `signal`. */
  readonly signal: AbortSignal | undefined;
}

interface LockHolder extends HeldLock {
  readonly caller: LockCaller;
  readonly instance: ApplicationInstance;
  readonly sinceMs: number;
}

export class LockApplication implements Application {
  readonly #world: ApplicationWorld;
  readonly #outcomes = new WriteOutcomes('fencing tokens');
  readonly #tokens = new Map<string, number>();
  readonly #waiters = new Set<LockCaller>();
  readonly #holders = new Set<LockHolder>();
  #latest: LockHolder | undefined;
  /** When a caller last gave up the lock, or its place in the queue. */
  #leftAtMs = 0;

  constructor(world: ApplicationWorld) {
    this.#world = world;
  }

  start(instance: ApplicationInstance): ApplicationOperation {
    return async (random) => {
      const way = random.pick(['callback', 'callback', 'handle', 'elect'] as const);
      const waitMs = way !== 'elect' && random.chance(0.3) ? random.pick([0, 300]) : undefined;
      const signal = random.chance(0.2) ? this.#abortLater(instance, random) : undefined;
      const caller = { instance, sinceMs: this.#world.nowMs, waitMs, signal };
      this.#waiters.add(caller);
      try {
        await this.#lock(caller, way, random);
      } catch (error) {
        if (hasErrorCode(error, 'TIMEOUT')) this.#checkWait(caller, true);
        if (!hasErrorCode(error, 'LOCK_LOST')) throw error;
        instance.require(
          way !== 'elect' || signal?.aborted === true,
          'lock loss',
          'a leader that has lost its lock does not campaign again',
        );
      } finally {
        if (this.#waiters.delete(caller)) this.#leftAtMs = this.#world.nowMs;
      }
    };
  }

  async audit(instance: ApplicationInstance): Promise<void> {
    const writes = await instance.bucket.list(GUARDED).slice();
    const tokens = writes.map((id) => this.#tokens.get(id)!);
    const late = tokens.findIndex((token, at) => token < (tokens[at - 1] ?? 0));
    instance.require(
      late === -1,
      'fencing tokens',
      `${writes[late]} of a former holder follows ${writes[late - 1]}`,
    );
    this.#outcomes.verify(instance, writes);
  }

  /** Returns a signal that must end its call's wait at once, or abort the signal of its work. */
  #abortLater(instance: ApplicationInstance, random: SeededRandom): AbortSignal {
    const ending = new AbortController();
    const check = (): void => {
      const isWaiting = [...this.#waiters].some(({ signal }) => signal === ending.signal);
      const isWorking = [...this.#holders].some(
        ({ caller, signal }) => caller.signal === ending.signal && !signal.aborted,
      );
      instance.require(
        !isWaiting && !isWorking,
        'lock signals',
        `a call ${isWaiting ? 'waits' : 'works'} on despite its signal`,
      );
    };
    instance.clock.startTimer(random.exponential(50), () => {
      ending.abort(new DeliberateError('the caller has left'));
      instance.clock.startTimer(0, check);
    });
    return ending.signal;
  }

  async #lock(caller: LockCaller, way: 'callback' | 'handle' | 'elect', random: SeededRandom): Promise<void> {
    const { instance, waitMs, signal } = caller;
    const { bucket } = instance;
    let isLost = false;
    const work = async (held: HeldLock): Promise<void> => {
      await this.#hold(caller, held, random);
      isLost = hasErrorCode(held.signal.reason, 'LOCK_LOST');
    };
    if (way === 'elect') await bucket.elect(LOCK_NAME, work, { ttlMs: TTL_MS, signal });
    else if (way === 'callback') await bucket.lock(LOCK_NAME, work, { ttlMs: TTL_MS, waitMs, signal });
    else {
      const held = await bucket.lock(LOCK_NAME, { ttlMs: TTL_MS, waitMs, signal });
      await work(held).finally(() => held.release());
    }
    instance.require(!isLost, 'lock loss', `the ${way} succeeds although its lock was lost`);
  }

  /** The work ignores its signal, as that of a paused process does. */
  async #hold(caller: LockCaller, { signal, token }: HeldLock, random: SeededRandom): Promise<void> {
    const { instance } = caller;
    const holder = { caller, instance, signal, token, sinceMs: this.#world.nowMs };
    if (this.#waiters.delete(caller)) this.#checkGrant(caller);
    if (!signal.aborted) this.#checkExclusion(holder);
    // The listener stays, because the release may find a loss too.
    signal.addEventListener('abort', () => {
      if (hasErrorCode(signal.reason, 'LOCK_LOST')) this.#checkLoss(holder);
    });
    this.#holders.add(holder);
    try {
      await this.#write(holder, random);
      const isLong = random.chance(0.1);
      if (isLong) this.#disturbHolder(instance, random);
      await instance.sleep(isLong ? 1.2 * TTL_MS : random.exponential(30));
      if (random.chance(0.7)) await this.#write(holder, random);
    } finally {
      this.#holders.delete(holder);
      this.#leftAtMs = this.#world.nowMs;
    }
  }

  /** Faults at random times seldom last from a renewal to the end of its lease. */
  #disturbHolder(instance: ApplicationInstance, random: SeededRandom): void {
    const { cluster, swarm } = this.#world;
    if (swarm.instanceFaultEveryMs === 0 || cluster.closing) return;
    const fault = random.pick(['pause', 'cut', 'delay', 'none'] as const);
    if (fault === 'pause') cluster.later(0, () => instance.pause(1.3 * TTL_MS));
    else if (fault === 'cut') instance.connection.cut(1.1 * TTL_MS);
    else if (fault === 'delay')
      instance.connection.delayReplies(random.between(0.3, 0.7) * TTL_MS, 1.2 * TTL_MS);
  }

  async #write({ instance, token }: LockHolder, random: SeededRandom): Promise<void> {
    const { bucket } = instance;
    const id = this.#outcomes.createId();
    this.#tokens.set(id, token);
    const write: Promise<unknown> = random.chance(0.5)
      ? bucket.list(GUARDED).push(id, { token })
      : bucket.transaction((tx) => tx.list(GUARDED).push(id), { token });
    await this.#outcomes.track(instance, id, write);
    this.#world.count('checkedHolders');
  }

  /** A paused holder cannot notice its loss. */
  #checkExclusion(holder: LockHolder): void {
    const world = this.#world;
    const { instance, token } = holder;
    for (const other of this.#holders) {
      const believes = !other.signal.aborted && !other.instance.wasPausedSince(world.nowMs - 1);
      if (believes && world.areLeasesExact(other.sinceMs - TTL_MS, MARGIN_MS))
        instance.require(
          false,
          'lock exclusion',
          `${other.instance.name} believes that it holds the lock too`,
        );
    }
    const latest = this.#latest;
    if (latest === undefined || token > latest.token) this.#latest = holder;
    else if (token === latest.token || world.areLeasesExact(latest.sinceMs - TTL_MS, MARGIN_MS))
      instance.require(false, 'lock exclusion', `token ${token} is granted after ${latest.token}`);
  }

  #checkLoss({ instance, sinceMs }: LockHolder): void {
    const world = this.#world;
    const mustBeKept =
      world.nowMs - sinceMs >= RENEWED_AFTER_MS &&
      instance.isSmoothSince(sinceMs, SLOW_WRITE_MS) &&
      world.areLeasesExact(sinceMs - TTL_MS, MARGIN_MS);
    instance.require(!mustBeKept, 'lock renewals', 'the lock is lost although the cluster responds');
  }

  #checkGrant(caller: LockCaller): void {
    const world = this.#world;
    const { instance, sinceMs } = caller;
    this.#checkWait(caller, false);
    for (const other of this.#waiters)
      if (
        other.waitMs === undefined &&
        other.sinceMs < sinceMs - SLOW_CALL_MS - 1 &&
        world.isCalmSince(other.sinceMs, TTL_MS)
      )
        instance.require(false, 'lock order', `it overtakes a caller of ${other.instance.name}`);
    // The entry of a caller that a fault has hit stays for one lease.
    const freeFromMs = world.nowMs - PASSED_ON_WITHIN_MS;
    if (Math.max(sinceMs, this.#leftAtMs) < freeFromMs && world.isCalmSince(freeFromMs - TTL_MS, TTL_MS))
      instance.require(
        false,
        'lock progress',
        `it has waited for a lock that was free since ${this.#leftAtMs} ms`,
      );
  }

  #checkWait({ instance, sinceMs, waitMs }: LockCaller, hasTimedOut: boolean): void {
    if (!instance.isSmoothSince(sinceMs)) return;
    const [waitedMs, limitMs] = [this.#world.nowMs - sinceMs, waitMs ?? Number.POSITIVE_INFINITY];
    const isKept = waitedMs <= limitMs + CALLS_MS && (!hasTimedOut || waitedMs >= limitMs - 1);
    instance.require(
      isKept,
      'lock progress',
      `a call with waitMs ${waitMs} has waited ${Math.round(waitedMs)} ms`,
    );
  }
}
