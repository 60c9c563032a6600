/** The data of the lifecycle: keys of 16 bytes with values of 100, and one sorted set with a tenth as many members. */
import assert from 'node:assert/strict';
import { hash32 } from '../../src/base/slots.js';
import type { LifecycleCluster, LifecycleCommand } from './cluster.js';

export const SORTED_SET_KEY = 'scores';
/** The number of keys is a multiple of this, so that all fractions of it are whole batches. */
export const KEY_COUNT_UNIT = 1000;
const BATCH_KEYS = 100;
const BATCHES_IN_FLIGHT = 16;
const RANGE_KEYS = 500_000;
const SAMPLES = 20;
/** Multiplying by this prime permutes the numbers below any count that it does not divide. */
const SCATTER = 15_485_863;

export const toDatasetKey = (number: number): string => `key:${String(number).padStart(12, '0')}`;
export const toDatasetValue = (number: number): string => String(number).padEnd(100, '.');
export const scatterNumber = (number: number, count: number): number => (number * SCATTER) % count;

/** What the cluster must hold after a step. */
export interface ExpectedData {
  readonly hasSortedSet: boolean;
  /** The keys whose numbers end in these digits are gone. */
  readonly removedDigits: readonly number[];
}

function listNumbers(first: number): number[] {
  return Array.from({ length: BATCH_KEYS }, (_, offset) => first + offset);
}

/** Passes the numbers below `count` to `handle`, in batches of which several are in flight. */
export async function forEachBatch(
  count: number,
  handle: (numbers: number[]) => Promise<void>,
): Promise<void> {
  let next = 0;
  const runLane = async (): Promise<void> => {
    while (next < count) {
      next += BATCH_KEYS;
      await handle(listNumbers(next - BATCH_KEYS));
    }
  };
  await Promise.all(Array.from({ length: BATCHES_IN_FLIGHT }, runLane));
}

export class Dataset {
  readonly #cluster: LifecycleCluster;
  readonly keyCount: number;
  readonly memberCount: number;

  constructor(cluster: LifecycleCluster, keyCount: number) {
    this.#cluster = cluster;
    this.keyCount = keyCount;
    this.memberCount = keyCount / 10;
  }

  /** Returns the numbers of all keys, ascending within each range of key hashes. Neighbours then share pages of the store and of the key order. */
  listInCheapestOrder(): Float64Array {
    const { keyCount } = this;
    const hashesPerRange = 2 ** 32 / Math.ceil(keyCount / RANGE_KEYS);
    const findRange = (number: number): number =>
      Math.floor(hash32(Buffer.from(toDatasetKey(number))) / hashesPerRange);
    return new Float64Array(keyCount)
      .map((_, number) => findRange(number) * keyCount + number)
      .sort()
      .map((position) => position % keyCount);
  }

  /** Returns the ZADD of these members. Each one's score is also its final rank. */
  toZadd(numbers: readonly number[]): LifecycleCommand {
    return [
      'ZADD',
      SORTED_SET_KEY,
      ...numbers.flatMap((number) => [String(scatterNumber(number, this.memberCount)), toDatasetKey(number)]),
    ];
  }

  countKeys({ hasSortedSet, removedDigits }: ExpectedData): number {
    return (this.keyCount / 10) * (10 - removedDigits.length) + Number(hasSortedSet);
  }

  async checkKeys(numbers: readonly number[], { removedDigits }: ExpectedData): Promise<void> {
    const values = (await this.#cluster.read('MGET', ...numbers.map(toDatasetKey))) as unknown[];
    for (const [index, number] of numbers.entries())
      assert.equal(
        String(values[index]),
        removedDigits.includes(number % 10) ? 'null' : toDatasetValue(number),
      );
  }

  /** Checks the numbers of keys and members, and a sample of each. */
  async check(expected: ExpectedData): Promise<void> {
    const cluster = this.#cluster;
    assert.equal(await cluster.read('DBSIZE'), this.countKeys(expected));
    assert.equal(await cluster.read('ZCARD', SORTED_SET_KEY), expected.hasSortedSet ? this.memberCount : 0);
    for (let sample = 0; sample < SAMPLES; sample++) {
      await this.checkKeys(
        listNumbers(sample * BATCH_KEYS).map((number) => scatterNumber(number, this.keyCount)),
        expected,
      );
      const member = scatterNumber(sample, this.memberCount);
      const rank = await cluster.read('ZRANK', SORTED_SET_KEY, toDatasetKey(member));
      assert.equal(rank, expected.hasSortedSet ? scatterNumber(member, this.memberCount) : null);
    }
  }
}
