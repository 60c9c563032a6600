/**
 * Transactions or scripts that write five keys of different types, over Redis connections. Each adds its id to a list, a set, a
 * sorted set and a hash, and increments a counter. So all five always have the same size, and the list shows that every
 * acknowledged write happened once, at the position that its reply named.
 */

import { ERRORS } from '../../src/base/errors.js';
import { parseErrorReply } from '../../src/client/transport/resp-errors.js';
import { RespError } from '../../src/client/transport/resp-reader.js';
import { SimulationViolation } from '../checkers/violation.js';
import type { SimulatedClient } from '../client.js';
import { formatBriefly, isSuccess, type RespClients, type TextReply, toItems } from '../resp/clients.js';
import type { FinalRead, Workload } from './workload.js';
import type { WriteHistory } from './write-once.js';

export type AtomicKind = 'transactions' | 'scripts';

const TYPES = ['counter', 'list', 'set', 'zset', 'hash'] as const;
/** Stands for the id of a write among the arguments of a command. */
const ID = 'ARGV[1]';

/** A command on the key of one type. */
type Step = readonly [name: string, type: (typeof TYPES)[number], ...args: string[]];

const WRITES: readonly Step[] = [
  ['INCR', 'counter'],
  ['RPUSH', 'list', ID],
  ['SADD', 'set', ID],
  ['ZADD', 'zset', '1', ID],
  ['HSET', 'hash', ID, '1'],
];
const SIZES: readonly Step[] = [
  ['GET', 'counter'],
  ['LLEN', 'list'],
  ['SCARD', 'set'],
  ['ZCARD', 'zset'],
  ['HLEN', 'hash'],
];

function toLua(steps: readonly Step[]): string {
  const calls = steps.map(
    ([name, type, ...args]) =>
      `redis.call(${[`'${name}'`, `KEYS[${TYPES.indexOf(type) + 1}]`, ...args].join()})`,
  );
  return `return {${calls.join()}}`;
}

export class AtomicWriteWorkload implements Workload {
  readonly name: AtomicKind;
  operations = 0;
  readonly keys: readonly string[];
  readonly #connections: RespClients;
  readonly #history: WriteHistory;
  readonly #acknowledged: { readonly id: string; readonly position: number; readonly atMs: number }[] = [];
  readonly #rejected = new Set<TextReply>();

  constructor(kind: AtomicKind, connections: RespClients, history: WriteHistory, keysTogether: boolean) {
    this.name = kind;
    this.keys = TYPES.map((type) => `${keysTogether ? kind : `{${kind}}`}:${type}`);
    this.#connections = connections;
    this.#history = history;
  }

  get counters(): Record<string, number> {
    return {
      [this.name === 'scripts' ? 'checkedScripts' : 'checkedTransactions']: this.#acknowledged.length,
    };
  }

  operate(client: SimulatedClient, done: () => void): void {
    const id = `write-${++this.operations}`;
    const isWrite = client.random.chance(0.6);
    this.#connections.send(client, this.#encode(isWrite ? [...WRITES, ...SIZES] : SIZES, id), (replies) => {
      const reply = this.#findOutcome(replies, SIZES.length + (isWrite ? WRITES.length : 0));
      if (isSuccess(reply)) {
        const size = this.#requireEqualSizes(toItems(reply).slice(-SIZES.length), this.name);
        if (isWrite) this.#acknowledged.push({ id, position: size - 1, atMs: client.nowMs });
      } else if (reply instanceof RespError && ERRORS[parseErrorReply(reply).code].definite)
        this.#rejected.add(id);
      done();
    });
  }

  #encode(steps: readonly Step[], id: string): string[][] {
    if (this.name === 'scripts') return [['EVAL', toLua(steps), String(TYPES.length), ...this.keys, id]];
    const commands = steps.map(([name, type, ...args]) => [
      name,
      this.keys[TYPES.indexOf(type)]!,
      ...args.map((arg) => (arg === ID ? id : arg)),
    ]);
    return [['MULTI'], ...commands, ['EXEC']];
  }

  /** Returns the reply to EVAL or EXEC. */
  #findOutcome(replies: readonly TextReply[], steps: number): TextReply | undefined {
    return replies[this.name === 'scripts' ? 0 : steps + 1];
  }

  #requireEqualSizes(sizes: readonly TextReply[], checker: string): number {
    const size = Number(sizes[0]);
    if (sizes.length === TYPES.length && sizes.every((other) => Number(other) === size)) return size;
    throw new SimulationViolation(checker, `${this.keys.join(', ')} have the sizes ${formatBriefly(sizes)}`);
  }

  /** Returns a read that checks a bucket, which must have all writes that were acknowledged before `beforeMs`. */
  createAudit(connections: RespClients, beforeMs: number, checker: string): FinalRead {
    const steps: Step[] = [['LRANGE', 'list', '0', '-1'], ...SIZES];
    return (client, done) =>
      connections.send(client, this.#encode(steps, ''), (replies) => {
        const reply = this.#findOutcome(replies, steps.length);
        if (!isSuccess(reply)) return done(false);
        const [list = null, ...sizes] = toItems(reply);
        this.#requireEqualSizes(sizes, checker);
        const ids = toItems(list);
        const lost = this.#acknowledged.find(
          ({ id, position, atMs }) =>
            atMs < beforeMs && ids[position] !== id && !this.#history.mayHaveLost(atMs),
        );
        if (lost !== undefined)
          throw new SimulationViolation(
            checker,
            `${lost.id} of the ${this.name} is not at position ${lost.position}`,
          );
        const rejected = ids.find((id) => this.#rejected.has(id));
        if (rejected !== undefined)
          throw new SimulationViolation(
            checker,
            `${formatBriefly(rejected)} of the ${this.name} was rejected, and has happened`,
          );
        done(true);
      });
  }

  finalReads(): readonly FinalRead[] {
    return this.operations === 0
      ? []
      : [this.createAudit(this.#connections, Number.POSITIVE_INFINITY, this.name)];
  }

  check(): void {
    // Checked during the run and by the final read.
  }
}
