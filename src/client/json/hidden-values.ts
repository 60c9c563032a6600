/**
 * Keeps a value out of the store if a transform hides it from reads, as a hash or a mask does. The store keeps a schema's input,
 * which would be the clear text. Where the output reads back as itself, as a mask's does, that is stored instead. Any other hidden
 * value is a *secret*, unless it is evidently a quantity or one of a few names, and its write is refused.
 *
 * Invariants:
 * - a value counts as shown if a read has its words or digits, so a change of case, order, type or decimal unit hides nothing;
 * - a value that is stored already stays as it is, and is no reason to refuse a write.
 */
import {
  getPart,
  MAX_PROBES,
  type PartPath,
  type Probing,
  replaceParts,
  type SchemaProbe,
  toFieldName,
} from './probes.js';
import { findDifferingPath, getOwnField, getTypeTag, hasFields, isInstance, toContent } from './values.js';

type WordCounts = Map<string, number>;

interface HiddenValue {
  readonly path: PartPath;
  readonly stored: string | number;
  /** What a read has at the same path. */
  readonly read: unknown;
  /** Its words that no read shows. */
  readonly words: readonly string[];
  /** Whether it has gone into an instance, which may keep it in a private field. */
  readonly isInInstance: boolean;
}

const WORD = /[\p{L}\p{N}]+/gu;
/** Finds four symbols that are not the separators of a list. */
const SYMBOLS = /^(?:[^[\p{P}\p{S}]--[,;\|]]*[[\p{P}\p{S}]--[,;\|]]){4}/v;
const BOOLEAN_TEXT = /^(true|false|yes|no|y|n|on|off|enabled|disabled|0|1)$/i;
/** The security code of a card has three digits. */
const MIN_SECRET_LENGTH = 3;
/** Such as `15 minutes` or `1h 30m 15s`. */
const NUMBER_WITH_UNIT = /^[\d.]{1,8} ?\p{L}+( [\d.]{1,2} ?\p{L}+){0,3}$/u;
/** Such as `1h 30m`. A longer text that becomes a number may be the number of a card. */
const MAX_QUANTITY_LENGTH = 8;
/** An instance that has such a long text in a public field may have digested its value. */
const MIN_DIGEST_LENGTH = 16;
/** Each costs a validation of the whole value. */
const MAX_ALTERED_WORDS = 8;
/** Such as `payment.succeeded` or `404`. A text with more digits may have a checksum, which would make it look like one of a few. */
const NAME = /^(?=.{0,40}$)\D*(\d\D*){0,3}$/;

function splitWords(text: string): string[] {
  const folded = text.normalize('NFKC').toLowerCase();
  const words = folded.match(WORD) ?? [];
  // A password may have hardly any letters or digits.
  const isSymbolic =
    words.length < MIN_SECRET_LENGTH && words.join('').length < MIN_SECRET_LENGTH && SYMBOLS.test(folded);
  return isSymbolic ? [folded.trim()] : words;
}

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

function encodesBytes(text: string, bytes: Uint8Array): boolean {
  return (['base64', 'hex', 'utf8'] as const).some((encoding) => Buffer.from(text, encoding).equals(bytes));
}

/** Returns whether a text has the significant digits of a number, or is its time in seconds or milliseconds. */
function matchesText(number: number, text: string): boolean {
  const toSignificant = (digits: string): string => digits.replaceAll(/\D/g, '').replace(/^0+/, '');
  const [own, other] = [toSignificant(String(number)), toSignificant(text)];
  if (other.startsWith(own) && !/[1-9]/.test(other.slice(own.length))) return true;
  const timeMs = Date.parse(text);
  return timeMs === number || Math.abs(timeMs / 1000 - number) < 1;
}

