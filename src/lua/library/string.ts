/** The `string` library. Strings have it as methods: `text:upper()`. */

import { findText } from '../../base/encoding/find-text.js';
import { followsRedis7 } from '../../base/legacy/entry-rules.js';
import type { Machine } from '../machine.js';
import { LuaTable } from '../table.js';
import { first, isTruthy, type LuaResult, type LuaValue, NOTHING, typeName } from '../values.js';
import { checkInteger, checkString, checkText, registerFunctions, wrongType } from './arguments.js';
import { format } from './format.js';
import { Matcher } from './patterns.js';
import { ByteReplacer } from './string-builder.js';

/** `find` treats a pattern that has none of these characters as plain text. */
const SPECIAL = /[\^$*+?.([%-]/;
const SPECIAL_AT_LEVEL_1 = /[\^$*+?.()[\]%-]/;
const TO_LOWER = new ByteReplacer(/[A-Z]/, (letter) => letter.toLowerCase());
const TO_UPPER = new ByteReplacer(/[a-z]/, (letter) => letter.toUpperCase());

/** Resolves a negative position, which counts from the end. */
function fromStart(position: number, length: number): number {
  const absolute = position < 0 ? position + length + 1 : position;
  return Math.max(0, absolute);
}

function search(machine: Machine, args: readonly LuaValue[], wantsPositions: boolean): LuaResult {
  const text = checkText(machine, args, 1);
  const pattern = checkText(machine, args, 2);
  const start = Math.min(
    text.length,
    Math.max(0, fromStart(checkInteger(machine, args, 3, 1), text.length) - 1),
  );
  const special = followsRedis7(machine.clusterLevel) ? SPECIAL : SPECIAL_AT_LEVEL_1;
  if (wantsPositions && (isTruthy(args[3]) || !special.test(pattern))) {
    const found = findText(text, pattern, start, machine);
    machine.spendBytes((found === -1 ? text.length : found) - start + pattern.length);
    return found === -1 ? undefined : [found + 1, found + pattern.length];
  }
  // The search for special characters above may have read the whole pattern.
  machine.scan(8 * pattern.length);
  const isAnchored = pattern.startsWith('^');
  const matcher = new Matcher(machine, text, pattern);
  for (let position = start; position <= text.length; position++) {
    const end = matcher.match(position, isAnchored ? 1 : 0);
    if (end !== -1) {
      machine.spendBytes(end - position);
      if (!wantsPositions) return matcher.captures(position, end);
      return [position + 1, end, ...(matcher.captureCount === 0 ? [] : matcher.captures(position, end))];
    }
    if (isAnchored) break;
  }
  return undefined;
}

function matches(machine: Machine, args: readonly LuaValue[]): LuaResult {
  const text = checkText(machine, args, 1);
  const matcher = new Matcher(machine, text, checkText(machine, args, 2));
  let next = 0;
  return () => {
    for (let position = next; position <= text.length; position++) {
      const end = matcher.match(position, 0);
      if (end === -1) continue;
      next = end === position ? end + 1 : end;
      machine.spendBytes(end - position);
      return matcher.captures(position, end);
    }
    next = text.length + 1;
    return undefined;
  };
}

/** What `gsub` puts in place of a match. */
function replacement(
  machine: Machine,
  matcher: Matcher,
  given: LuaValue,
  position: number,
  end: number,
  whole: string,
): string {
  let value: LuaValue;
  if (given instanceof LuaTable) value = machine.index(given, matcher.capture(0, position, end), -1);
  else if (typeof given === 'function') value = first(machine.call(given, matcher.captures(position, end)));
  else {
    const template = machine.toText(given) ?? '';
    machine.spendBytes(template.length);
    let result = '';
    let copied = 0;
    for (let at = template.indexOf('%'); at !== -1; at = template.indexOf('%', copied)) {
      const letter = template[at + 1] ?? '\0';
      let part = letter;
      if (letter === '0') part = whole;
      else if (letter >= '1' && letter <= '9')
        part = machine.toText(matcher.capture(Number(letter) - 1, position, end)) ?? '';
      machine.work(8);
      result += template.slice(copied, at) + part;
      copied = at + 2;
    }
    return result + template.slice(copied);
  }
  if (!isTruthy(value)) return whole;
  const text = machine.toText(value);
  if (text === undefined) throw machine.error(`invalid replacement value (a ${typeName(value)})`);
  return text;
}

function substitute(machine: Machine, args: readonly LuaValue[]): LuaResult {
  const text = checkText(machine, args, 1);
  const pattern = checkText(machine, args, 2);
  const given = args[2];
  if (!(given instanceof LuaTable || typeof given === 'function' || machine.toText(given) !== undefined))
    throw machine.argumentError(3, 'string/function/table expected');
  const most = checkInteger(machine, args, 4, text.length + 1);
  const isAnchored = pattern.startsWith('^');
  const matcher = new Matcher(machine, text, pattern);
  let result = '';
  let position = 0;
  let copied = 0;
  let count = 0;
  while (count < most) {
    const end = matcher.match(position, isAnchored ? 1 : 0);
    if (end !== -1) {
      count++;
      const part = replacement(machine, matcher, given, position, end, text.slice(position, end));
      machine.spendBytes(part.length + 64);
      result += text.slice(copied, position) + part;
      copied = end;
    }
    if (end !== -1 && end > position) position = end;
    else if (position < text.length) position++;
    else break;
    if (isAnchored) break;
  }
  return [machine.noteRope(result + text.slice(copied)), count];
}

export function addString(machine: Machine): void {
  const changed = (args: readonly LuaValue[], change: (text: string) => string): string => {
    const text = checkText(machine, args, 1);
    machine.spendBytes(2 * text.length);
    return change(text);
  };
  const gmatch = (...args: LuaValue[]): LuaResult => matches(machine, args);
  const library = registerFunctions(new LuaTable(), {
    byte: (...args) => {
      const text = checkText(machine, args, 1);
      const from = fromStart(checkInteger(machine, args, 2, 1), text.length);
      const to = Math.min(text.length, fromStart(checkInteger(machine, args, 3, from), text.length));
      const start = Math.max(1, from);
      if (start > to) return NOTHING;
      if (to - start >= machine.maxResults) throw machine.error('string slice too long');
      machine.spend(to - start);
      return Array.from({ length: to - start + 1 }, (_, i) => text.charCodeAt(start - 1 + i));
    },
    char: (...args) =>
      args
        .map((_, i) => {
          const byte = checkInteger(machine, args, i + 1);
          if (byte < 0 || byte > 255) throw machine.argumentError(i + 1, 'invalid value');
          return String.fromCharCode(byte);
        })
        .join(''),
    dump: (...args) => {
      if (typeof args[0] !== 'function') throw wrongType(machine, args, 1, 'function');
      throw machine.error('unable to dump given function');
    },
    find: (...args) => search(machine, args, true),
    format: (...args) => format(machine, args),
    gfind: gmatch,
    gmatch,
    gsub: (...args) => substitute(machine, args),
    len: (...args) => checkString(machine, args, 1).length,
    lower: (...args) => changed(args, (text) => TO_LOWER.apply(machine, text)),
    match: (...args) => search(machine, args, false),
    rep: (...args) => {
      const text = checkText(machine, args, 1);
      const count = Math.max(0, checkInteger(machine, args, 2));
      machine.spendBytes(text.length * count);
      if (machine.isTimed) machine.checkLength(text.length * count);
      return text.repeat(count);
    },
    reverse: (...args) => changed(args, (text) => Buffer.from(text, 'latin1').reverse().toString('latin1')),
    sub: (...args) => {
      const text = checkText(machine, args, 1);
      const from = fromStart(checkInteger(machine, args, 2), text.length);
      const to = fromStart(checkInteger(machine, args, 3, -1), text.length);
      return text.slice(Math.max(0, from - 1), to);
    },
    upper: (...args) => changed(args, (text) => TO_UPPER.apply(machine, text)),
  });
  machine.globals.set('string', library.lock());
  machine.strings = new LuaTable().with('__index', library).lock();
}
