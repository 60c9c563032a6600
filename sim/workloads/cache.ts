/**
 * Strings and lists that overflow a linearizable bucket with `maxMemory`. Each key is written once. It is whole or absent, and never
 * returns once it is gone. Without eviction it stays until it is deleted. In the end the keys fit into the bound.
 */
import { isArrayReply } from '../../src/keyspace/reply.js';
import { SimulationViolation } from '../checkers/violation.js';
import { expectText, type SimulatedClient } from '../client.js';
import type { FinalRead, Workload } from './workload.js';

export const CACHE_MAX_MEMORY_BYTES = 192 * 1024;
/** The hash tag of all keys. One group holds them, so the bound of one node applies to their sum. */
export const CACHE_TAG = '{cache}';

const PARTS = 6;
const PAUSE_MEAN_MS = 40;
/** Operations choose among this many of the newest keys, which is more than fit. */
const RECENT_KEYS = 60;

interface Entry {
  readonly key: string;
  readonly isList: boolean;
  /** The value is `PARTS` times this text. */
  readonly part: string;
  /** `unknown`: a write to the key is in flight, or ended without a reply. */
  state: 'unknown' | 'written' | 'gone';
}

export class CacheWorkload implements Workload {
  readonly name = 'cache';
  operations = 0;
  /** Counts the keys that were evicted, or rejected for lack of memory. */
  readonly counters = { overflowedKeys: 0 };
  readonly #evicts: boolean;
  readonly #entries: Entry[] = [];
  #finalBytes = 0;

  constructor(evicts: boolean) {
    this.#evicts = evicts;
  }

  operate(client: SimulatedClient, done: () => void): void {
    this.operations++;
    const { random } = client;
    const pause = (): void => client.later(random.exponential(PAUSE_MEAN_MS), done);
    const recent = this.#entries.slice(-RECENT_KEYS);
    if (random.chance(recent.length < RECENT_KEYS / 2 ? 1 : 0.3)) this.#write(client, pause);
    else if (random.chance(0.85)) this.#read(client, random.pick(recent), pause);
    else
      this.#delete(
        client,
        this.#entries.find(({ state }) => state === 'written'),
        pause,
      );
  }

  #write(client: SimulatedClient, done: () => void): void {
    const key = `${CACHE_TAG}${this.operations}`;
    const part = ''.padEnd(client.random.pick([40, 1000, 2500]), key);
    const entry: Entry = { key, part, isList: client.random.chance(0.4), state: 'unknown' };
    const values = entry.isList ? Array<string>(PARTS).fill(part) : [part.repeat(PARTS)];
    this.#entries.push(entry);
    client.write(entry.isList ? 'rpush' : 'set', [key, ...values], (result) => {
      if (result.kind === 'reply') entry.state = 'written';
      if (result.kind === 'failed') entry.state = 'gone';
      if (result.kind === 'failed' && result.reply?.code === 'OUT_OF_MEMORY') this.counters.overflowedKeys++;
      done();
    });
  }

  #delete(client: SimulatedClient, entry: Entry | undefined, done: () => void): void {
    if (entry === undefined) {
      done();
      return;
    }
    entry.state = 'unknown';
    client.write('del', [entry.key], (result) => {
      if (result.kind === 'reply') entry.state = 'gone';
      done();
    });
  }

  /** `done` receives the size of the value, or undefined if the read failed. */
  #read(client: SimulatedClient, entry: Entry, done: (sizeBytes: number | undefined) => void): void {
    const { key, isList, part, state: before } = entry;
    client.read(isList ? 'lrange' : 'get', isList ? [key, '0', '-1'] : [key], (result) => {
      if (result.kind !== 'reply') return done(undefined);
      const value = (isArrayReply(result.reply) ? result.reply : [result.reply]).map(expectText).join('');
      if (value !== '' && value !== part.repeat(PARTS))
        this.#fail(`${key} has ${value.length} bytes that are not its value`);
      if (value !== '' && before === 'gone')
        this.#fail(`${key} exists after it was evicted, deleted or rejected`);
      if (value === '' && before === 'written' && entry.state === 'written') {
        if (!this.#evicts) this.#fail(`${key} is lost in a bucket that does not evict`);
        entry.state = 'gone';
        this.counters.overflowedKeys++;
      }
      done(value.length);
    });
  }

  finalReads(): readonly FinalRead[] {
    return this.#entries.map(
      (entry): FinalRead =>
        (client, done) =>
          this.#read(client, entry, (sizeBytes) => {
            this.#finalBytes += sizeBytes ?? 0;
            done(sizeBytes !== undefined);
          }),
    );
  }

  check(): void {
    if (this.#finalBytes > CACHE_MAX_MEMORY_BYTES)
      this.#fail(`the values take ${this.#finalBytes} bytes, with a maxMemory of ${CACHE_MAX_MEMORY_BYTES}`);
  }

  #fail(problem: string): never {
    throw new SimulationViolation(this.name, problem);
  }
}
