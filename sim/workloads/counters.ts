/**
 * Counters: every increment happens once. Each acknowledged INCR must return a unique number, and the final value must be between
 * the number of acknowledged increments and that number plus the indeterminate ones.
 *
 * Scripts can do the increments. Each also draws a random time to live, far beyond the run: replicas that draw different ones have
 * different digests.
 */
import { encodeCall } from '../../src/commands/internal/scripts/script-call.js';
import { computeScriptHash } from '../../src/commands/internal/scripts/sources.js';
import { SimulationViolation } from '../checkers/violation.js';
import { expectInteger, expectText, type SimulatedClient } from '../client.js';
import type { FinalRead, Workload } from './workload.js';

const NOTHING = Buffer.alloc(0);

/** The command that adds one to a key. */
type Increment = (key: string) => readonly [command: string, args: readonly (string | Buffer)[]];

/** EVAL as it reaches the store. */
function scripted(call: string): Increment {
  const source = Buffer.from(`local number = redis.call(${call})
  redis.call("PEXPIRE", KEYS[1], 1e10 + math.random(1e6))
  return number`);
  const hash = computeScriptHash(source);
  return (key) => {
    const routingKey = Buffer.from(key);
    return [
      'quoin.eval',
      encodeCall({ routingKey, hash, source, keys: [routingKey], args: [], rights: NOTHING }),
    ];
  };
}

const PLAIN_INCREMENT: Increment = (key) => ['incr', [key]];
export const SCRIPTED_INCREMENT = scripted('"INCR", KEYS[1]');
/** For runs with two releases, in which `DECRBY` is a command of the newer one. */
export const ALL_INCREMENTS: readonly Increment[] = [
  PLAIN_INCREMENT,
  (key) => ['decrby', [key, '-1']],
  scripted('"DECRBY", KEYS[1], -1'),
];

export const COUNTER_KEYS = ['counter-0', 'counter-1', 'counter-2', 'counter-3'];

interface Counter {
  readonly key: string;
  acknowledged: number;
  indeterminate: number;
  readonly numbers: Set<number>;
  /** The highest of `numbers`. */
  latest: number;
}

export class CounterWorkload implements Workload {
  readonly name: string;
  operations = 0;
  readonly #counters: readonly Counter[] = COUNTER_KEYS.map((key) => ({
    key,
    acknowledged: 0,
    indeterminate: 0,
    numbers: new Set<number>(),
    latest: 0,
  }));

  readonly #increments: readonly Increment[];

  constructor(name = 'counters', increments: readonly Increment[] = [PLAIN_INCREMENT]) {
    this.#increments = increments;
    this.name = name;
  }

  /** Each counter with its last acknowledged value. */
  latest(): readonly Pick<Counter, 'key' | 'latest'>[] {
    return this.#counters.map(({ key, latest }) => ({ key, latest }));
  }

  operate(client: SimulatedClient, done: () => void): void {
    const counter = client.random.pick(this.#counters);
    this.operations++;
    // The increment is indeterminate until it is answered, because the run may end first.
    counter.indeterminate++;
    const [command, args] = this.#increments[this.operations % this.#increments.length]!(counter.key);
    client.write(command, args, (result) => {
      if (result.kind !== 'maybe') counter.indeterminate--;
      if (result.kind === 'reply') {
        const number = expectInteger(result.reply);
        if (counter.numbers.has(number))
          throw new SimulationViolation(
            'exactly once',
            `two increments of ${counter.key} answered ${number}`,
          );
        counter.numbers.add(number);
        counter.latest = Math.max(counter.latest, number);
        counter.acknowledged++;
      }
      done();
    });
  }

  finalReads(): readonly FinalRead[] {
    return this.#counters.map(
      (counter): FinalRead =>
        (client, done) =>
          client.read('get', [counter.key], (result) => {
            if (result.kind === 'reply') this.#verifyRead(counter, Number(expectText(result.reply) ?? '0'));
            done(result.kind === 'reply');
          }),
    );
  }

  #verifyRead(counter: Counter, value: number): void {
    const { key, acknowledged, indeterminate } = counter;
    if (value < acknowledged || value > acknowledged + indeterminate)
      throw new SimulationViolation(
        'exactly once',
        `${key} is ${value} after ${acknowledged} acknowledged and ${indeterminate} indeterminate increments`,
      );
  }

  check(): void {
    // Checked during the run.
  }
}
