/**
 * Encodes values as JSON, or with a codec. A schema validates a value before it is written and after it is read.
 *
 * Invariants:
 * - `encode` returns only text that reads back as what the schema makes of the value. Either it has just read the text, or the value
 *   is plain data that any schema has accepted as it is, and such data equals its text;
 * - the text has no new secret (`hidden-values.ts`).
 */

import { asError, QuoinError, type SchemaIssue } from '../../base/errors.js';
import { checkCallback } from '../bucket/arguments.js';
import type { Bytes } from '../bucket/inputs.js';
import { quoteKeyText, toKeyText } from '../bucket/key-errors.js';
import { KnownOptions } from '../known-options.js';
import { runOutside } from '../transactions/outer-calls.js';
import { findConversion } from './conversions.js';
import { replaceHiddenValues } from './hidden-values.js';
import { InvalidValueError } from './invalid-value-error.js';
import type { ValueOrigin } from './invalid-values.js';
import type { JsonOptions, TextCodec } from './options.js';
import { isSamePlainData, sharesObject, tryCopyPlainData } from './plain-data.js';
import { CODEC_REMEDY, stringifyPlain } from './plain-json.js';
import { type Probing, runProbing, type SchemaProbe, waitFor } from './probes.js';
import { formatSchemaIssues, type SchemaOutcome, type StandardSchema } from './standard-schema.js';
import {
  alignWithOutput,
  copyPlainData,
  findDifferingPath,
  isThenable,
  type RetainedFields,
} from './values.js';

const OPTIONS = new KnownOptions<JsonOptions>('json', { codec: true, upgrade: true, onInvalid: true });
const PLAIN_JSON: TextCodec = {
  stringify: (value) => JSON.stringify(value),
  parse: (text): unknown => JSON.parse(text),
};
const UPGRADE_REMEDY = "Check that upgrade leaves a value of today's form as it is.";
const TRANSFORM_REMEDY =
  'Convert the value before you write it, and store it in a new field that has no transform. Stored values hold the input of the schema, so do not just remove the transform: let upgrade convert them into the new field.';
const READ_REMEDIES = {
  none: 'The error has the value in raw. Convert old values with the option upgrade, or let loops skip them with onInvalid.',
  removed:
    'The value has been removed from the list, and the error has it in raw. Convert old values with json(schema, { upgrade }).',
  pending:
    'The entry stays pending until its id is acknowledged. Without onInvalid, the error has the valid ones in entries.',
};

/** What differs between JSON handles, tables and queues. */
interface FormatUse {
  /** Names a stored value by its key. */
  readonly nameStored?: (key: string) => string;
  /** For a value that cannot be read back. */
  readonly remedy?: string;
  /** Follows the remedy for a transform. */
  readonly migration?: string;
  /** Whether a value that is read may be written back. A job only goes to its handler, so its schema may convert units. */
  readonly isWrittenBack?: boolean;
}

interface EncodedValue<Output> {
  /** Plain data that the schema has left as it is needs no text to be checked. Then `stored` is a private copy. */
  readonly text: string | undefined;
  /** What the text is made of. */
  readonly stored: unknown;
  /** What a read of the text returns. */
  readonly value: Output;
}

/** Continues at once unless the schema is asynchronous, so that a value is encoded before its caller can modify it. */
function whenValidated<Output, Result>(
  outcome: SchemaOutcome<Output> | Promise<SchemaOutcome<Output>>,
  next: (outcome: SchemaOutcome<Output>) => Result | Promise<Result>,
): Result | Promise<Result> {
  return 'then' in outcome ? Promise.resolve(outcome).then(next) : next(outcome);
}

/**
 * `given` is a copy of the input from before the schema has run, because a schema may change its input. An object that the schema
 * passes on may be accepted for its identity, which a read loses.
 */
function encodeIfUnchanged<Output>(
  given: unknown,
  input: unknown,
  output: Output,
): EncodedValue<Output> | undefined {
  if (given === undefined) return undefined;
  // The schema may keep its output.
  const value = tryCopyPlainData(output) as Output;
  const isUnchanged =
    isSamePlainData(given, value, false) && isSamePlainData(given, tryCopyPlainData(input), true);
  return isUnchanged && !sharesObject(input, output) ? { text: undefined, stored: given, value } : undefined;
}

function requireText(text: unknown): string {
  if (typeof text === 'string') return text;
  throw new Error('it has no form in JSON');
}

