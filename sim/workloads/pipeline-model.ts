/** Draws commands on keys that only one connection uses, with the replies that Redis gives when it runs them in order. */
import type { SeededRandom } from '../env/random.js';
import type { TextReply } from '../resp/clients.js';

export interface ModelledCommand {
  readonly argv: readonly [name: string, key: string, ...args: string[]];
  readonly isWrite: boolean;
  /** The replies that are correct. */
  readonly allowed: readonly TextReply[];
}

const FIELDS = ['a', 'b', 'c'];
/** Two values of this length exceed the size of an inline list. */
const LONG_VALUE_BYTES = 300;

function read(argv: ModelledCommand['argv'], ...allowed: TextReply[]): ModelledCommand {
  return { argv, isWrite: false, allowed };
}

function write(argv: ModelledCommand['argv'], ...allowed: TextReply[]): ModelledCommand {
  return { argv, isWrite: true, allowed };
}

export class PipelineModel {
  readonly #prefix: string;
  readonly #random: SeededRandom;
  readonly #isExact: boolean;
  /** The values that the string may have. One with a TTL may also be absent. */
  #string: (string | null)[] = [null];
  readonly #list: string[] = [];
  readonly #hash = new Map<string, string>();
  #values = 0;

  /** Without `isExact` there are only GET and SET, and a read may see any earlier write, but still no later one. */
  constructor(prefix: string, random: SeededRandom, isExact: boolean) {
    this.#prefix = prefix;
    this.#random = random;
    this.#isExact = isExact;
  }

  /** Draws a few commands on one key. */
  draw(): ModelledCommand[] {
    const type = this.#isExact ? this.#random.pick(['string', 'list', 'hash']) : 'string';
    const key = `${this.#prefix}:${type}`;
    return Array.from({ length: 1 + this.#random.integer(4) }, () => {
      const value = `v${++this.#values}`.padEnd(this.#random.chance(0.15) ? LONG_VALUE_BYTES : 0, '.');
      if (type === 'string') return this.#drawForString(key, value);
      return type === 'list' ? this.#drawForList(key, value) : this.#drawForHash(key, value);
    });
  }

  #drawForString(key: string, value: string): ModelledCommand {
    if (this.#random.chance(0.5)) return read(['GET', key], ...this.#string);
    if (this.#isExact && this.#random.chance(0.5)) {
      this.#string = [value, null];
      return write(['SET', key, value, 'PX', this.#random.pick(['1', '20'])], 'OK');
    }
    this.#string = this.#isExact ? [value] : [...this.#string, value];
    return write(['SET', key, value], 'OK');
  }

  #drawForList(key: string, value: string): ModelledCommand {
    const list = this.#list;
    if (this.#random.chance(0.4)) return read(['LRANGE', key, '0', '-1'], [...list]);
    if (this.#random.chance(0.5)) return write(['RPUSH', key, value], list.push(value));
    const first = list.shift() ?? null;
    return this.#random.chance(0.5) ? write(['LPOP', key], first) : write(['LTRIM', key, '1', '-1'], 'OK');
  }

  #drawForHash(key: string, value: string): ModelledCommand {
    const hash = this.#hash;
    if (this.#random.chance(0.4))
      return read(
        ['HMGET', key, ...FIELDS],
        FIELDS.map((name) => hash.get(name) ?? null),
      );
    const field = this.#random.pick(FIELDS);
    const existed = hash.delete(field);
    if (this.#random.chance(0.3)) return write(['HDEL', key, field], Number(existed));
    hash.set(field, value);
    return write(['HSET', key, field, value], Number(!existed));
  }
}
