/** Keys of every type with sizes near thresholds (`sized-items.ts`). Each is written once, and must be read back byte for byte. */
import { isDeepStrictEqual } from 'node:util';
import { LIMITS } from '../../src/base/limits.js';
import { SimulationViolation } from '../checkers/violation.js';
import type { SimulatedClient } from '../client.js';
import { formatBriefly, isSuccess, type RespClients } from '../resp/clients.js';
import { drawItem, type SizedItem } from './sized-items.js';
import type { FinalRead, Workload } from './workload.js';
import type { WriteHistory } from './write-once.js';

/** Every snapshot and migration copies all items, so their number and total size are bounded. */
const MAX_ITEMS = 60;
const MAX_CHUNKS = 32;
/** Items of up to this size are written even when the budget is used up. */
const SMALL_BYTES = 2048;
const PAUSE_MEAN_MS = 100;

export interface SizeOptions {
  /** The beginning of all keys. */
  readonly prefix: string;
  readonly connections: RespClients;
  readonly history: WriteHistory;
  readonly hasCollections: boolean;
  /** The total size of the large items. */
  readonly budgetBytes: number;
}

interface WrittenItem extends SizedItem {
  /** Infinite unless the write was acknowledged. */
  readonly acknowledgedMs: number;
}

export class SizeWorkload implements Workload {
  readonly name = 'sizes';
  operations = 0;
  readonly counters = { checkedSizes: 0 };
  readonly #options: SizeOptions;
  readonly #items: WrittenItem[] = [];
  #writtenBytes = 0;

  constructor(options: SizeOptions) {
    this.#options = options;
  }

  operate(client: SimulatedClient, done: () => void): void {
    const { random } = client;
    const pause = (): void => client.later(random.exponential(PAUSE_MEAN_MS), done);
    // Writes become rarer, so that they last through a run of any length.
    if (!random.chance(this.#items.length / MAX_ITEMS)) this.write(client, pause);
    else {
      this.operations++;
      this.#createRead(
        [random.pick(this.#items)],
        this.#options.connections,
        client.nowMs,
        this.name,
      )(client, pause);
    }
  }

  /** Writes one more item. */
  write(client: SimulatedClient, done: () => void): void {
    const { prefix, connections, hasCollections, budgetBytes } = this.#options;
    const maxBytes = Math.max(
      SMALL_BYTES,
      Math.min(budgetBytes - this.#writtenBytes, MAX_CHUNKS * LIMITS.valueChunkBytes),
    );
    const item = drawItem(client.random, `${prefix}${++this.operations}:`, maxBytes, hasCollections);
    for (const arg of item.write) this.#writtenBytes += arg.length;
    connections.send(client, [item.write], ([reply]) => {
      this.#items.push({
        ...item,
        acknowledgedMs: isSuccess(reply) ? client.nowMs : Number.POSITIVE_INFINITY,
      });
      done();
    });
  }

  /** Returns a read that checks a bucket, which must have all items that were acknowledged before `beforeMs`. */
  createAudit(connections: RespClients, beforeMs: number, checker: string): FinalRead {
    return this.#createRead(this.#items, connections, beforeMs, checker);
  }

  #createRead(
    items: readonly WrittenItem[],
    connections: RespClients,
    beforeMs: number,
    checker: string,
  ): FinalRead {
    const reads = items.flatMap(({ reads, acknowledgedMs }) =>
      reads.map(([argv, written, absent]) => ({ argv, written, absent, acknowledgedMs })),
    );
    if (reads.length === 0) return (_client, done) => done(true);
    return (client, done) =>
      connections.send(
        client,
        reads.map(({ argv }) => argv),
        (replies) => {
          for (const [index, { argv, written, absent, acknowledgedMs }] of reads.entries()) {
            const reply = replies[index];
            if (!isSuccess(reply)) return done(false);
            const mayBeAbsent =
              acknowledgedMs >= beforeMs || this.#options.history.mayHaveLost(acknowledgedMs);
            if (isDeepStrictEqual(reply, written)) this.counters.checkedSizes++;
            else if (!mayBeAbsent || !isDeepStrictEqual(reply, absent))
              throw new SimulationViolation(
                checker,
                `${formatBriefly(argv)} got ${formatBriefly(reply)} instead of ${formatBriefly(written)}`,
              );
          }
          done(true);
        },
      );
  }

  finalReads(): readonly FinalRead[] {
    return this.#items.map((item) =>
      this.#createRead([item], this.#options.connections, Number.POSITIVE_INFINITY, this.name),
    );
  }

  check(): void {
    // Each reply is checked when it arrives.
  }
}
