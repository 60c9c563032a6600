/** A validation error as the user reads it: the key, the rule and, where one is known, the likely fix. */
import type { z } from 'zod';
import { findNearestWord } from '../base/suggestion.js';
import { formatPath, type Path } from './document.js';

export interface ConfigIssue {
  readonly path: Path;
  readonly message: string;
}

/** At most this many issues are shown. The others are counted. */
const SHOWN_ISSUES = 8;

export function keyAndMessage(issue: ConfigIssue): string {
  return issue.path.length === 0 ? issue.message : `${formatPath(issue.path)}: ${issue.message}`;
}

export function joinIssues(texts: readonly string[]): string {
  const more = texts.length - SHOWN_ISSUES;
  const shown = texts.slice(0, SHOWN_ISSUES).join('; ');
  return more > 0 ? `${shown}; and ${more} more` : shown;
}

/** Translates the errors of the schema into issues. */
export function toIssues(error: z.ZodError, schema: z.ZodType, value: unknown): ConfigIssue[] {
  const issues: ConfigIssue[] = [];
  for (const issue of error.issues) {
    const path = issue.path.filter((part): part is string | number => typeof part !== 'symbol');
    if (issue.code === 'unrecognized_keys') {
      const known = keysAt(schema, path);
      for (const key of issue.keys) {
        const guess = findNearestWord(key, known);
        const hint = guess === undefined ? `known are ${known.join(', ')}` : `did you mean ${guess}?`;
        issues.push({ path: [...path, key], message: `unknown key; ${hint}` });
      }
    } else if (issue.code === 'invalid_type' && issue.expected === 'object') {
      issues.push({ path, message: `must be a group of keys: ${keysAt(schema, path).join(', ')}` });
    } else if (issue.code === 'invalid_union') {
      issues.push({ path, message: unionMessage(issue.message) });
    } else if (valueAt(value, path) === undefined && path.length > 0) {
      issues.push({ path, message: `is missing; it ${issue.message}` });
    } else issues.push({ path, message: issue.message });
  }
  return issues;
}

function unionMessage(message: string): string {
  return message === 'Invalid input' ? 'must be a single value, not a group or a list' : message;
}

function valueAt(value: unknown, path: Path): unknown {
  let current = value;
  for (const part of path) {
    // A list may be written as one string.
    if (typeof current === 'string' && typeof part === 'number') return current;
    if (typeof current !== 'object' || current === null) return undefined;
    current = (current as Readonly<Record<string | number, unknown>>)[part];
  }
  return current;
}

/** Returns the keys to suggest at a path: those that the schema knows and this version supports. */
function keysAt(schema: z.ZodType, path: Path): string[] {
  let current: SchemaNode = schema as SchemaNode;
  for (const part of path) {
    current = unwrap(current);
    const next = typeof part === 'number' ? current.element : current.shape?.[part];
    if (next === undefined) return [];
    current = next;
  }
  return Object.keys(unwrap(current).shape ?? {});
}

/** The parts of zod's schema objects that are needed to list the keys of a group. */
interface SchemaNode {
  readonly shape?: Readonly<Record<string, SchemaNode>>;
  readonly element?: SchemaNode;
  readonly def?: { readonly innerType?: SchemaNode };
}

/** Removes the wrappers `default`, `prefault` and `optional`. */
function unwrap(schema: SchemaNode): SchemaNode {
  let current = schema;
  while (current.def?.innerType !== undefined) current = current.def.innerType;
  return current;
}
