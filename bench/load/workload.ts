/**
 * Generates the operations of a load. The workloads A to F are the core workloads of YCSB
 * (https://github.com/brianfrankcooper/YCSB, folder `workloads`), with two differences: a record is one value instead of ten
 * fields, so an update writes all of it; and a scan gets keys without values, in the order of their hashes.
 */
import { computeKeyHash, computeSlot } from '../../src/base/slots.js';
import { encodeRequest } from './connection.js';
import { Zipf } from './zipf.js';

export type OperationKind = 'read' | 'update' | 'insert' | 'scan' | 'read-modify-write';

/** `latest`: the keys that were inserted last are the most popular ones. */
export const DISTRIBUTIONS = ['uniform', 'zipf', 'latest'] as const;
export type Distribution = (typeof DISTRIBUTIONS)[number];

export interface Mix {
  readonly distribution: Distribution;
  /** Their sum is 1. */
  readonly shares: Partial<Readonly<Record<OperationKind, number>>>;
}

export const YCSB_WORKLOADS = {
  a: { distribution: 'zipf', shares: { read: 0.5, update: 0.5 } },
  b: { distribution: 'zipf', shares: { read: 0.95, update: 0.05 } },
  c: { distribution: 'zipf', shares: { read: 1 } },
  d: { distribution: 'latest', shares: { read: 0.95, insert: 0.05 } },
  e: { distribution: 'zipf', shares: { scan: 0.95, insert: 0.05 } },
  f: { distribution: 'zipf', shares: { read: 0.5, 'read-modify-write': 0.5 } },
} as const satisfies Readonly<Record<string, Mix>>;

/** Ten fields of 100 bytes. */
export const YCSB_VALUE_BYTES = 1000;
const MAX_SCAN_KEYS = 100;

export interface Operation {
  readonly kind: OperationKind;
  readonly request: Buffer;
  /** A second request, sent after the reply to `request`. Its reply completes the operation. */
  readonly followUp?: Buffer | undefined;
  /** For an insert, its number, counted from 0. */
  readonly insert?: number;
}

export interface WorkloadOptions {
  readonly mix: Mix;
  /** Keys that are there at the start: those with numbers below this one. */
  readonly keys: number;
  /** The number of the first key that is inserted, and the step to the next one: several processes insert keys of their own. */
  readonly inserts: { readonly first: number; readonly step: number };
  readonly valueBytes: number;
  /** From 0 to 1. */
  readonly random: () => number;
}

export class Workload {
  readonly #options: WorkloadOptions;
  readonly #shares: readonly (readonly [OperationKind, number])[];
  readonly #value: Buffer;
  readonly #zipf = new Zipf();
  #inserts = 0;
  /** All inserts before this one have been answered, and some after it. */
  #inserted = 0;
  readonly #insertedAhead = new Set<number>();

  constructor(options: WorkloadOptions) {
    this.#options = options;
    this.#value = Buffer.alloc(options.valueBytes, 'x');
    this.#shares = Object.entries(options.mix.shares) as [OperationKind, number][];
  }

  /** Returns the next operation. `slots` is nonzero for each slot whose keys may be used. */
  next(slots?: Uint8Array): Operation {
    const { random } = this.#options;
    let key = keyName(this.#chooseKey());
    while (slots !== undefined && slots[computeSlot(Buffer.from(key))] === 0)
      key = keyName(this.#chooseKey());
    const kind = this.#chooseKind(random());
    switch (kind) {
      case 'read':
        return { kind, request: encodeRequest(['GET', key]) };
      case 'update':
        return { kind, request: encodeRequest(['SET', key, this.#value]) };
      case 'insert': {
        const insert = this.#inserts++;
        const name = keyName(this.#insertedKey(insert));
        return { kind, insert, request: encodeRequest(['SET', name, this.#value]) };
      }
      case 'scan': {
        const cursor = String(computeKeyHash(Buffer.from(key)) / 4);
        const count = String(1 + Math.floor(random() * MAX_SCAN_KEYS));
        return { kind, request: encodeRequest(['SCAN', cursor, 'COUNT', count]) };
      }
      case 'read-modify-write':
        return {
          kind,
          request: encodeRequest(['GET', key]),
          followUp: encodeRequest(['SET', key, this.#value]),
        };
    }
  }

  /** Marks the operation as completed or abandoned. */
  finished({ insert }: Operation): void {
    if (insert === undefined) return;
    this.#insertedAhead.add(insert);
    while (this.#insertedAhead.delete(this.#inserted)) this.#inserted++;
  }

  #chooseKind(random: number): OperationKind {
    let left = random;
    for (const [kind, share] of this.#shares) {
      left -= share;
      if (left < 0) return kind;
    }
    return this.#shares.at(-1)![0];
  }

  #chooseKey(): number {
    const { keys, mix, random } = this.#options;
    if (mix.distribution === 'zipf') return this.#zipf.scrambled(keys, random());
    if (mix.distribution === 'uniform') return Math.floor(random() * keys);
    const rank = this.#zipf.rank(keys + this.#inserted, random());
    const insert = this.#inserted - 1 - rank;
    return insert >= 0 ? this.#insertedKey(insert) : keys + insert;
  }

  #insertedKey(insert: number): number {
    const { first, step } = this.#options.inserts;
    return first + insert * step;
  }
}

function keyName(number: number): string {
  return `key:${String(number).padStart(12, '0')}`;
}
