/** An application is a program that uses the real client, together with the checkers of what that client promises. */
import type { StandardSchema } from '../../src/client/json/standard-schema.js';
import type { SeededRandom } from '../env/random.js';
import type { ApplicationInstance } from './instance.js';

/** One operation of one caller. Each instance has two callers. */
export type ApplicationOperation = (random: SeededRandom) => Promise<unknown>;

export interface Application {
  /** Starts the program in a new instance. */
  start(instance: ApplicationInstance): ApplicationOperation;
  /** Checks the healed cluster, after all other instances have ended. It is repeated if it rejects. */
  audit(instance: ApplicationInstance): Promise<void>;
}

/** Returns a schema that rejects a value for which `parse` returns undefined, and names the field at `path`. */
export function createSchema<Value>(
  parse: (input: Value) => Value | undefined,
  path: readonly string[] = [],
): StandardSchema<Value> {
  const validate = (input: unknown) => {
    const value = parse(input as Value);
    return value === undefined ? { issues: [{ message: 'the value is invalid', path }] } : { value };
  };
  return { '~standard': { version: 1, vendor: 'simulator', validate } };
}

export async function collectValues<Value>(
  entries: AsyncIterable<{ readonly value: Value }>,
): Promise<Value[]> {
  const values: Value[] = [];
  for await (const { value } of entries) values.push(value);
  return values;
}
