/**
 * Warns when a transform hides what is stored, as a hash or a mask does. The input of a schema must be stored all the same: other
 * schemas may read it, and each reader would hash a stored hash again.
 *
 * A value counts as shown if a read has its words or digits, so a change of case, order, type or decimal unit is not reported.
 */
import { warn } from '../known-options.js';
import { getOwnField, getTypeTag, hasFields, toContent } from './values.js';

type WordCounts = Map<string, number>;

/** The keys of a record are fields too, and must not use up the warnings of the process. */
const MAX_FIELDS_PER_SCHEMA = 8;
const WORD = /[\p{L}\p{N}]+/gu;
const BOOLEAN_TEXT = /^(true|false|yes|no|y|n|on|off|enabled|disabled|0|1)$/i;
const reportedFields = new WeakMap<object, Set<string>>();

const splitWords = (text: string): string[] => text.normalize('NFKC').toLowerCase().match(WORD) ?? [];
const toDigits = (value: number): string => value.toExponential(12).split('e')[0]!;

function countWords(value: unknown, counts: WordCounts = new Map(), seen = new Set<object>()): WordCounts {
  if (typeof value !== 'object' || value === null) {
    for (const word of splitWords(String(value))) counts.set(word, (counts.get(word) ?? 0) + 1);
  } else if (!seen.has(value) && !ArrayBuffer.isView(value)) {
    seen.add(value);
    const content = toContent(value, getTypeTag(value));
    const parts: unknown[] = Array.isArray(content) ? content : Object.entries(content).flat();
    for (const part of parts) countWords(part, counts, seen);
  }
  return counts;
}

function isConversion(stored: string | number, read: unknown): boolean {
  const text = String(stored);
  if (typeof read === 'string') return splitWords(text).join('') === splitWords(read).join('');
  if (typeof read === 'boolean') return BOOLEAN_TEXT.test(text);
  if (typeof read === 'number')
    return toDigits(Number(stored)) === toDigits(read) || Date.parse(text) === read;
  if (read instanceof Uint8Array)
    return (['base64', 'hex', 'utf8'] as const).some((encoding) => Buffer.from(text, encoding).equals(read));
  return getTypeTag(read) === 'Date';
}

/** Returns the paths of the stored values that `output` does not show, without positions in arrays. */
function findHiddenValues(input: unknown, output: unknown): Set<string> {
  const paths = new Set<string>();
  const seen = new Set<unknown>();
  const wordsByScope = new Map<unknown, WordCounts>();
  // `scope` is the part of the output in which a value may appear, since a transform can rename fields and reorder elements.
  const visit = (stored: unknown, read: unknown, scope: unknown, path: string): void => {
    if (stored === read || seen.has(stored)) return;
    if (typeof stored === 'string' || typeof stored === 'number') {
      if (paths.has(path) || isConversion(stored, read)) return;
      const shown = wordsByScope.get(scope) ?? countWords(scope);
      wordsByScope.set(scope, shown);
      if ([...countWords(stored)].some(([word, count]) => count > (shown.get(word) ?? 0))) paths.add(path);
    } else if (Array.isArray(stored)) {
      seen.add(stored);
      for (const [at, item] of stored.entries())
        visit(item, Array.isArray(read) ? read[at] : undefined, scope, path);
    } else if (hasFields(stored)) {
      seen.add(stored);
      for (const [name, value] of Object.entries(stored)) {
        const field = hasFields(read) ? getOwnField(read, name) : undefined;
        if (field === value) continue;
        visit(value, field, scope === read ? (field ?? read) : scope, path === '' ? name : `${path}.${name}`);
      }
    }
  };
  visit(input, output, output, '');
  return paths;
}

export function warnOfHiddenValues(owner: string, schema: object, stored: unknown, value: unknown): void {
  for (const path of findHiddenValues(stored, value)) {
    const reported = reportedFields.get(schema) ?? new Set();
    if (reported.size === MAX_FIELDS_PER_SCHEMA && !reported.has(path)) continue;
    reportedFields.set(schema, reported.add(path));
    warn(
      `${owner}: ${path === '' ? 'the value' : `the field ${path}`} is stored as it was given, and the schema's transform only hides it from reads; hash, mask or convert it before writing (docs/develop/json.md#transforms)`,
    );
  }
}
