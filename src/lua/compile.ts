/**
 * Compiles Lua 5.1 to JavaScript.
 *
 * The code reaches nothing but what it is given: the machine, a few helpers (`expressions.ts`), and its own variables, whose names
 * are numbered here. Of a script's text only strings, as literals, and numbers get into it. Every access to a table goes through
 * the machine.
 *
 * Each function and each loop iteration begins by charging its price in steps: the cost of running all of its code once.
 */

import { compileFunction } from 'node:vm';
import type {
  AssignmentStatement,
  Expression,
  ForGenericStatement,
  ForNumericStatement,
  FunctionDeclaration,
  Identifier,
  IfStatement,
  Statement,
  Chunk as SyntaxTree,
} from 'luaparse';
import { followsRedis7 } from '../base/legacy/entry-rules.js';
import type { Chunk } from './call-stack.js';
import { type CompilerOptions, ExpressionCompiler, isCall } from './expressions.js';
import type { Machine } from './machine.js';
import { type Parsed, parse } from './parse.js';
import { FunctionScope } from './scope.js';
import { LuaTable } from './table.js';
import { all, first, isTruthy, type LuaFunction, NOTHING } from './values.js';

class Compiler extends ExpressionCompiler {
  constructor(options: CompilerOptions, parenthesesBefore: ReadonlyMap<number, number>) {
    super(options, parenthesesBefore, new FunctionScope(undefined, true));
  }

  main({ body }: SyntaxTree): string {
    return this.#compileFunctionBody(this.scope, [], '', body);
  }

  protected functionCode(node: FunctionDeclaration): string {
    const isVariadic = node.parameters.at(-1)?.type === 'VarargLiteral';
    const outer = this.scope;
    const scope = new FunctionScope(outer, isVariadic);
    const names = node.parameters.flatMap((one) => (one.type === 'Identifier' ? [one.name] : []));
    const isMethod = node.identifier?.type === 'MemberExpression' && node.identifier.indexer === ':';
    this.scope = scope;
    const code = this.#compileFunctionBody(scope, isMethod ? ['self', ...names] : names, '', node.body);
    this.scope = outer;
    return code;
  }

