/**
 * A tour calls methods one after another on the healed cluster, and compares each result with the manual. It has its own process,
 * clock and keys, and meets the faults that it scripts. After any other failed call it is repeated with new keys.
 */
import { inspect, isDeepStrictEqual } from 'node:util';
import { QuoinError } from '../../../src/base/errors.js';
import { BucketHandle } from '../../../src/client/bucket/bucket-handle.js';
import { isTransientError } from '../../../src/client/locks/lease.js';
import { unlessAborted } from '../../../src/client/signals.js';
import type { CallResult, CommandName } from '../../../src/embed/packet.js';
import { type CallSender, WorkerTransport } from '../../../src/embed/worker-transport.js';
import { findWaitMs } from '../connection.js';
import type { ApplicationInstance } from '../instance.js';
import { DeliberateError } from '../write-outcomes.js';
import { ManualClock } from './manual-clock.js';

export const HOUR_MS = 3_600_000;
export const DAY_MS = 24 * HOUR_MS;
const POLL_MS = 20;
const REACHED_WITHIN_MS = 30_000;

/** The scripts of tours, by the names of their checkers. */
export type TourScripts = Readonly<Record<string, (tour: Tour) => Promise<void>>>;

export class Tour {
  readonly instance: ApplicationInstance;
  readonly clock: ManualClock;
  readonly bucket: BucketHandle;
  /** The names of the tour's keys, tables and queues begin with this. */
  readonly name: string;
  /** Scripts a fault: it returns the outcome of a call in place of `send`. */
  intercept: ((command: CommandName, send: () => Promise<CallResult>) => Promise<CallResult>) | undefined;
  readonly #checker: string;
  readonly #warnings: readonly string[];
  /** The calls that do not ask the node to wait. */
  readonly #commands: CommandName[] = [];
  readonly #failure = new AbortController();
  #openCalls = 0;

  constructor(instance: ApplicationInstance, checker: string, warnings: readonly string[]) {
    this.instance = instance;
    this.name = `tour-${instance.random.hex(8)}`;
    this.clock = new ManualClock(instance.clock);
    this.bucket = this.openBucket();
    this.#checker = checker;
    this.#warnings = warnings;
  }

  /** The process warnings that name the tour's table, queue or job. */
  get warnings(): string[] {
    return this.#warnings.filter((warning) => warning.includes(this.name));
  }

  /** Each handle is that of another client. */
  openBucket(Transport = WorkerTransport): BucketHandle {
    const caller: CallSender = (...call) =>
      this.intercept?.(call[1], () => this.#send(...call)) ?? this.#send(...call);
    return new BucketHandle(new Transport('default', caller, this.clock, this.instance.death));
  }

  readonly #send: CallSender = async (...call) => {
    const isCounted = findWaitMs(call[1], call[2]) === 0;
    if (isCounted) this.#commands.push(call[1]);
    this.#openCalls += Number(isCounted);
    try {
      return await this.instance.connection.call(...call);
    } catch (error) {
      if (isTransientError(error)) this.#failure.abort(error);
      throw error;
    } finally {
      this.#openCalls -= Number(isCounted);
    }
  };

  async run(script: TourScripts[string]): Promise<void> {
    try {
      await unlessAborted(script(this), this.#failure.signal);
    } catch (error) {
      const message = error instanceof DeliberateError ? error.message : inspect(error);
      this.instance.require(this.#failure.signal.aborted, this.#checker, message);
      throw new DeliberateError('the tour has failed');
    }
  }

  expect(subject: string, actual: unknown, expected: unknown): void {
    if (isDeepStrictEqual(actual, expected)) return;
    const [found, wanted] = [actual, expected].map((value) =>
      inspect(value, { depth: 5, compact: true, breakLength: Number.POSITIVE_INFINITY }),
    );
    throw new DeliberateError(`${subject}: ${found}, not ${wanted}`);
  }

  /** Resolves when the client has done all that it can do before the clock moves or a wait at the node ends. */
  async settle(): Promise<void> {
    for (let sent = -1; sent < this.#commands.length;) {
      sent = this.#openCalls === 0 ? this.#commands.length : -1;
      await this.instance.sleep(POLL_MS);
    }
  }

  async advance(durationMs: number): Promise<void> {
    await this.settle();
    this.clock.advance(durationMs);
    await this.settle();
  }

  async waitFor(state: string, isReached: () => boolean): Promise<void> {
    for (let waitedMs = 0; !isReached(); waitedMs += POLL_MS) {
      if (waitedMs > REACHED_WITHIN_MS) throw new DeliberateError(`not reached: ${state}`);
      await this.instance.sleep(POLL_MS);
    }
  }

  async recordCommands(work: () => Promise<unknown>): Promise<CommandName[]> {
    const before = this.#commands.length;
    await work();
    return this.#commands.slice(before);
  }

  /** Returns the keys with their versions, so that two results differ after any write. */
  async listVersions(prefix: string): Promise<string[]> {
    const versions: string[] = [];
    for await (const { key, version } of this.bucket.entries({ prefix })) versions.push(`${key}@${version}`);
    return versions;
  }
}

/** Resolves to the error of a call, or to undefined if it succeeds. */
export async function catchError(call: Promise<unknown>): Promise<QuoinError | undefined> {
  try {
    await call;
    return undefined;
  } catch (error) {
    if (error instanceof QuoinError) return error;
    throw error;
  }
}

export async function catchCode(call: Promise<unknown>): Promise<string | undefined> {
  return (await catchError(call))?.code;
}

/** Stands for a handler that ignores its signal, or a call that gets no reply. */
export function hang(): Promise<never> {
  return new Promise(() => {});
}
