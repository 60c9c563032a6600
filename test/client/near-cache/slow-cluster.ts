/**
 * A bucket of a cluster in which every message is delayed, in the virtual time of `vi.useFakeTimers`. Change notifications can be
 * late, suspended or lost. Writes can fail, or take effect long after the client has given up on them.
 */
import { QuoinError } from '../../../src/base/errors.js';
import { type Bytes, type Entry, toBuffer, type WriteOptions } from '../../../src/client/bucket/bucket.js';
import type {
  BucketTransport,
  KeyCallArguments,
  KeyCallName,
  KeyCallResult,
} from '../../../src/client/bucket/bucket-transport.js';
import type { InvalidationBatch } from '../../../src/client/near-cache/changed-keys.js';
import { SYSTEM_CLOCK } from '../../../src/client/timers.js';

/** One write of a key; an undefined value is a deletion. */
interface Written {
  readonly key: string;
  readonly version: number;
  readonly value: Buffer | undefined;
}

export function sleep(timeMs: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, timeMs));
}

function unused(): never {
  throw new Error('not part of this cluster');
}

export class SlowCluster implements BucketTransport {
  readonly clock = SYSTEM_CLOCK;
  readonly name = 'slow';
  readonly readTraits = unused;
  readonly readIdentity = unused;
  /** All writes in their order. Versions count from 1. */
  readonly log: Written[] = [];
  reads = 0;
  /** No change notifications are sent until this time. */
  cutUntilMs = 0;
  /** Changes before this position are no longer available. */
  lostBefore = 0;
  readonly #random: () => number;
  readonly #observers = new WeakMap<AbortSignal, (version: number) => void>();

  constructor(random: () => number) {
    this.#random = random;
  }

  /** Waits for a random network delay, which is usually short. */
  #travel(): Promise<void> {
    return sleep(this.#random() < 0.1 ? this.#random() * 400 : this.#random() * 20);
  }

  #lastOf(key: string): Written | undefined {
    return this.log.findLast((written) => written.key === key);
  }

  async #read(key: Bytes): Promise<Entry | undefined> {
    this.reads++;
    await this.#travel();
    const { value, version = 0 } = this.#lastOf(toBuffer(key).toString()) ?? {};
    await this.#travel();
    return value && { value, version, expiresAt: undefined };
  }

  async #write(key: Bytes, value: Buffer | undefined, signal: AbortSignal | undefined): Promise<number> {
    const apply = (): number => {
      const version = this.log.length + 1;
      this.log.push({ key: toBuffer(key).toString(), version, value });
      return version;
    };
    await this.#travel();
    const luck = this.#random();
    if (luck < 0.05) throw new QuoinError('OVERLOADED', 'it was not done');
    if (luck < 0.1) {
      setTimeout(apply, this.#random() * 1000);
      throw new QuoinError('OUTCOME_UNKNOWN', 'it may be done yet');
    }
    const version = apply();
    await this.#travel();
    this.#observers.get(signal!)!(version);
    return version;
  }

  /** Returns the options for a write. `acknowledged` is told its version before the writer has the answer. */
  observeWrite(acknowledged: (version: number) => void): WriteOptions {
    const { signal } = new AbortController();
    this.#observers.set(signal, acknowledged);
    return { signal };
  }

  async call<Name extends KeyCallName>(
    name: Name,
    key: Bytes,
    args: KeyCallArguments<Name>,
    signal?: AbortSignal,
  ): Promise<KeyCallResult<Name>> {
    if (name === 'getEntry') return await this.#read(key);
    if (name === 'delete') return (await this.#write(key, undefined, signal)) > 0;
    return 'value' in args ? await this.#write(key, toBuffer(args.value), signal) : unused();
  }

  async changedKeys(after: string | undefined, waitMs: number): Promise<InvalidationBatch> {
    await this.#travel();
    if (performance.now() < this.cutUntilMs) throw new QuoinError('UNREACHABLE', 'the feed is cut');
    const from = after === undefined ? this.log.length : Number(after);
    if (from < this.lostBefore) return { keys: [], position: '', isComplete: false, isReset: true };
    const untilMs = performance.now() + waitMs;
    while (this.log.length === from && performance.now() < untilMs) await sleep(5);
    // A node may know only some of the writes that other nodes have acknowledged.
    const isComplete = this.#random() < 0.8;
    const to = isComplete ? this.log.length : from + Math.floor(this.#random() * (this.log.length - from));
    const keys = this.log.slice(from, to).map(({ key, version }) => ({ key: Buffer.from(key), version }));
    await this.#travel();
    return { keys, position: String(to), isComplete, isReset: false };
  }

  listKeys = unused;
  listEntries = unused;
  readChanges = unused;
  commit = unused;
  runCommand = unused;
  waitUntilReady = unused;
  joinLockQueue = unused;
  leaveLockQueue = unused;
  readonly closing = undefined;
}