  #compileFunctionBody(
    scope: FunctionScope,
    parameters: readonly string[],
    start: string,
    body: Statement[],
  ): string {
    scope.open();
    const names = parameters.map((name) => scope.declare(name, this.nextName()));
    if (scope.isVariadic) names.push('...v');
    const code = this.#statements(body);
    scope.close();
    const { words, price } = scope;
    // V8 allocates the frame before the code can check anything.
    if (scope.words > MAX_FRAME_WORDS) return `(function(){${steps(price + 3, 0)}m.overflow();})`;
    const leaving = `m.leave(${words},`;
    const declared = scope.declarations();
    const guard = `${steps(price + 3, scope.size + scope.slotCount / 4)}if((m.words-=${words})<0)m.overflow();m.level++;`;
    return `(function(${names.join(',')}){${guard}${declared}${start}${code.replaceAll(LEAVING, leaving)}return ${leaving}N);})`;
  }

  /** Compiles a block that has its own variable scope. */
  #block(body: readonly Statement[]): string {
    this.scope.open();
    const code = this.#statements(body);
    this.scope.close();
    return code;
  }

  #statements(body: readonly Statement[]): string {
    const { scope } = this;
    const { scratchInUse } = scope;
    let code = '';
    for (const statement of body) {
      code += this.deeper(statement, () => this.#statement(statement));
      scope.scratchInUse = scratchInUse;
    }
    return code;
  }

  /** Compiles a loop body, which charges its own price on each iteration. */
  #round(compile: () => string): string {
    const { scope } = this;
    const { price, size } = scope;
    scope.price = 0;
    scope.size = 0;
    const code = compile();
    const guard = steps(scope.price + 1, scope.size);
    scope.price = price;
    scope.size = size;
    return guard + code;
  }

  #statement(node: Statement): string {
    switch (node.type) {
      case 'LocalStatement':
        return this.#local(node.variables, node.init);
      case 'AssignmentStatement':
        return this.#assignment(node);
      case 'CallStatement':
        return `${this.several(node.expression)};`;
      case 'ReturnStatement':
        return `return ${LEAVING}${this.#returned(node.arguments)});`;
      case 'IfStatement':
        return this.#if(node);
      case 'DoStatement':
        return `{${this.#block(node.body)}}`;
      case 'WhileStatement':
        return `while(true){${this.#round(() => `if(!${this.condition(node.condition)})break;${this.#block(node.body)}`)}}`;
      case 'RepeatStatement':
        return `while(true){${this.#round(() => {
          this.scope.open();
          const code = `${this.#statements(node.body)}if(${this.condition(node.condition)})break;`;
          this.scope.close();
          return code;
        })}}`;
      case 'ForNumericStatement':
        return this.#forNumbers(node);
      case 'ForGenericStatement':
        return this.#forEach(node);
      case 'FunctionDeclaration':
        return this.#declaration(node);
      case 'BreakStatement':
        return 'break;';
      default:
        throw new Error(`Lua 5.1 has no ${node.type}`);
    }
  }

  #returned(nodes: readonly Expression[]): string {
    const [only] = nodes;
    if (only === undefined) return 'N';
    if (nodes.length > 1) return this.list(nodes);
    if (!this.isOpen(only)) return this.value(only);
    return followsRedis7(this.level) && isCall(only) ? this.call(only, true) : this.several(only);
  }

  /** Returns code that evaluates `nodes` into scratch variables, and one value expression for each target. */
  #spreadOver(
    targets: number,
    nodes: readonly Expression[],
  ): { readonly code: string; readonly values: string[] } {
    const values: string[] = [];
    let code = '';
    for (const [index, node] of nodes.entries()) {
      const name = this.scope.scratch();
      const isLast = index === nodes.length - 1;
      if (isLast && targets > nodes.length && this.isOpen(node)) {
        code += `${name}=A(${this.several(node)});`;
        for (let i = 0; i < targets - index; i++) values.push(`${name}[${i}]`);
      } else {
        code += `${name}=${this.value(node)};`;
        values.push(name);
      }
    }
    while (values.length < targets) values.push('undefined');
    return { code, values };
  }

  #local(variables: readonly Identifier[], init: readonly Expression[]): string {
    const { scope } = this;
    if (variables.length === 1 && init.length <= 1) {
      const value = init[0] === undefined ? 'undefined' : this.value(init[0]);
      return `let ${scope.declare(variables[0]!.name, this.nextName())}=${value};`;
    }
    const { code, values } = this.#spreadOver(variables.length, init);
    const declared = variables.map(({ name }, i) => `${scope.declare(name, this.nextName())}=${values[i]}`);
    return `${code}let ${declared.join(',')};`;
  }

  /** Returns code that assigns `value`, which is already compiled, to the target. */
  #assign(
    target: AssignmentStatement['variables'][number],
    value: string,
    names?: readonly string[],
  ): string {
    if (target.type === 'Identifier') {
      const variable = this.scope.find(target.name);
      if (variable !== undefined) return `${variable.id}=${value};`;
      return `m.setIndex(m.globals,${JSON.stringify(target.name)},${value},${this.site(target)});`;
    }
    this.scope.price += 4;
    const [base, key] = names ?? this.#compileTargetParts(target);
    return `m.setIndex(${base},${key},${value},${this.site(target, target.base)});`;
  }

  #compileTargetParts(
    target: Exclude<AssignmentStatement['variables'][number], Identifier>,
  ): [string, string] {
    const key =
      target.type === 'IndexExpression' ? this.value(target.index) : JSON.stringify(target.identifier.name);
    return [this.value(target.base), key];
  }

  #assignment({ variables, init }: AssignmentStatement): string {
    if (variables.length === 1 && init.length === 1) {
      const target = variables[0]!;
      if (target.type === 'Identifier') return this.#assign(target, this.value(init[0]!));
      // The target is compiled first, in evaluation order, so that calls on both sides run as written.
      const parts = this.#compileTargetParts(target);
      return this.#assign(target, this.value(init[0]!), parts);
    }
    let before = '';
    const parts = variables.map((target) => {
      this.scope.size++;
      if (target.type === 'Identifier') return undefined;
      const names = [this.scope.scratch(), this.scope.scratch()];
      const [base, key] = this.#compileTargetParts(target);
      before += `${names[0]}=${base},${names[1]}=${key};`;
      return names;
    });
    const { code, values } = this.#spreadOver(variables.length, init);
    const assigned = variables.map((target, i) => this.#assign(target, values[i]!, parts[i]));
    return `{${before}${code}${assigned.reverse().join('')}}`;
  }

  #if({ clauses }: IfStatement): string {
    // A labeled block avoids an `else if` chain, which V8's parser would nest as deeply as it is long.
    const label = this.nextName();
    const { scratchInUse } = this.scope;
    let code = '';
    for (const clause of clauses) {
      const test = clause.type === 'ElseClause' ? '' : `if(${this.condition(clause.condition)})`;
      this.scope.scratchInUse = scratchInUse;
      code += `${test}{${this.#block(clause.body)}break ${label};}`;
    }
    return `${label}:{${code}}`;
  }

  #declaration(node: FunctionDeclaration): string {
    const { identifier, isLocal } = node;
    if (identifier?.type === 'Identifier' && isLocal) {
      const id = this.scope.declare(identifier.name, this.nextName());
      return `let ${id};${id}=${this.value(node)};`;
    }
    return identifier === null ? '' : this.#assign(identifier, this.value(node));
  }

  #forNumbers(node: ForNumericStatement): string {
    const [at, to, by] = [this.scope.scratch(), this.scope.scratch(), this.scope.scratch()];
    const bound = (value: Expression, role: string): string =>
      `m.bound(${this.value(value)},'${role}',${this.site(value)})`;
    const start = bound(node.start, 'initial value');
    const limit = bound(node.end, 'limit');
    const step = node.step === null ? '1' : bound(node.step, 'step');
    const test = node.step === null ? `${at}<=${to}` : `(${by}>0?${at}<=${to}:${at}>=${to})`;
    const body = this.#round(() => {
      this.scope.open();
      const variable = this.scope.declare(node.variable.name, this.nextName());
      const code = `let ${variable}=${at};${this.#block(node.body)}`;
      this.scope.close();
      return code;
    });
    return `for(${at}=${start},${to}=${limit},${by}=${step};${test};${at}+=${by}){${body}}`;
  }

  #forEach(node: ForGenericStatement): string {
    const { code, values } = this.#spreadOver(3, node.iterators);
    const [iterate, state, control, result] = [1, 2, 3, 4].map(() => this.scope.scratch());
    const site = this.site(node);
    const body = this.#round(() => {
      this.scope.price += 6;
      this.scope.open();
      const declared = node.variables.map(
        ({ name }, i) => `${this.scope.declare(name, this.nextName())}=${result}[${i}]`,
      );
      const inner = this.#block(node.body);
      this.scope.close();
      const next = `${result}=A(m.callee(${iterate},${site})(${state},${control}));`;
      return `${next}if(${result}[0]===undefined)break;${control}=${result}[0];let ${declared.join(',')};${inner}`;
    });
    return `${code}${iterate}=${values[0]};${state}=${values[1]};${control}=${values[2]};while(true){${body}}`;
  }
}

