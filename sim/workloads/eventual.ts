/**
 * Keys of an eventual bucket, which are read, written and deleted through any node, with quorums of any size. There are two
 * kinds: hot keys, which many clients change at the same time, and short-lived keys, which are written, deleted or left to
 * expire, and then only read. Those must not come back, even if a replica was away for a long time.
 *
 * Every value is written once. `sim/checkers/eventual-keys.ts` defines the allowed results of reads.
 */
import type { Reply } from '../../src/keyspace/reply.js';
import type { EventualKeys, EventualRead, EventualWrite } from '../checkers/eventual-keys.js';
import { SimulationViolation } from '../checkers/violation.js';
import { type AttemptResult, expectInteger, expectText, type SimulatedClient } from '../client.js';
import type { SeededRandom } from '../env/random.js';
import type { FinalRead, Workload } from './workload.js';

const HOT_KEYS = 4;
/** Fraction of requests to hot keys, among those to keys that are still written. */
const HOT_SHARE = 0.75;
/** After this number of operations a hot key is no longer used, deleted or not. */
const OPERATIONS_PER_KEY = 30;
const LIVING_KEYS = 6;
/** Number of retired keys that are still read. */
const REMEMBERED = 40;
/** Fraction of requests with a quorum of their own. */
const CHOICE_RATE = 0.4;

export interface EventualWorkloadOptions {
  readonly bucket: string;
  readonly keys: EventualKeys;
  /** Number of replicas of each key, and the quorums of the bucket. */
  readonly n: number;
  readonly r: number;
  readonly w: number;
  /** Reads without an r of their own end with the first replica that has the key. */
  readonly firstFound: boolean;
  /** Fraction of requests that read retired keys. */
  readonly pastReadRate: number;
  /** Persistent clients repeat their writes. */
  readonly repeatsWrites: boolean;
  /** Checks the version of an acknowledged write. */
  readonly checkVersion: (version: number, w: number) => void;
}

/** A short-lived key. */
interface ShortLivedKey {
  readonly key: string;
  writes: number;
  busy: boolean;
}

export class EventualWorkload implements Workload {
  readonly name: string;
  readonly #options: EventualWorkloadOptions;
  readonly #hot: { key: string; uses: number }[] = [];
  readonly #living: ShortLivedKey[] = [];
  readonly #past: string[] = [];
  #names = 0;
  #values = 0;

  constructor(options: EventualWorkloadOptions) {
    this.#options = options;
    this.name = options.bucket;
    for (let i = 0; i < HOT_KEYS; i++) this.#hot.push(this.#newHot());
    for (let i = 0; i < LIVING_KEYS; i++) this.#living.push(this.#newShortLivedKey());
  }