function isOtherForm(stored: string | number, read: unknown): boolean {
  const text = String(stored);
  if (typeof read === 'string' && typeof stored === 'number' && matchesText(stored, read)) return true;
  if (typeof read === 'string')
    return (
      splitWords(text).join('') === splitWords(read).join('') ||
      (read !== '' && encodesBytes(text, Buffer.from(read)))
    );
  if (typeof read === 'boolean') return BOOLEAN_TEXT.test(text);
  if (typeof read === 'number') return toDigits(Number(stored)) === toDigits(read) || matchesText(read, text);
  if (typeof read !== 'object' || read === null) return false;
  if (getTypeTag(read) === 'Uint8Array') return encodesBytes(text, read as Uint8Array);
  // The result of parsing JSON has the value, and so does an instance such as a date or an amount.
  if (Array.isArray(read) || !isInstance(read)) return /^\s*(\[.*\]|\{.*\})\s*$/s.test(text);
  return Object.values(read).every((field) => typeof field !== 'string' || field.length < MIN_DIGEST_LENGTH);
}

function listHiddenValues(input: unknown, output: unknown): HiddenValue[] {
  const hidden: HiddenValue[] = [];
  const seen = new Set<unknown>();
  const wordsByScope = new Map<unknown, WordCounts>();
  // `scope` is the part of the output in which a value may appear, since a transform can rename fields and reorder elements.
  const visit = (
    stored: unknown,
    read: unknown,
    scope: unknown,
    path: PartPath,
    isInInstance: boolean,
  ): void => {
    if (stored === read || seen.has(stored)) return;
    if (typeof stored === 'string' || typeof stored === 'number') {
      if (isOtherForm(stored, read)) return;
      const shown = wordsByScope.get(scope) ?? countWords(scope);
      wordsByScope.set(scope, shown);
      const words: string[] = [];
      // A list may have lost its duplicates, while a mask may show one of several equal groups of digits.
      for (const [word, count] of countWords(stored))
        if ((Array.isArray(read) ? 1 : count) > (shown.get(word) ?? 0)) words.push(word);
      if (words.length > 0) hidden.push({ path, stored, read, words, isInInstance });
      return;
    }
    if (!Array.isArray(stored) && !hasFields(stored)) return;
    seen.add(stored);
    const isInside = isInInstance || (getTypeTag(read) === 'Object' && isInstance(read as object));
    if (Array.isArray(stored))
      for (const [at, item] of stored.entries())
        visit(item, Array.isArray(read) ? read[at] : undefined, scope, [...path, at], isInside);
    else
      for (const [name, value] of Object.entries(stored)) {
        const field = hasFields(read) ? getOwnField(read, name) : undefined;
        if (field !== value)
          visit(value, field, scope === read ? (field ?? read) : scope, [...path, name], isInside);
      }
  };
  visit(input, output, output, [], false);
  return hidden;
}

/** Returns whether `read` lacks words or digits of `stored`. */
export function hidesValue(stored: unknown, read: unknown): boolean {
  return listHiddenValues(stored, read).length > 0;
}

/** Returns another word of the same length and kind of characters, which a schema for any token accepts too. */
function alterWord(word: string): string {
  return word.replaceAll(/\S(?=.{0,2}$)/gu, (character) => {
    const [first, second] = /\d/.test(character) ? '12' : /[A-Z]/.test(character) ? 'AB' : 'ab';
    return character === first ? second! : first!;
  });
}

/** Each result differs in one hidden word, because a schema may prescribe the others, such as the domain of an address. */
function listAlterations({ stored, words }: HiddenValue): (string | number)[] {
  const text = String(stored);
  const altered = text
    .matchAll(WORD)
    .filter(([word]) => splitWords(word).some((part) => words.includes(part)))
    .take(MAX_ALTERED_WORDS)
    .map(({ 0: word, index }) => text.slice(0, index) + alterWord(word) + text.slice(index + word.length))
    .toArray();
  if (altered.length === 0) altered.push(alterWord(text));
  return typeof stored === 'number' ? altered.map(Number) : altered;
}

const isNumeric = (value: unknown): boolean => typeof value === 'number' || typeof value === 'bigint';
const mayBeQuantity = (stored: string | number): boolean =>
  typeof stored === 'number' || stored.length <= MAX_QUANTITY_LENGTH || NUMBER_WITH_UNIT.test(stored);

/** The bytes of a digest are numbers too. */
function hasQuantity(value: unknown, path: PartPath): boolean {
  return isNumeric(getPart(value, path)) && !ArrayBuffer.isView(getPart(value, path.slice(0, -1)));
}

