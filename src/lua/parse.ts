/**
 * Parses a script into a syntax tree, with the same errors as Redis.
 *
 * Invariant: code that is nested too deeply is rejected before it is parsed, since the parser, the compiler and JavaScript's own
 * parser all recurse into it.
 */

import { type Chunk, type Options, parse as parseLua } from 'luaparse';
import { followsRedis7 } from '../base/legacy/entry-rules.js';

/** As in the reference implementation. */
const MAX_DEPTH = 200;

const OPTIONS: Partial<Options> = {
  luaVersion: '5.1',
  encodingMode: 'pseudo-latin1',
  comments: false,
  locations: true,
  ranges: true,
};

const END = 1;
const OPENING = /^(?:\(|\[|\{|function|do|then|repeat)$/;
const CLOSING = /^(?:\)|\]|\}|end|until|elseif|else)$/;
/** Operators whose right side is parsed first, by recursion. They add to the depth until the next statement or list item. */
const PILING = /^(?:\.\.|\^|not|#|-)$/;
const SEPARATING = /^(?:,|;|=|and|or|local|return|if|while|for|in|then|do)$/;

export interface Parsed {
  readonly tree: Chunk;
  /** The number of parentheses that open right before the node at this offset. */
  readonly parenthesesBefore: ReadonlyMap<number, number>;
}

export class LuaSyntaxError extends Error {}

/** Whether the last parse ran to its end, which leaves luaparse in a known state. */
let isParserClean = false;

/**
 * luaparse keeps its lookahead token between parses, and quotes it in errors of the lexer. Without a reset the text of such an
 * error would depend on what this node has parsed before.
 */
export function resetParser(): void {
  if (!isParserClean) parseLua('', OPTIONS);
  isParserClean = true;
}

/** `name` is the name of the script in errors. */
export function parse(source: string, name: string, level: number): Parsed {
  try {
    isParserClean = false;
    const parenthesesBefore = checkDepth(source, name, level);
    const tree = parseLua(source, OPTIONS);
    isParserClean = true;
    return { tree, parenthesesBefore };
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    const [, line = '1', , text = ''] = /^\[(\d+):(\d+)\] ([\s\S]*)$/.exec(error.message) ?? [];
    throw new LuaSyntaxError(`${name}:${line}: ${toRedisMessage(text)}`);
  }
}

function toRedisMessage(message: string): string {
  return message
    .replace('<expression> expected', 'unexpected symbol')
    .replace('<name>', "'<name>'")
    .replace(/^unexpected \w+ ('[\s\S]*') near '[\s\S]*'$/, 'unexpected symbol near $1')
    .replace(/ \(starting at line \d+\)/, '');
}

function checkDepth(source: string, name: string, level: number): ReadonlyMap<number, number> {
  const lexer = parseLua({ ...OPTIONS, wait: true });
  lexer.write(source);
  const parenthesesBefore = new Map<number, number>();
  let parentheses = 0;
  let depth = 0;
  /** The number of pending `PILING` operators at each depth. */
  const piles: number[] = [0];
  let piled = 0;
  let isAfterOperand = false;
  for (let token = lexer.lex(); token.type !== END; token = lexer.lex()) {
    if (parentheses > 0) parenthesesBefore.set(token.range[0], parentheses);
    // Keywords and punctuation; strings and names have other types.
    const word = token.type === 4 || token.type === 32 ? String(token.value) : '';
    parentheses = word === '(' ? parentheses + 1 : 0;
    if (CLOSING.test(word) && depth > 0) {
      piled -= piles[depth]!;
      depth--;
    }
    if (OPENING.test(word) || word === 'else') {
      depth++;
      piles[depth] = 0;
    } else if (PILING.test(word) && !(followsRedis7(level) && word === '-' && isAfterOperand)) {
      piles[depth]!++;
      piled++;
    } else if (SEPARATING.test(word)) {
      piled -= piles[depth]!;
      piles[depth] = 0;
    }
    isAfterOperand = word === '' || word === ')' || word === ']';
    if (depth + piled > MAX_DEPTH)
      throw new LuaSyntaxError(`${name}:${token.line}: chunk has too many syntax levels`);
  }
  return parenthesesBefore;
}
