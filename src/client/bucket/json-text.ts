/**
 * Encodes values as JSON. With a schema, a value is validated before it is written and after it is read. The stored value is the
 * caller's input; a read returns the schema's output for it, so a schema may turn strings into dates.
 */
import { asError, QuoinError } from '../../base/errors.js';
import { type StandardSchema, validated } from './standard-schema.js';

/** `subject` describes the value in error messages. Rejects with WRONG_ARGUMENTS. */
export async function encodeCheckedJson<Input>(
  value: Input,
  schema: StandardSchema<Input, unknown> | undefined,
  subject: string,
): Promise<string> {
  const refuse = (reason: string): QuoinError =>
    new QuoinError('WRONG_ARGUMENTS', `${subject} is refused: ${reason}`);
  let text: string | undefined;
  try {
    text = JSON.stringify(value);
  } catch (error) {
    throw refuse(asError(error).message);
  }
  if (text === undefined) throw refuse('it has no form in JSON');
  if (schema !== undefined) await validated(schema, value, refuse);
  return text;
}

/** Rejects with WRONG_TYPE. */
export async function decodeCheckedJson<Output>(
  bytes: Buffer,
  schema: StandardSchema<unknown, Output> | undefined,
  subject: string,
): Promise<Output> {
  const refuse = (reason: string): QuoinError =>
    new QuoinError('WRONG_TYPE', `${subject} is not as expected: ${reason}`, {
      remedy: 'Write the key again, or read it without the schema.',
    });
  let value: unknown;
  try {
    value = JSON.parse(bytes.toString('utf8'));
  } catch {
    throw refuse('it is not JSON');
  }
  return schema === undefined ? (value as Output) : await validated(schema, value, refuse);
}