function mayBeSecret({ stored, read, words }: HiddenValue): boolean {
  if (typeof stored === 'number' && !Number.isInteger(stored)) return false;
  return words.join('').length >= MIN_SECRET_LENGTH && !(isNumeric(read) && mayBeQuantity(stored));
}

/**
 * Parses `whole` with another value in all `copies` of the suspect, such as a password and its confirmation. That shows whether the
 * schema hides only a few values, makes a number in another field of it, or gives it to an instance that keeps it out of sight.
 */
function* isSecret(
  suspect: HiddenValue,
  copies: readonly PartPath[],
  whole: { readonly stored: unknown; readonly value: unknown },
  probe: SchemaProbe,
): Probing<boolean> {
  const { path, stored, words, isInInstance } = suspect;
  const mayBeRejected = isInInstance || NAME.test(words.join(' '));
  if (!mayBeRejected && !mayBeQuantity(stored)) return true;
  for (const altered of listAlterations(suspect)) {
    const createInput = () => replaceParts(whole.stored, copies, () => altered);
    const other = yield* probe.parse(createInput());
    if (other === undefined) continue;
    const changed = findDifferingPath(whole.value, other);
    if (changed !== undefined && mayBeQuantity(stored) && hasQuantity(other, changed)) return false;
    if (isInInstance) return changed !== undefined;
    return listHiddenValues(createInput(), other).some((one) => String(one.path) === String(path));
  }
  return !mayBeRejected;
}

function listSingleValues(json: unknown): unknown[] {
  return typeof json === 'object' && json !== null ? Object.values(json).flatMap(listSingleValues) : [json];
}

/** Returns the paths at which the output may replace the hidden values of one field: their own, and that of their outermost array. */
function listReplacements(values: readonly HiddenValue[]): PartPath[][] {
  const paths = values.map(({ path }) => path);
  const arrayDepth = paths[0]!.findIndex((name) => typeof name === 'number');
  return arrayDepth === -1 ? [paths] : [paths, [paths[0]!.slice(0, arrayDepth)]];
}

/**
 * Returns what to store in place of `stored`, which is read as `value`, and the name of a field that still has a secret.
 * `replaced` is the stored value that the write is derived from, if there is one.
 */
export function* replaceHiddenValues(
  stored: unknown,
  value: unknown,
  replaced: unknown,
  probe: SchemaProbe,
): Probing<{ readonly stored: unknown; readonly secret?: string }> {
  let hidden = listHiddenValues(stored, value);
  if (hidden.length > 0 && replaced !== undefined) {
    // An `upgrade` may have moved the value, or changed its case.
    const fold = (part: unknown): string => String(part).trim().toLowerCase();
    const known = new Set(listSingleValues(replaced).map(fold));
    hidden = hidden.filter((one) => !known.has(fold(one.stored)));
  }
  if (hidden.length === 0) return { stored };
  const toOutput = (path: PartPath): unknown => getPart(value, path);
  const all = replaceParts(
    stored,
    hidden.map(({ path }) => path),
    toOutput,
  );
  // The whole output lacks the fields that the schema strips, which the replaced value may have.
  for (const candidate of replaced === undefined ? [all, value] : [all])
    if (yield* probe.readsAs(candidate, value)) return { stored: candidate };

  // The outer fields come first, so that the keys of a record cannot use up the probes.
  const fields = [...Map.groupBy(hidden, ({ path }) => toFieldName(path))]
    .sort(([, one], [, other]) => one[0]!.path.length - other[0]!.path.length)
    .slice(0, MAX_PROBES);
  let result = stored;
  for (const [field, values] of fields) {
    // The replacement of an array may have removed them.
    let left = values.filter((one) => getPart(result, one.path) === one.stored);
    for (const paths of left.length === 0 ? [] : listReplacements(left)) {
      const candidate = replaceParts(result, paths, toOutput);
      if (!(yield* probe.readsAs(candidate, value))) continue;
      [result, left] = [candidate, []];
      break;
    }
    const suspect = left.find(mayBeSecret);
    if (suspect === undefined) continue;
    const copies = hidden.map(({ path }) => path).filter((path) => getPart(result, path) === suspect.stored);
    if (yield* isSecret(suspect, copies, { stored: result, value }, probe))
      return { stored: result, secret: field };
  }
  return { stored: result };
}
