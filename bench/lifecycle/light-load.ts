/** One client beside each step, which writes a new field of a hash, reads a key and requests a rank, four times a second. */
import assert from 'node:assert/strict';
import type { LifecycleCluster } from './cluster.js';
import { type Dataset, SORTED_SET_KEY, scatterNumber, toDatasetKey } from './dataset.js';

const LOAD_KEY = 'load';
const PAUSE_MS = 250;

export class LightLoad {
  readonly #cluster: LifecycleCluster;
  readonly #name: string;
  readonly #acknowledged: string[] = [];
  readonly #running: Promise<void>;
  #isStopped = false;
  readonly failures: unknown[] = [];
  longestCallMs = 0;

  /** `name` distinguishes its fields from those that a backup or an interrupted step has left. */
  constructor(cluster: LifecycleCluster, dataset: Dataset, name: string, mayWrite: boolean) {
    this.#cluster = cluster;
    this.#name = name;
    this.#running = this.#run(dataset, mayWrite);
  }

  async #run({ keyCount, memberCount }: Dataset, mayWrite: boolean): Promise<void> {
    const cluster = this.#cluster;
    for (let round = 0; !this.#isStopped; round++) {
      const field = `${this.#name}:${round}`;
      if (mayWrite && (await this.#call(() => cluster.write([['HSET', LOAD_KEY, field, field]]))))
        this.#acknowledged.push(field);
      await this.#call(() => cluster.read('GET', toDatasetKey(scatterNumber(round, keyCount))));
      await this.#call(() =>
        cluster.read('ZRANK', SORTED_SET_KEY, toDatasetKey(scatterNumber(round, memberCount))),
      );
      await cluster.sleep(PAUSE_MS);
    }
  }

  /** Returns whether the call succeeded. */
  async #call(send: () => Promise<unknown>): Promise<boolean> {
    const startMs = this.#cluster.nowMs();
    try {
      await send();
      return true;
    } catch (error) {
      this.failures.push(error);
      return false;
    } finally {
      this.longestCallMs = Math.max(this.longestCallMs, this.#cluster.nowMs() - startMs);
    }
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    return this.#running;
  }

  /** Checks that every acknowledged write is there, and then deletes them. */
  async checkAndDelete(): Promise<void> {
    const found = new Set(((await this.#cluster.read('HVALS', LOAD_KEY)) as unknown[]).map(String));
    assert.deepEqual(
      this.#acknowledged.filter((field) => !found.has(field)),
      [],
    );
    await this.#cluster.write([['DEL', LOAD_KEY]]);
  }
}
