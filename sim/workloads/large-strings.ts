/**
 * Strings that are long enough to be stored in chunks. Each consists of blocks, which SET and APPEND write once. A read must find
 * only whole blocks, none of them twice, and none of a write that has failed.
 */
import { SimulationViolation } from '../checkers/violation.js';
import { type AttemptResult, expectText, type SimulatedClient } from '../client.js';
import type { FinalRead, Workload } from './workload.js';

export const LARGE_KEYS = ['large-0', 'large-1', 'large-2'];

/** Blocks have different lengths, so that they begin anywhere in a chunk. */
function createBlock(number: number): string {
  return `${`${number},`.repeat(60 + (number % 41))};`;
}

export class LargeStringWorkload implements Workload {
  readonly name = 'large strings';
  operations = 0;
  readonly #failed = new Set<number>();
  readonly #seen = new Set<number>();
  /** Keys with an acknowledged write. Nothing removes them. */
  readonly #written = new Set<string>();

  operate(client: SimulatedClient, done: () => void): void {
    const number = ++this.operations;
    const key = client.random.pick(LARGE_KEYS);
    if (client.random.chance(0.4)) {
      this.#read(client, key, () => done());
      return;
    }
    client.write(client.random.chance(0.5) ? 'set' : 'append', [key, createBlock(number)], (result) => {
      this.#requireWhole(key, result);
      if (result.kind === 'failed') this.#failed.add(number);
      if (result.kind === 'reply') this.#written.add(key);
      done();
    });
  }

  #read(client: SimulatedClient, key: string, done: (succeeded: boolean) => void): void {
    const isWritten = this.#written.has(key);
    client.read('get', [key], (result) => {
      this.#requireWhole(key, result);
      if (result.kind === 'reply') this.#verifyRead(key, expectText(result.reply) ?? '', isWritten);
      done(result.kind === 'reply');
    });
  }

  #requireWhole(key: string, result: AttemptResult): void {
    if (result.kind === 'failed' && result.reply?.code === 'VALUE_DAMAGED')
      throw new SimulationViolation(this.name, `${key}: ${result.reply.text}`);
  }

  #verifyRead(key: string, value: string, isWritten: boolean): void {
    const numbers = value
      .split(';')
      .slice(0, -1)
      .map((block) => Number.parseInt(block, 10));
    if (numbers.map(createBlock).join('') !== value || (isWritten && value === ''))
      throw new SimulationViolation(this.name, `${key} has a value that was not written`);
    if (new Set(numbers).size < numbers.length)
      throw new SimulationViolation(this.name, `${key} has a block twice: ${numbers.join(' ')}`);
    for (const number of numbers) this.#seen.add(number);
  }

  finalReads(): readonly FinalRead[] {
    return LARGE_KEYS.map(
      (key): FinalRead =>
        (client, done) =>
          this.#read(client, key, done),
    );
  }

  check(): void {
    for (const number of this.#failed)
      if (this.#seen.has(number))
        throw new SimulationViolation(this.name, `block ${number} was read, although its write has failed`);
  }
}
