/**
 * The part of the compiler for expressions. Each becomes one expression of JavaScript, evaluated in the order of Lua.
 *
 * In the code `m` is the machine, `F` takes the first of several values, `A` all of them, `T` tells whether one counts as true, `L`
 * is the class of tables, `N` no values, and `v` are the further arguments of a variadic function.
 */

import type {
  BinaryExpression,
  CallExpression,
  Expression,
  FunctionDeclaration,
  Identifier,
  LogicalExpression,
  StringCallExpression,
  TableCallExpression,
  TableConstructorExpression,
  UnaryExpression,
} from 'luaparse';
import { followsRedis7 } from '../base/legacy/entry-rules.js';
import type { SourceSite } from './call-stack.js';
import { METERED_STRING_BYTES } from './meter.js';
import { LuaSyntaxError } from './parse.js';
import type { FunctionScope } from './scope.js';

/** The maximum nesting depth. This compiler recurses into nested code, and so does V8's. */
const MAX_DEPTH = 200;
/** Operands that are nested deeper go through scratch variables (`scope.ts`). */
const MAX_NESTING_IN_FRAME = 5;
/** The operands of a call with more arguments than this also go through scratch variables, if the call is itself an operand. */
const MAX_OPERANDS_IN_FRAME = 6;
/** From level 2 on a chain of this many operators is compiled in a loop. As in Lua, its length has no limit then. */
const LONG_CHAIN = 16;
/** Matches code whose value cannot change and that needs no evaluation. */
const CONSTANT = /^(?:["\d]|(?:undefined|true|false|v)$)/;

export interface CompilerOptions {
  /** The name of the chunk in errors. */
  readonly name: string;
  /** The number of the chunk's first site. */
  readonly firstSite: number;
  /** The cluster level whose language is compiled. */
  readonly level: number;
}

const ARITHMETIC: Readonly<Record<string, string>> = {
  '+': 'add',
  '-': 'subtract',
  '*': 'multiply',
  '/': 'divide',
  '%': 'modulo',
  '^': 'power',
  '..': 'concatenate',
};

const COMPARISONS: Readonly<Record<string, string>> = {
  '<': 'isLess',
  '<=': 'isAtMost',
  '>': 'isMore',
  '>=': 'isAtLeast',
};

type Call = CallExpression | TableCallExpression | StringCallExpression;

export function isCall(node: Expression | StringCallExpression): node is Call {
  return (
    node.type === 'CallExpression' ||
    node.type === 'TableCallExpression' ||
    node.type === 'StringCallExpression'
  );
}

function getArguments(call: Call): readonly Expression[] {
  if (call.type === 'CallExpression') return call.arguments;
  return [call.type === 'TableCallExpression' ? call.arguments : call.argument];
}

/** Returns whether the node is a literal that equals only itself, regardless of metatables. */
function isPrimitive({ type }: Expression): boolean {
  return (
    type === 'StringLiteral' ||
    type === 'NumericLiteral' ||
    type === 'BooleanLiteral' ||
    type === 'NilLiteral'
  );
}

type Operation = BinaryExpression | LogicalExpression;

/** Returns the operations down the left side of `a + b + c ...`, the innermost last, up to `most` of them. */
function collectChain(node: Expression, most: number): Operation[] {
  const chain: Operation[] = [];
  let left = node;
  while (chain.length < most && (left.type === 'BinaryExpression' || left.type === 'LogicalExpression')) {
    chain.push(left);
    left = left.left;
  }
  return chain;
}

function isLongString(node: Expression): boolean {
  return node.type === 'StringLiteral' && node.value.length > METERED_STRING_BYTES;
}

function toArray(members: readonly string[], isOpen: boolean): string {
  const codes = isOpen ? [...members.slice(0, -1), `...m.values(${members.at(-1)})`] : members;
  return `[${codes.join(',')}]`;
}

function text(value: string): string {
  return JSON.stringify(value).replaceAll('\u2028', '\\u2028').replaceAll('\u2029', '\\u2029');
}

export abstract class ExpressionCompiler {
  readonly sites: SourceSite[] = [];
  protected scope: FunctionScope;
  protected readonly level: number;
  readonly #name: string;
  readonly #firstSite: number;
  readonly #parenthesesBefore: ReadonlyMap<number, number>;
  #depth = 0;
  #names = 0;

  constructor(
    { name, firstSite, level }: CompilerOptions,
    parenthesesBefore: ReadonlyMap<number, number>,
    scope: FunctionScope,
  ) {
    this.level = level;
    this.#name = name;
    this.#firstSite = firstSite;
    this.#parenthesesBefore = parenthesesBefore;
    this.scope = scope;
  }

  /** Compiles a function. */
  protected abstract functionCode(node: FunctionDeclaration): string;

  protected nextName(): string {
    return `$${this.#names++}`;
  }

  #temporary(): string {
    const name = this.nextName();
    this.scope.temporaries.push(name);
    this.scope.words++;
    return name;
  }

  /** Records the source position and operand names of an operation, and returns its site number. */
  protected site(node: { readonly loc?: Expression['loc'] }, ...operands: Expression[]): number {
    const line = node.loc?.end.line ?? 1;
    this.sites.push({ line, names: operands.map((operand) => this.#describe(operand)) });
    return this.#firstSite + this.sites.length - 1;
  }

  /** Returns the name by which error messages refer to the value of this expression. */
  #describe(node: Expression): string | undefined {
    if (node.type === 'Identifier') {
      const variable = this.scope.find(node.name);
      if (variable === undefined) return `global '${node.name}'`;
      return `${variable.owner === this.scope ? 'local' : 'upvalue'} '${node.name}'`;
    }
    if (node.type === 'MemberExpression')
      return `${node.indexer === ':' ? 'method' : 'field'} '${node.identifier.name}'`;
    if (node.type !== 'IndexExpression') return undefined;
    return `field '${node.index.type === 'StringLiteral' ? node.index.value : '?'}'`;
  }

  protected deeper<Result>(node: { readonly loc?: Expression['loc'] }, compile: () => Result): Result {
    if (this.#depth >= MAX_DEPTH)
      throw new LuaSyntaxError(
        `${this.#name}:${node.loc?.start.line ?? 1}: chunk has too many syntax levels`,
      );
    this.#depth++;
    this.scope.size++;
    const result = compile();
    this.#depth--;
    return result;
  }

  #nested(node: Expression, compile: () => string): string {
    const { scope } = this;
    scope.nesting++;
    const code = this.deeper(node, compile);
    scope.nesting--;
    return code;
  }

  /** Returns code that evaluates the operands in their order, and then what `build` makes of them. */
  #operation(operands: readonly string[], build: (operands: readonly string[]) => string): string {
    const { scope } = this;
    const maxNesting = operands.length > MAX_OPERANDS_IN_FRAME ? 2 : MAX_NESTING_IN_FRAME;
    if (scope.nesting <= maxNesting || !operands.some((code) => code.includes('('))) return build(operands);
    let assignments = '';
    const names = operands.map((code) => {
      if (CONSTANT.test(code)) return code;
      const name = scope.scratch();
      assignments += `${name}=${code},`;
      return name;
    });
    return `(${assignments}${build(names)})`;
  }

  /** Returns code that calls a helper or a method of the machine. */
  #invoke(helper: string, ...operands: readonly (string | number)[]): string {
    return this.#operation(operands.map(String), (codes) => `${helper}(${codes.join(',')})`);
  }

  /**
   * Returns whether the expression can yield several values, which it cannot in parentheses. `isFirst` means that it is the first
   * argument of a call, so one preceding parenthesis belongs to the call.
   */
  protected isOpen(node: Expression | undefined, isFirst = false): node is Expression {
    if (node === undefined || !(isCall(node) || node.type === 'VarargLiteral')) return false;
    const { range } = node as Expression & { readonly range: readonly [number, number] };
    return (this.#parenthesesBefore.get(range[0]) ?? 0) <= (isFirst ? 1 : 0);
  }

  /** Compiles an expression to code that yields exactly one value. */
  protected value(node: Expression): string {
    return this.#nested(node, () => this.#value(node));
  }

  #isLongChain(node: Expression): boolean {
    return followsRedis7(this.level) && collectChain(node, LONG_CHAIN).length === LONG_CHAIN;
  }

  #chain(node: Expression): string {
    const chain = collectChain(node, Number.POSITIVE_INFINITY).reverse();
    const { scope } = this;
    const result = scope.scratch();
    const { scratchInUse } = scope;
    const codes = [this.value(chain[0]!.left)];
    let mostInUse = scope.scratchInUse;
    for (const link of chain) {
      scope.scratchInUse = scratchInUse;
      if (link.type === 'BinaryExpression') codes.push(this.#binary(link, result));
      else
        codes.push(`${link.operator === 'and' ? '!' : ''}T(${result})?${result}:${this.value(link.right)}`);
      mostInUse = Math.max(mostInUse, scope.scratchInUse);
    }
    // The links share their scratch variables, but operands around the chain must not get them.
    scope.scratchInUse = mostInUse;
    return `(${codes.map((code) => `${result}=${code}`).join(',')})`;
  }

  #value(node: Expression): string {
    const { scope } = this;
    if (this.#isLongChain(node)) return this.#chain(node);
    switch (node.type) {
      case 'NilLiteral':
        return 'undefined';
      case 'BooleanLiteral':
        return String(node.value);
      case 'NumericLiteral':
        return Number.isFinite(node.value) ? String(node.value) : 'Infinity';
      case 'StringLiteral':
        return text(node.value);
      case 'VarargLiteral':
        return `${this.#varargs(node)}[0]`;
      case 'Identifier':
        return this.#variable(node);
      case 'FunctionDeclaration':
        scope.price += 4;
        return this.functionCode(node);
      case 'TableConstructorExpression':
        return this.#table(node);
      case 'UnaryExpression':
        return this.#unary(node);
      case 'BinaryExpression':
        return this.#binary(node, this.value(node.left));
      case 'LogicalExpression': {
        const left = this.#temporary();
        const test = `${left}=${this.value(node.left)},T(${left})`;
        const right = this.value(node.right);
        return node.operator === 'and' ? `(${test}?${right}:${left})` : `(${test}?${left}:${right})`;
      }
      case 'MemberExpression':
        scope.price += 2;
        return this.#invoke(
          'm.index',
          this.value(node.base),
          text(node.identifier.name),
          this.site(node, node.base),
        );
      case 'IndexExpression':
        scope.price += 2;
        return this.#invoke(
          'm.index',
          this.value(node.base),
          this.value(node.index),
          this.site(node, node.base),
        );
      default:
        return this.#invoke('F', this.call(node));
    }
  }

  #varargs(node: Expression): string {
    if (this.scope.isVariadic) return 'v';
    throw new LuaSyntaxError(
      `${this.#name}:${node.loc?.start.line ?? 1}: cannot use '...' outside a vararg function near '...'`,
    );
  }

  #variable(node: Identifier): string {
    const variable = this.scope.find(node.name);
    if (variable !== undefined) return variable.id;
    this.scope.price += 1;
    return `m.global(${text(node.name)},${this.site(node)})`;
  }

  /** Compiles a call or `...` to code that yields all of its values. */
  protected several(node: Expression): string {
    return node.type === 'VarargLiteral' ? this.#varargs(node) : this.call(node as Call);
  }

  /** Code for an array with the values of a list. */
  protected list(nodes: readonly Expression[]): string {
    const isOpen = this.isOpen(nodes.at(-1));
    return toArray(this.#members(nodes, isOpen), isOpen);
  }

  /** Compiles the members of a list. If `isOpen` is set, the last member yields all of its values. */
  #members(nodes: readonly Expression[], isOpen: boolean): string[] {
    return nodes.map((node, i) => (isOpen && i === nodes.length - 1 ? this.several(node) : this.value(node)));
  }

  /** Code for a condition: a boolean of JavaScript. */
  protected condition(node: Expression): string {
    return this.#nested(node, () => {
      if (node.type === 'LogicalExpression' && !this.#isLongChain(node)) {
        const operator = node.operator === 'and' ? '&&' : '||';
        return `(${this.condition(node.left)}${operator}${this.condition(node.right)})`;
      }
      const isBoolean =
        (node.type === 'UnaryExpression' && node.operator === 'not') ||
        (node.type === 'BinaryExpression' && /^[=~<>]/.test(node.operator));
      return isBoolean ? this.value(node) : this.#invoke('T', this.value(node));
    });
  }

  #unary(node: UnaryExpression): string {
    this.scope.price += 1;
    const { operator, argument } = node;
    if (operator === 'not') return `!${this.condition(argument)}`;
    if (operator === '-' && argument.type === 'NumericLiteral') return `(-${this.value(argument)})`;
    const method = operator === '#' ? 'length' : 'negate';
    return this.#invoke(`m.${method}`, this.value(argument), this.site(node, argument));
  }

  #binary(node: BinaryExpression, left: string): string {
    const { operator } = node;
    // Concatenation costs more than arithmetic: strings are only joined when they are read, which leaves more garbage.
    this.scope.price += operator === '..' ? 10 : 1;
    const right = this.value(node.right);
    if (operator === '==' || operator === '~=') {
      const negation = operator === '==' ? '' : '!';
      if (isLongString(node.left) || isLongString(node.right))
        return negation + this.#invoke('m.rawEquals', left, right);
      if (!isPrimitive(node.left) && !isPrimitive(node.right))
        return negation + this.#invoke('m.equals', left, right);
      return negation + this.#operation([left, right], ([a, b]) => `(${a}===${b})`);
    }
    const comparison = COMPARISONS[operator];
    if (comparison !== undefined) return this.#invoke(`m.${comparison}`, left, right, this.site(node));
    return this.#invoke(`m.${ARITHMETIC[operator]}`, left, right, this.site(node, node.left, node.right));
  }

  /** Code for a table. Values are put into it in the order in which they are written. */
  #table({ fields }: TableConstructorExpression): string {
    this.scope.price += 30 + 3 * fields.length;
    const last = fields.at(-1);
    const open = last?.type === 'TableValue' && this.isOpen(last.value) ? last.value : undefined;
    const listed: string[] = [];
    const steps: string[] = [];
    const setters: string[] = [];
    const hasKeys = fields.some(({ type }) => type !== 'TableValue');
    const isMixed = hasKeys && fields.some(({ type }) => type === 'TableValue');
    // A scratch variable avoids a chain of calls, which V8's compiler would nest as deeply as the table is long.
    const table = hasKeys ? this.scope.scratch() : '';
    const evaluateNow = (code: string): string => {
      const name = followsRedis7(this.level) ? this.scope.scratch() : this.#temporary();
      steps.push(`${name}=${code}`);
      return name;
    };
    for (const field of open === undefined ? fields : fields.slice(0, -1)) {
      // Level 1 evaluates the keys of a mixed table after all its values.
      const earlyKey =
        isMixed && followsRedis7(this.level) && field.type === 'TableKey'
          ? evaluateNow(this.value(field.key))
          : undefined;
      const value = isMixed ? evaluateNow(this.value(field.value)) : this.value(field.value);
      if (field.type === 'TableValue') {
        listed.push(value);
        continue;
      }
      setters.push(
        field.type === 'TableKeyString'
          ? this.#invoke(`${table}.with`, text(field.key.name), value)
          : this.#operation(
              [earlyKey ?? this.value(field.key), value],
              (codes) => `${table}.withKey(m,${codes.join(',')})`,
            ),
      );
    }
    const keyed = setters.length;
    const made =
      open === undefined
        ? this.#operation(listed, (codes) => `new L([${codes.join(',')}],${keyed})`)
        : this.#operation(
            [...listed, this.several(open)],
            (codes) => `m.tableOf([${codes.slice(0, -1).join(',')}],${codes.at(-1)},${keyed})`,
          );
    return `(${[...steps, hasKeys ? `${table}=${made}` : made, ...setters].join(',')})`;
  }

  /** Code for a call, with all that it returns. */
  protected call(node: Call, isTail = false): string {
    return this.#nested(node, () => {
      this.scope.price += 3;
      const args = getArguments(node);
      let callee: string;
      let receiver: readonly string[] = [];
      if (node.base.type === 'MemberExpression' && node.base.indexer === ':') {
        const { base, identifier } = node.base;
        const name = this.#temporary();
        receiver = [name];
        this.scope.price += 2;
        callee = `(${name}=${this.value(base)},m.index(${name},${text(identifier.name)},${this.site(node.base, base)}))`;
      } else callee = this.value(node.base);
      const site = this.site(node.base, node.base);
      callee = this.#invoke('m.callee', callee, site);
      const isOpen = this.isOpen(args.at(-1), node.type === 'CallExpression' && args.length === 1);
      const codes = this.#members(args, isOpen);
      // A library function converts each argument.
      this.scope.size += 4 * codes.length;
      if (isOpen || isTail)
        return this.#operation(
          [callee, ...receiver, ...codes],
          ([called, ...rest]) =>
            `m.${isTail ? 'tailCall' : 'spread'}(${called},${site},${toArray(rest, isOpen)})`,
        );
      // Calls in the arguments overwrite the current site, so restore that of this call after them.
      if (codes.some((code) => code.includes('m.callee(')))
        codes.push(this.#invoke('m.at', site, codes.pop()!));
      this.scope.words = Math.max(this.scope.words, 24 + 2 * codes.length);
      return this.#operation(
        [callee, ...receiver, ...codes],
        ([called, ...rest]) => `${called}(${rest.join(',')})`,
      );
    });
  }
}
