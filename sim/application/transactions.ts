/** Random transactions on a few keys, a range and a set (`docs/develop/transactions.md`). */
import { LIMITS } from '../../src/base/limits.js';
import type { BucketHandle } from '../../src/client/bucket/bucket-handle.js';
import { hasErrorCode } from '../../src/client/bucket/key-errors.js';
import type { Transaction } from '../../src/client/transactions/types.js';
import type { SeededRandom } from '../env/random.js';
import type { Application, ApplicationOperation } from './application.js';
import type { ApplicationInstance } from './instance.js';
import { MEMBERS, type ObservedReads, TransactionHistory } from './transaction-history.js';
import { APPLICATION_KEY, type ApplicationWorld } from './world.js';
import { DeliberateError, WriteOutcomes } from './write-outcomes.js';

const RANGE = 'app:range:';
const KEYS = ['app:a', 'app:b', 'app:c'];
const READABLE = [...KEYS, RANGE, MEMBERS];
const WRITABLE = [...KEYS, ...KEYS, ...[1, 2].flatMap((suffix) => [RANGE + suffix, MEMBERS + suffix])];
/** Readers of this range stop at its first key, so they do not conflict with a write of its last one. */
const LINE = 'app:line:';
const [FIRST_IN_LINE, LAST_IN_LINE] = [`${LINE}first`, `${LINE}last`];
const SLOW_RERUN_MS = 700;
/** A transaction waits for a few iterations of its event loop. */
const LOOP_MS = 5;
const MAX_BACKOFF_MS = 100;

async function readNamed(tx: Transaction, name: string): Promise<string> {
  if (!name.endsWith(':')) return (await tx.getText(name)) ?? '';
  const items: string[] = [];
  if (name === MEMBERS) for await (const member of tx.setOf(MEMBERS).values()) items.push(member);
  else for await (const { key, value } of tx.entries({ prefix: name })) items.push(`${key}=${String(value)}`);
  return items.sort().join();
}

function writeNamed(tx: Transaction, key: string, value: string | undefined): void {
  if (key.startsWith(MEMBERS)) tx.setOf(MEMBERS)[value === undefined ? 'delete' : 'add'](key);
  else if (value === undefined) tx.delete(key);
  else tx.set(key, value);
}

/** Measures for how long a transaction waits for neither the store nor its callback, and so for other transactions. */
class WaitMeter {
  readonly bucket: BucketHandle;
  readonly #instance: ApplicationInstance;
  readonly #world: ApplicationWorld;
  readonly #maxWaitMs: number;
  #busy = 0;
  #idleSinceMs: number;

  constructor(instance: ApplicationInstance, world: ApplicationWorld, maxWaitMs: number) {
    this.#instance = instance;
    this.#world = world;
    this.#maxWaitMs = maxWaitMs;
    this.#idleSinceMs = world.nowMs;
    this.bucket = instance.openBucket((...call) => this.#whileBusy(() => instance.connection.call(...call)));
  }

  run(work: (tx: Transaction) => Promise<void> | void): Promise<void> {
    return this.bucket.transaction((tx) => this.#whileBusy(async () => await work(tx)));
  }

  async #whileBusy<Result>(work: () => Promise<Result>): Promise<Result> {
    const waitedMs = this.#busy++ > 0 ? 0 : this.#world.nowMs - this.#idleSinceMs;
    this.#instance.require(
      waitedMs <= this.#maxWaitMs || this.#instance.wasPausedSince(this.#idleSinceMs),
      'transaction waits',
      `others hold up a transaction for ${Math.round(waitedMs)} ms, not at most ${this.#maxWaitMs}`,
    );
    try {
      return await work();
    } finally {
      this.#busy--;
      this.#idleSinceMs = this.#world.nowMs;
    }
  }
}

export class TransactionApplication implements Application {
  readonly #world: ApplicationWorld;
  readonly #outcomes = new WriteOutcomes('atomic commits');
  readonly #history = new TransactionHistory();
  #hasLine = false;

  constructor(world: ApplicationWorld) {
    this.#world = world;
  }