/** A placeholder for the start of a return, replaced once the function's stack words are known. No literal contains it. */
const LEAVING = '\0(';

/** A function that needs more of the stack cannot be called at all. */
const MAX_FRAME_WORDS = 50_000;

/** Returns code that pays for a function or a loop iteration, and meters its size if the price is far below that. */
function steps(price: number, size: number): string {
  const work = size > 4 * price + 32 ? `m.work(${Math.ceil(size / 2)});` : '';
  return `if((m.steps-=${price})<0)m.check();${work}`;
}

type Instantiate = (
  m: Machine,
  F: typeof first,
  A: typeof all,
  T: typeof isTruthy,
  L: typeof LuaTable,
  N: typeof NOTHING,
) => LuaFunction;

export interface CompiledChunk {
  readonly chunk: Chunk;
  readonly main: LuaFunction;
}

/** Throws `LuaSyntaxError`. The tree is large, so callers do not keep it. */
export function compile(
  source: string,
  machine: Machine,
  options: CompilerOptions,
): CompiledChunk & Pick<Parsed, 'tree'> {
  const { name, level } = options;
  const { tree, parenthesesBefore } = parse(source, name, level);
  const compiler = new Compiler(options, parenthesesBefore);
  const code = `'use strict';return ${compiler.main(tree)}`;
  const instantiate = compileFunction(code, ['m', 'F', 'A', 'T', 'L', 'N']) as Instantiate;
  const main = instantiate(machine, first, all, isTruthy, LuaTable, NOTHING);
  return { chunk: { name, sites: compiler.sites }, main, tree };
}