const nameField = (field: string): string => (field === '' ? 'the value' : `the field ${field}`);

export class JsonFormat<Input, Output> {
  readonly onInvalid: JsonOptions['onInvalid'];
  readonly #upgrade: JsonOptions['upgrade'];
  readonly #schema: StandardSchema<Input, Output> | undefined;
  readonly #codec: TextCodec;
  readonly #owner: string | undefined;
  readonly #use: FormatUse;
  readonly #remedy: string;
  readonly #probe: SchemaProbe = {
    parse: (input) => this.#tryParse(input),
    readsAs: (stored, expected) => this.#readsAs(stored, expected),
  };

  /** Throws WRONG_ARGUMENTS. The error of a write names `owner`, such as `table 'users'`, or else the key. */
  constructor(
    schema: StandardSchema<Input, Output> | undefined,
    options: JsonOptions | undefined,
    owner?: string,
    use: FormatUse = {},
  ) {
    if (schema !== undefined && typeof schema?.['~standard']?.validate !== 'function')
      throw new QuoinError(
        'WRONG_ARGUMENTS',
        'json takes a Standard Schema; for a codec alone, call json(undefined, { codec })',
      );
    this.#schema = schema;
    this.#owner = owner;
    this.#use = use;
    const { remedy = CODEC_REMEDY } = use;
    this.#remedy = options?.upgrade === undefined ? remedy : `${UPGRADE_REMEDY} ${remedy}`;
    this.#upgrade = options?.upgrade;
    this.onInvalid = options?.onInvalid;
    if (this.#upgrade !== undefined) checkCallback('upgrade', this.#upgrade);
    if (this.onInvalid !== undefined) checkCallback('onInvalid', this.onInvalid);
    this.#codec = options?.codec ?? PLAIN_JSON;
    if (typeof this.#codec.stringify !== 'function' || typeof this.#codec.parse !== 'function')
      throw new QuoinError('WRONG_ARGUMENTS', 'a codec has the methods stringify and parse');
  }

  /** Throws or rejects with WRONG_ARGUMENTS. */
  encode(key: Bytes, value: Input): string | Promise<string> {
    if (this.#schema === undefined && this.#codec === PLAIN_JSON) {
      try {
        return requireText(stringifyPlain(value));
      } catch (error) {
        const remedy = error instanceof QuoinError ? error.remedy : CODEC_REMEDY;
        throw this.#toWriteError(key, asError(error).message, remedy);
      }
    }
    const toText = ({ text, stored, value: read }: EncodedValue<Output>): string | Promise<string> => {
      if (text === undefined) return JSON.stringify(stored);
      return this.#schema === undefined ? text : runProbing(this.#checkText(key, text, read));
    };
    const encoding = this.encodeChecked(key, value);
    return 'then' in encoding ? encoding.then(toText) : toText(encoding);
  }

  *#checkText(key: Bytes, text: string, value: Output): Probing<string> {
    const stored = this.#codec.parse(text);
    const checked = yield* this.checkTransforms(key, stored, value);
    return checked === stored ? text : this.#stringify(checked);
  }

  /**
   * Returns what to store for `stored`, which is read as `value`. Throws WRONG_ARGUMENTS if that has a secret, or would change when
   * it is read and written back. A write that is derived from a `replaced` value writes nothing back, and may keep its secrets.
   */
  *checkTransforms(key: Bytes, stored: unknown, value: Output, replaced?: unknown): Probing<unknown> {
    const { stored: shown, secret } = yield* replaceHiddenValues(stored, value, replaced, this.#probe);
    if (secret !== undefined)
      throw this.toTransformError(
        key,
        `${nameField(secret)} would be stored as it was given, and the schema's transform only hides it from reads`,
      );
    if (replaced === undefined && this.#use.isWrittenBack === true)
      yield* this.rejectConversion(key, shown, value);
    return shown;
  }

  /** Throws WRONG_ARGUMENTS if the schema would convert its own output again. */
  *rejectConversion(key: Bytes, stored: unknown, value: Output): Probing<void> {
    const field = yield* findConversion(stored, value, this.#probe);
    if (field !== undefined)
      throw this.toTransformError(
        key,
        `the schema would convert ${nameField(field)} again when it is read and written back`,
      );
  }

  toTransformError(key: Bytes, reason: string): QuoinError {
    return this.#toWriteError(key, reason, [TRANSFORM_REMEDY, this.#use.migration ?? []].flat().join(' '));
  }

  /** Resolves to the schema's output, or to undefined if the schema rejects the value or throws. */
  async tryParse(value: unknown): Promise<Output | undefined> {
    return await runProbing(this.#tryParse(value));
  }

  *#tryParse(value: unknown): Probing<Output | undefined> {
    try {
      const outcome = yield* waitFor(this.#validate(value));
      return outcome.issues === undefined ? outcome.value : undefined;
    } catch {
      return undefined;
    }
  }

  /** Like `encode`, but it always returns what a read would, and leaves `checkTransforms` to the caller. */
  encodeChecked(
    key: Bytes,
    value: Input,
    retained?: RetainedFields,
  ): EncodedValue<Output> | Promise<EncodedValue<Output>> {
    const given =
      this.#codec === PLAIN_JSON && this.#upgrade === undefined ? tryCopyPlainData(value) : undefined;
    return whenValidated(this.#validate(value), (outcome) => {
      if (outcome.issues !== undefined)
        throw this.#toWriteError(key, formatSchemaIssues(outcome.issues), undefined, outcome.issues);
      const output = outcome.value;
      const unchanged = encodeIfUnchanged(given, value, output);
      if (unchanged !== undefined) return unchanged;
      const aligned = () => alignWithOutput(value, output, retained);
      // A default cannot be stored if a read would transform it again, and a schema that renames fields needs the whole input.
      const inputs = [() => alignWithOutput(value, output, retained, false), () => value];
      // The output fits where the schema has replaced a value, but it lacks the retained fields.
      const others = (retained?.size ?? 0) === 0 ? [() => output, ...inputs] : [...inputs, () => output];
      return runProbing(this.#encodeFirstReadable(key, [aligned, ...others], output));
    });
  }

  /** Rejects with `InvalidValueError`. */
  async decode(key: Bytes, bytes: Buffer, origin: ValueOrigin = {}): Promise<Output> {
    return await this.decodeAtOnce(key, bytes, undefined, origin);
  }

  /**
   * Like `decode`, but it returns a promise only for an invalid value or an asynchronous schema. A caller who has parsed the bytes
   * passes the result, which the schema may change.
   */
  decodeAtOnce(
    key: Bytes,
    bytes: Buffer,
    parsed: unknown,
    origin: ValueOrigin = {},
  ): Output | Promise<Output> {
    try {
      const reading = parsed === undefined ? this.#read(bytes.toString('utf8')) : this.#readParsed(parsed);
      if (!('then' in reading) && reading.issues === undefined) return reading.value;
      return this.#finishDecoding(key, bytes, origin, reading);
    } catch (cause) {
      return this.#rejectWithCause(key, bytes, origin, cause);
    }
  }

  async #finishDecoding(
    key: Bytes,
    bytes: Buffer,
    origin: ValueOrigin,
    reading: SchemaOutcome<Output> | Promise<SchemaOutcome<Output>>,
  ): Promise<Output> {
    let outcome: SchemaOutcome<Output>;
    try {
      outcome = await reading;
    } catch (cause) {
      return await this.#rejectWithCause(key, bytes, origin, cause);
    }
    const { issues } = outcome;
    if (issues === undefined) return outcome.value;
    throw this.#toReadError(key, bytes, origin, await this.#explain(bytes, formatSchemaIssues(issues)), {
      issues,
    });
  }

  /** A transform or an upgrade may throw on a value that it was not written for. */
  async #rejectWithCause(key: Bytes, bytes: Buffer, origin: ValueOrigin, cause: unknown): Promise<never> {
    throw this.#toReadError(key, bytes, origin, await this.#explain(bytes, asError(cause).message), {
      cause,
    });
  }

  /** Names `upgrade` if the value would not have this problem without it. */
  async #explain(bytes: Buffer, problem: string): Promise<string> {
    if (this.#upgrade === undefined) return problem;
    let own: string;
    try {
      own = formatSchemaIssues((await this.#read(bytes.toString('utf8'), false)).issues ?? []);
    } catch (error) {
      own = asError(error).message;
    }
    return own === problem ? problem : `${problem} (after upgrade)`;
  }

  /** Encodes the first candidate that reads back as `output`. */
  *#encodeFirstReadable(
    key: Bytes,
    candidates: readonly (() => unknown)[],
    output: Output,
  ): Probing<EncodedValue<Output>> {
    let firstProblem: string | undefined;
    for (const createCandidate of candidates) {
      const encoded = yield* this.#readBack(createCandidate(), output);
      if (typeof encoded !== 'string') return encoded;
      firstProblem ??= encoded;
    }
    const parseAgain = () => this.#tryParse(copyPlainData(candidates[0]!()));
    const varying = findDifferingPath(yield* parseAgain(), yield* parseAgain());
    if (varying !== undefined)
      throw this.toTransformError(
        key,
        `the schema makes something else of ${nameField(varying.join('.'))} at each read, as a salted hash does`,
      );
    throw this.#toWriteError(key, `it could not be read back: ${firstProblem}`, this.#remedy);
  }

  /** Returns the problem if the value would not be read as `expected`. */
  *#readBack(stored: unknown, expected: unknown): Probing<EncodedValue<Output> | string> {
    // A transform may throw on a candidate that it was not written for.
    try {
      const text = this.#stringify(stored);
      const outcome = yield* waitFor(this.#read(text));
      if (outcome.issues !== undefined) return formatSchemaIssues(outcome.issues);
      const path = findDifferingPath(expected, outcome.value);
      return path === undefined
        ? { text, stored, value: outcome.value }
        : `${path.join('.') || 'the value'} would change`;
    } catch (error) {
      return asError(error).message;
    }
  }

  *#readsAs(stored: unknown, expected: unknown): Probing<boolean> {
    return typeof (yield* this.#readBack(stored, expected)) !== 'string';
  }

  #toWriteError(key: Bytes, reason: string, remedy?: string, issues?: readonly SchemaIssue[]): QuoinError {
    const owner = this.#owner ?? `key ${quoteKeyText(key)}`;
    return new QuoinError('WRONG_ARGUMENTS', `the value for ${owner} is refused: ${reason}`, {
      key: toKeyText(key),
      remedy,
      issues,
    });
  }

  #toReadError(
    key: Bytes,
    rawBytes: Buffer,
    { effect, ...location }: ValueOrigin,
    reason: string,
    options?: ErrorOptions & { readonly issues?: readonly SchemaIssue[] },
  ): InvalidValueError {
    const subject = this.#use.nameStored?.(toKeyText(key)) ?? `the value of key ${quoteKeyText(key)}`;
    const error = new InvalidValueError('WRONG_TYPE', `${subject} is not as expected: ${reason}`, {
      ...options,
      key: toKeyText(key),
      remedy: READ_REMEDIES[effect ?? 'none'],
      hasTakenEffect: effect !== undefined,
    });
    // A value may be confidential, so a logger prints it only if the store no longer has it, and then only once.
    Object.defineProperties(error, {
      raw: { value: rawBytes.toString('utf8'), enumerable: effect === 'removed' },
      rawBytes: { value: Buffer.from(rawBytes) },
    });
    return Object.assign(error, location);
  }

  #stringify(value: unknown): string {
    return requireText(this.#codec.stringify(value as never));
  }

  #read(text: string, upgrades = true): SchemaOutcome<Output> | Promise<SchemaOutcome<Output>> {
    let value: unknown;
    try {
      value = this.#codec.parse(text);
    } catch (error) {
      return {
        issues: [{ message: this.#codec === PLAIN_JSON ? 'it is not JSON' : asError(error).message }],
      };
    }
    return upgrades ? this.#readParsed(value) : this.#validate(value);
  }

  #readParsed(value: unknown): SchemaOutcome<Output> | Promise<SchemaOutcome<Output>> {
    if (this.#upgrade === undefined) return this.#validate(value);
    const upgraded = runOutside(() => this.#upgrade?.(value as Record<string, unknown>));
    return isThenable(upgraded)
      ? Promise.resolve(upgraded).then((result) => this.#validate(result))
      : this.#validate(upgraded);
  }

  #validate(value: unknown): SchemaOutcome<Output> | Promise<SchemaOutcome<Output>> {
    // A schema has no `tx`, so it may look values up through the outer handles.
    return runOutside(() => this.#schema?.['~standard'].validate(value)) ?? { value: value as Output };
  }
}

/** Returns the format for an application's call of `json(schema, options)`. */
export function createJsonFormat<Input, Output>(
  schema: StandardSchema<Input, Output> | undefined,
  options: JsonOptions | undefined,
): JsonFormat<Input, Output> {
  OPTIONS.check(options);
  return new JsonFormat(schema, options, undefined, { isWrittenBack: true });
}
