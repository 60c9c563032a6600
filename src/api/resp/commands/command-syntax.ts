/**
 * Translates a syntax line into the arguments of `COMMAND DOCS`, from which `redis-cli` makes hints:
 *
 *   key [NX|XX] [EX seconds|PX milliseconds] (field value)... [OVERFLOW (WRAP|SAT|FAIL)]
 *
 * Words in capitals are typed literally, the others are names of arguments. Brackets mark optional parts and parentheses groups. `|` separates
 * alternatives, and `...` allows repetition.
 */
import { invariant } from '../../../base/errors.js';
import { MapReply, type Reply, SimpleString } from '../../../keyspace/reply.js';
import { bulk } from '../wire/args.js';

type Kind =
  'key' | 'integer' | 'double' | 'string' | 'pattern' | 'unix-time' | 'pure-token' | 'oneof' | 'block';

export interface CommandArgument {
  readonly name: string;
  readonly kind: Kind;
  /** The literal keyword that precedes the argument. */
  token?: string;
  optional?: boolean;
  multiple?: boolean;
  readonly parts?: readonly CommandArgument[];
}

const KINDS: readonly (readonly [RegExp, Kind])[] = [
  [/^(key\d?|newkey|destkey|source|destination)$/, 'key'],
  [/^unix-time/, 'unix-time'],
  [/^pattern$/, 'pattern'],
  [
    /^(seconds|milliseconds|start|end|offset|(in|de)crement|cursor|count|bit|len|index|protover|numreplicas|timeout|destination-db|slot|bits)$/,
    'integer',
  ],
];

function inferKind(name: string): Kind {
  return KINDS.find(([names]) => names.test(name))?.[1] ?? 'string';
}

function joinNames(parts: readonly CommandArgument[]): string {
  return parts.map(({ name }) => name).join('-');
}

class SyntaxReader {
  readonly #symbols: readonly string[];
  #at = 0;

  constructor(text: string) {
    this.#symbols = text.match(/\.\.\.|[[\]()|]|[^\s[\]()|.]+/g) ?? [];
  }

  whole(): CommandArgument[] {
    const found = this.#sequence();
    if (this.#symbols[this.#at] !== '|') {
      invariant(this.#at === this.#symbols.length, 'a syntax line has unbalanced brackets');
      return found;
    }
    const choices = [joined(found)];
    while (this.#take('|')) choices.push(joined(this.#sequence()));
    return [{ name: joinNames(choices), kind: 'oneof', parts: choices }];
  }

  #take(symbol: string): boolean {
    if (this.#symbols[this.#at] !== symbol) return false;
    this.#at++;
    return true;
  }

  #sequence(): CommandArgument[] {
    const items: CommandArgument[] = [];
    for (let next = this.#symbols[this.#at]; next !== undefined && !/^[\])|]$/.test(next);) {
      items.push(this.#item());
      next = this.#symbols[this.#at];
    }
    return items;
  }

  #item(): CommandArgument {
    const symbol = this.#symbols[this.#at++]!;
    let item: CommandArgument;
    if (symbol === '[') {
      item = this.#alternatives();
      item.optional = true;
    } else if (symbol === '(') item = this.#alternatives();
    else if (/^[A-Z]+$/.test(symbol))
      item = { name: symbol.toLowerCase(), kind: 'pure-token', token: symbol };
    else item = { name: symbol, kind: inferKind(symbol) };
    if (this.#take('...')) item.multiple = true;
    return item;
  }

  /** Reads a part in brackets. */
  #alternatives(): CommandArgument {
    const choices = [joined(this.#sequence())];
    while (this.#take('|')) choices.push(joined(this.#sequence()));
    invariant(this.#take(']') || this.#take(')'), 'a bracket of a syntax line is not closed');
    return choices.length === 1 ? choices[0]! : { name: joinNames(choices), kind: 'oneof', parts: choices };
  }
}

/** Joins a sequence into one argument. A literal word in front becomes its token. */
function joined(items: CommandArgument[]): CommandArgument {
  const [first, ...rest] = items;
  invariant(first !== undefined, 'a syntax line has empty brackets');
  if (rest.length === 0) return first;
  if (first.kind !== 'pure-token' || first.optional === true)
    return { name: joinNames(items), kind: 'block', parts: items };
  const only = rest.length === 1 && rest[0]!.optional !== true ? rest[0]! : undefined;
  const token = first.token!;
  return only === undefined
    ? { name: joinNames(rest), kind: 'block', token, parts: rest }
    : { ...only, token };
}

export function parseSyntax(text: string): readonly CommandArgument[] {
  return new SyntaxReader(text).whole();
}

/**
 * Converts the `usage` of a subcommand to a syntax line. In `usage`, names are enclosed in `<` and `>`, and repeatable parts
 * appear twice.
 */
export function usageToSyntax(usage: string): string {
  return usage
    .replace(/(<.+>) \[\1 \.\.\.\]/g, '($1)...')
    .replace(/ \.\.\./g, '...')
    .replace(/[<>]/g, '');
}

/** The arguments in the shape of `COMMAND DOCS`. */
export function describeArguments(args: readonly CommandArgument[]): Reply {
  const describe = (arg: CommandArgument): Reply => {
    const rows: [Reply, Reply][] = [
      [bulk('name'), bulk(arg.name)],
      [bulk('type'), bulk(arg.kind)],
    ];
    const isLeaf = arg.parts === undefined && arg.kind !== 'pure-token';
    if (isLeaf) rows.push([bulk('display_text'), bulk(arg.name)]);
    // All commands have one specification for all their keys.
    if (arg.kind === 'key') rows.push([bulk('key_spec_index'), 0]);
    if (arg.token !== undefined) rows.push([bulk('token'), bulk(arg.token)]);
    const flags: string[] = [];
    if (arg.optional === true) flags.push('optional');
    // The token is repeated along with the argument.
    if (arg.multiple === true)
      flags.push(...(arg.token === undefined ? ['multiple'] : ['multiple', 'multiple_token']));
    if (flags.length > 0) rows.push([bulk('flags'), flags.map((flag) => new SimpleString(flag))]);
    if (arg.parts !== undefined) rows.push([bulk('arguments'), arg.parts.map(describe)]);
    return new MapReply(rows);
  };
  return args.map(describe);
}
