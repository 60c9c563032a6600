/** JSON bodies, and bytes in them. */
import { isUtf8 } from 'node:buffer';
import type { JsonObject } from '../../base/encoding/json-values.js';
import { QuoinError } from '../../base/errors.js';
import { findNearestWord } from '../../base/suggestion.js';
import type { Schema } from './schemas.js';

function parse(body: Buffer | undefined): unknown {
  if (body === undefined || body.length === 0)
    throw new QuoinError('WRONG_ARGUMENTS', 'the body is empty; it must be JSON');
  try {
    return JSON.parse(body.toString('utf8'));
  } catch (cause) {
    const reason = cause instanceof Error ? cause.message : String(cause);
    throw new QuoinError('WRONG_ARGUMENTS', `the body is not JSON: ${reason}`, { cause });
  }
}

export function isObject(value: unknown): value is JsonObject {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}

export function jsonObject(body: Buffer | undefined): JsonObject {
  const value = parse(body);
  if (!isObject(value)) throw new QuoinError('WRONG_ARGUMENTS', 'the body must be a JSON object');
  return value;
}

export function jsonList(body: Buffer | undefined): readonly unknown[] {
  const value = parse(body);
  if (!Array.isArray(value)) throw new QuoinError('WRONG_ARGUMENTS', 'the body must be a JSON list');
  return value;
}

const JSON_TYPES: Readonly<Record<string, string>> = {
  string: 'a text',
  boolean: 'true or false',
  integer: 'a number',
};

/** Returns an error message if the value does not match the schema, otherwise undefined. The handler checks the range of numbers. */
function validateValue(value: unknown, { type, enum: values }: Schema): string | undefined {
  if (Array.isArray(values) && !values.includes(value)) return `must be one of ${values.join(', ')}`;
  const jsonType = type === 'integer' ? 'number' : type;
  return typeof value === jsonType ? undefined : `must be ${JSON_TYPES[String(type)]}`;
}

/**
 * Parses a JSON object against a schema of strings, numbers and booleans. Rejects unknown keys, missing keys and values of the
 * wrong type.
 */
export function readJson<Value>(schema: Schema<Value>, body: Buffer | undefined): Value {
  const value = jsonObject(body);
  const properties = schema.properties as Readonly<Record<string, Schema>>;
  const known = Object.keys(properties);
  const refuse = (key: string, issue: string): never => {
    throw new QuoinError('WRONG_ARGUMENTS', `${key}: ${issue}`);
  };
  for (const key of Object.keys(value)) {
    if (known.includes(key)) continue;
    const guess = findNearestWord(key, known);
    refuse(
      key,
      `unknown key; ${guess === undefined ? `known are ${known.join(', ')}` : `did you mean ${guess}?`}`,
    );
  }
  for (const key of known) {
    const isRequired = (schema.required as readonly string[] | undefined)?.includes(key) === true;
    const issue =
      value[key] === undefined && !isRequired ? undefined : validateValue(value[key], properties[key]!);
    if (issue !== undefined) refuse(key, issue);
  }
  return value as Value;
}

/** Bytes in JSON: text where they are UTF-8, else `{"base64":"..."}`. */
export function bytesToJson(bytes: Buffer): string | { readonly base64: string } {
  return isUtf8(bytes) ? bytes.toString('utf8') : { base64: bytes.toString('base64') };
}