  #newHot(): { key: string; uses: number } {
    return { key: `hot-${this.#names++}`, uses: 0 };
  }

  #newShortLivedKey(): ShortLivedKey {
    return { key: `life-${this.#names++}`, writes: 0, busy: false };
  }

  operate(client: SimulatedClient, done: () => void): void {
    const draw = client.random.float();
    const changing = 1 - this.#options.pastReadRate;
    if (draw < changing * HOT_SHARE) this.#onHot(client, done);
    else if (draw < changing) this.#onLiving(client, done);
    else if (this.#past.length === 0) done();
    else this.#read(client, client.random.pick(this.#past.slice(-REMEMBERED)), done);
  }

  #onHot(client: SimulatedClient, done: () => void): void {
    const at = client.random.integer(this.#hot.length);
    const hot = this.#hot[at]!;
    if (++hot.uses >= OPERATIONS_PER_KEY) {
      this.#hot[at] = this.#newHot();
      this.#past.push(hot.key);
    }
    const draw = client.random.float();
    if (draw < 0.5) this.#read(client, hot.key, done);
    else if (draw < 0.92) this.#put(client, hot.key, 0, done);
    else this.#delete(client, hot.key, done);
  }

  #onLiving(client: SimulatedClient, done: () => void): void {
    const at = client.random.integer(this.#living.length);
    const shortLived = this.#living[at]!;
    const ends = shortLived.writes > 0 && client.random.chance(0.35);
    if (shortLived.busy || (!ends && client.random.chance(0.3))) {
      this.#read(client, shortLived.key, done);
      return;
    }
    if (ends) {
      // From now on the key is only read, regardless of the deletion's outcome.
      this.#living[at] = this.#newShortLivedKey();
      this.#past.push(shortLived.key);
      this.#delete(client, shortLived.key, done);
      return;
    }
    shortLived.writes++;
    shortLived.busy = true;
    const ttlMs = client.random.chance(0.2) ? client.random.pick([50, 500, 5000]) : 0;
    this.#put(client, shortLived.key, ttlMs, () => {
      shortLived.busy = false;
      done();
    });
  }

  /** Returns the bucket's own quorum, or another one. */
  #choice(random: SeededRandom, ofBucket: number): number {
    return random.chance(CHOICE_RATE) ? 1 + random.integer(this.#options.n) : ofBucket;
  }

  #put(client: SimulatedClient, key: string, ttlMs: number, done: () => void): void {
    const { keys, w: ofBucket } = this.#options;
    const w = this.#choice(client.random, ofBucket);
    const value = `${key}-${++this.#values}`;
    const write = keys.callWrite(key, value, ttlMs, w);
    this.#send(client, 'quoin.put', [key, value, String(ttlMs), 'any'], write, (result) => {
      this.#settle(write, result, (reply) => expectInteger(reply));
      done();
    });
  }

  #delete(client: SimulatedClient, key: string, done: () => void): void {
    const { keys, w: ofBucket } = this.#options;
    const w = this.#choice(client.random, ofBucket);
    const write = keys.callWrite(key, null, 0, w);
    this.#send(client, 'quoin.delete', [key, 'any'], write, (result) => {
      this.#settle(write, result, () => undefined);
      done();
    });
  }

  #send(
    client: SimulatedClient,
    command: string,
    args: readonly string[],
    write: EventualWrite,
    done: (result: AttemptResult) => void,
  ): void {
    const { bucket, keys, repeatsWrites } = this.#options;
    const quorum = { w: write.w };
    if (!repeatsWrites || !client.persistent) client.once(command, args, bucket, quorum, done);
    else
      client.repeated(
        command,
        args,
        bucket,
        quorum,
        (version) => keys.noteIndeterminate(write, version),
        done,
      );
  }

  #settle(
    write: EventualWrite,
    result: AttemptResult,
    parseVersion: (reply: Reply) => number | undefined,
  ): void {
    const { keys, checkVersion } = this.#options;
    if (result.kind === 'failed') keys.failed(write);
    if (result.kind !== 'reply') return;
    const version = result.version;
    if (version === undefined || (parseVersion(result.reply) ?? version) !== version)
      throw new SimulationViolation(
        'eventual',
        `a write of ${write.key} answers another version than it has`,
      );
    checkVersion(version, write.w);
    keys.acknowledged(write, version);
  }

  #read(client: SimulatedClient, key: string, done: (succeeded: boolean) => void): void {
    const { bucket, keys, r: ofBucket, firstFound } = this.#options;
    const r = this.#choice(client.random, ofBucket);
    const read: EventualRead = keys.callRead(key, r);
    client.once('quoin.get', [key], bucket, firstFound && r === ofBucket ? {} : { r }, (result) => {
      if (result.kind === 'reply') {
        const { value, version } = parseRecord(result.reply);
        keys.checkRead(read, value, version);
      }
      done(result.kind === 'reply');
    });
  }

  finalReads(): readonly FinalRead[] {
    // These keys are read at every node after convergence (`sim/convergence.ts`).
    return [];
  }

  check(): void {
    // Checked during the run.
  }
}

/** Parses a reply of `quoin.get`. Version 0 means that there is no record. */
export function parseRecord(reply: Reply): { readonly value: string | null; readonly version: number } {
  if (reply === null) return { value: null, version: 0 };
  if (!Array.isArray(reply)) throw new TypeError('expected value and version');
  const parts: readonly Reply[] = reply;
  return { value: expectText(parts[0] ?? null), version: expectInteger(parts[1] ?? null) };
}
