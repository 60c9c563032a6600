/**
 * Encodes values as JSON, or with a codec. A schema validates a value before it is written and after it is read.
 *
 * Invariant: with a schema or a codec, `encode` returns only text for which `decode` has just returned what the schema makes of
 * the value.
 */
import { asError, QuoinError } from '../../base/errors.js';
import type { Bytes } from '../bucket/inputs.js';
import { quoteKeyText, toKeyText } from '../bucket/key-errors.js';
import { KnownOptions } from '../known-options.js';
import type { JsonOptions, TextCodec } from './options.js';
import { formatSchemaIssues, type SchemaOutcome, type StandardSchema } from './standard-schema.js';
import { alignWithOutput, findDifferingPath, getTypeTag } from './values.js';

const OPTIONS = new KnownOptions<JsonOptions>('json', { codec: true });
const CODEC_REMEDY =
  'Pass a codec such as superjson, as in json(schema, { codec }), or store a value that JSON can represent.';
const OPAQUE_TYPES: ReadonlySet<string> = new Set(['Set', 'Map', 'RegExp', 'Promise', 'ArrayBuffer']);

/** Throws for a value whose content JSON drops. */
function rejectLoss(name: string, value: unknown): unknown {
  const subject = name === '' ? '' : `${name}: `;
  if (typeof value === 'number' && !Number.isFinite(value)) throw new Error(`${subject}JSON has no ${value}`);
  if (typeof value === 'object' && OPAQUE_TYPES.has(getTypeTag(value)))
    throw new Error(`${subject}JSON has no ${getTypeTag(value)}`);
  return value;
}

const PLAIN_JSON: TextCodec = {
  stringify: (value) => JSON.stringify(value, rejectLoss),
  parse: (text): unknown => JSON.parse(text),
};

/** Continues at once unless the schema is asynchronous, so that a value is encoded before its caller can modify it. */
function whenValidated<Output, Result>(
  outcome: SchemaOutcome<Output> | Promise<SchemaOutcome<Output>>,
  next: (outcome: SchemaOutcome<Output>) => Result | Promise<Result>,
): Result | Promise<Result> {
  return 'then' in outcome ? Promise.resolve(outcome).then(next) : next(outcome);
}

function toWriteError(key: Bytes, reason: string, remedy?: string): QuoinError {
  return new QuoinError('WRONG_ARGUMENTS', `the value for key ${quoteKeyText(key)} is refused: ${reason}`, {
    key: toKeyText(key),
    remedy,
  });
}

export class JsonFormat<Input, Output> {
  readonly #schema: StandardSchema<Input, Output> | undefined;
  readonly #codec: TextCodec;

  /** Throws WRONG_ARGUMENTS. */
  constructor(schema: StandardSchema<Input, Output> | undefined, options: JsonOptions | undefined) {
    OPTIONS.check(options);
    if (schema !== undefined && typeof schema?.['~standard']?.validate !== 'function')
      throw new QuoinError(
        'WRONG_ARGUMENTS',
        'json takes a Standard Schema; for a codec alone, call json(undefined, { codec })',
      );
    this.#schema = schema;
    this.#codec = options?.codec ?? PLAIN_JSON;
    if (typeof this.#codec.stringify !== 'function' || typeof this.#codec.parse !== 'function')
      throw new QuoinError('WRONG_ARGUMENTS', 'a codec has the methods stringify and parse');
  }

  /** Throws or rejects with WRONG_ARGUMENTS. */
  encode(key: Bytes, value: Input): string | Promise<string> {
    if (this.#schema === undefined && this.#codec === PLAIN_JSON) {
      try {
        return this.#stringify(value);
      } catch (error) {
        throw toWriteError(key, asError(error).message, CODEC_REMEDY);
      }
    }
    return whenValidated(this.#validate(value), (outcome) => {
      if (outcome.issues !== undefined) throw toWriteError(key, formatSchemaIssues(outcome.issues));
      const output = outcome.value;
      // The output fits where the schema has replaced a value, and the input where it renames fields.
      return this.#encodeFirstReadable(
        key,
        [alignWithOutput(value, output), output, value],
        output,
        undefined,
      );
    });
  }

  /** Rejects with WRONG_TYPE. */
  async decode(key: Bytes, bytes: Buffer): Promise<Output> {
    const outcome = await this.#read(bytes.toString('utf8'));
    if (outcome.issues === undefined) return outcome.value;
    throw new QuoinError(
      'WRONG_TYPE',
      `the value of key ${quoteKeyText(key)} is not as expected: ${formatSchemaIssues(outcome.issues)}`,
      {
        key: toKeyText(key),
        remedy: 'Write the key again, or read it without the schema.',
      },
    );
  }

  /** Returns the text of the first candidate that reads back as `output`. */
  #encodeFirstReadable(
    key: Bytes,
    candidates: readonly unknown[],
    output: Output,
    firstProblem: string | undefined,
  ): string | Promise<string> {
    if (candidates.length === 0)
      throw toWriteError(key, `it could not be read back: ${firstProblem}`, CODEC_REMEDY);
    const tryNext = (problem: string): string | Promise<string> =>
      this.#encodeFirstReadable(key, candidates.slice(1), output, firstProblem ?? problem);
    let text: string;
    let reading: SchemaOutcome<Output> | Promise<SchemaOutcome<Output>>;
    // A transform may throw on a candidate that it was not written for.
    try {
      text = this.#stringify(candidates[0]);
      reading = this.#read(text);
    } catch (error) {
      return tryNext(asError(error).message);
    }
    if ('then' in reading)
      reading = reading.catch((error: unknown) => ({ issues: [{ message: asError(error).message }] }));
    return whenValidated(reading, (outcome) => {
      if (outcome.issues !== undefined) return tryNext(formatSchemaIssues(outcome.issues));
      const path = findDifferingPath(output, outcome.value);
      return path === undefined ? text : tryNext(`${path.join('.') || 'the value'} would change`);
    });
  }

  #stringify(value: unknown): string {
    const text: unknown = this.#codec.stringify(value as never);
    if (typeof text === 'string') return text;
    throw new Error('it has no form in JSON');
  }

  #read(text: string): SchemaOutcome<Output> | Promise<SchemaOutcome<Output>> {
    let value: unknown;
    try {
      value = this.#codec.parse(text);
    } catch (error) {
      return {
        issues: [{ message: this.#codec === PLAIN_JSON ? 'it is not JSON' : asError(error).message }],
      };
    }
    return this.#validate(value);
  }

  #validate(value: unknown): SchemaOutcome<Output> | Promise<SchemaOutcome<Output>> {
    return this.#schema?.['~standard'].validate(value) ?? { value: value as Output };
  }
}