  start(instance: ApplicationInstance): ApplicationOperation {
    return async (random) => {
      const kind = random.float();
      if (!this.#hasLine) {
        await instance.bucket.set(FIRST_IN_LINE, '');
        this.#hasLine = true;
      } else if (kind < 0.15) await this.#writeLastInLine(instance);
      else if (kind < 0.3) await this.#takeFirstInLine(instance, random);
      else await this.#transact(instance, random);
    };
  }

  async audit(instance: ApplicationInstance): Promise<void> {
    const order = await instance.bucket.list(APPLICATION_KEY).slice();
    const final = await instance.bucket.transaction((tx) => this.#read(tx, READABLE));
    this.#outcomes.verify(instance, order);
    this.#history.verify(instance, order, final);
  }

  /** The other caller may hold up a transaction twice: for its keys, and for its ranges. */
  #createMeter(instance: ApplicationInstance): WaitMeter {
    return new WaitMeter(instance, this.#world, 2 * LIMITS.maxReservationMs + MAX_BACKOFF_MS + LOOP_MS);
  }

  async #read(
    tx: Transaction,
    names: readonly string[],
    pause?: () => Promise<void>,
  ): Promise<ObservedReads> {
    const reads = new Map<string, string>();
    for (const name of names) {
      reads.set(name, await readNamed(tx, name));
      await pause?.();
    }
    return reads;
  }

  async #transact(instance: ApplicationInstance, random: SeededRandom): Promise<void> {
    const history = this.#history;
    const id = this.#outcomes.createId();
    const after = history.acknowledged.length;
    const ending = random.pick(['commit', 'commit', 'commit', 'commit', 'read', 'throw', 'fail'] as const);
    const names = random.shuffle([...READABLE]).slice(0, 1 + random.integer(3));
    const writes = new Map([1, 2].map(() => [random.pick(WRITABLE), random.chance(0.3) ? undefined : id]));
    const transaction = this.#createMeter(instance).run(async (tx) => {
      const isSlow = history.runs.has(id) && random.chance(0.05);
      const reads = await this.#read(tx, names, () => instance.sleep(random.exponential(5)));
      history.runs.set(id, { reads, writes });
      if (isSlow) await instance.sleep(SLOW_RERUN_MS);
      if (ending === 'read') return;
      for (const [key, value] of writes) {
        writeNamed(tx, key, value);
        if (key.startsWith(MEMBERS)) continue;
        instance.require(
          (await tx.getText(key)) === value,
          'consistent reads',
          `${id} misses its write of ${key}`,
        );
      }
      tx.list(APPLICATION_KEY).push(id);
      if (ending === 'throw') throw new DeliberateError('a rollback');
      if (ending === 'fail') tx.list(FIRST_IN_LINE).push(id);
    });
    try {
      await this.#outcomes.track(instance, id, transaction, () => ending === 'commit');
      if (ending === 'commit') history.acknowledged.push(id);
    } catch (error) {
      // Other processes may starve a transaction, which then rejects with CONDITION_FAILED.
      if (hasErrorCode(error, 'CONDITION_FAILED') || (ending === 'fail' && hasErrorCode(error, 'WRONG_TYPE')))
        return;
      if (!(error instanceof DeliberateError)) throw error;
    }
    if (ending !== 'commit') history.uncommitted.push({ reads: history.runs.get(id)!.reads, after });
    this.#world.count('checkedCommits');
  }

  /** The first run loses against another writer, so that the rerun reserves what it has read. */
  async #takeFirstInLine(instance: ApplicationInstance, random: SeededRandom): Promise<void> {
    let hasRead = (): void => {};
    const rival = new Promise<void>((resolve) => {
      hasRead = resolve;
    }).then(() => instance.bucket.set(FIRST_IN_LINE, ''));
    rival.catch(() => undefined);
    let runs = 0;
    await this.#createMeter(instance).run(async (tx) => {
      if (++runs > 2) return;
      for await (const { key } of tx.entries({ prefix: LINE, limit: 1 })) tx.set(key, '');
      hasRead();
      await (runs === 1 ? rival : instance.sleep(random.exponential(50)));
    });
  }

  async #writeLastInLine(instance: ApplicationInstance): Promise<void> {
    await new WaitMeter(instance, this.#world, LOOP_MS).run((tx) => tx.set(LAST_IN_LINE, ''));
  }
}
