/**
 * Writes random scripts for the compiler: nested statements, closures, varargs, multiple results and metamethods. Each script logs
 * what it evaluates, so its reply shows the order of evaluation as well as the values.
 */
type Pick = (bound: number) => number;

const PRELUDE = `local log={}
local function show(x) local t=type(x) if t=="table" or t=="function" then return t end return x~=x and "nan" or x==0 and "0" or tostring(x) end
local function see(...) if #log<300 then log[#log+1]=select("#",...)..":"..show((...)) end return ... end
local function num(x) return type(x)=="number" and x==x and x<1e9 and x>-1e9 and x or 7 end
local function count(...) return select("#",...) end
local mt={}
for _,e in ipairs{"add","sub","mul","unm","concat","call"} do mt["__"..e]=function() see(e) return #log end end
mt.__index=function(_,k) see("index") return k end
mt.__lt=function() see("lt") return #log%2==0 end
mt.__eq=function() see("eq") return #log%3==0 end
local o,p=setmetatable({},mt),setmetatable({},mt)
local t={1,2,3,x=4}
function t:m(...) return see(...) end
local a,b,c=1,2,3
`;

class Generator {
  readonly #pick: Pick;
  #locals = ['a', 'b', 'c'];
  #names = 0;
  #isInLoop = false;

  constructor(pick: Pick) {
    this.#pick = pick;
  }

  #one(from: readonly string[]): string {
    return from[this.#pick(from.length)]!;
  }

  #several(most: number, make: () => string): string[] {
    return Array.from({ length: this.#pick(most + 1) }, make);
  }

  #list(depth: number, most = 3): string {
    return this.#several(most, () => this.#value(depth)).join(',');
  }

  #number(depth: number): string {
    if (depth <= 0) return this.#one(['1', '2', '5', '0.5', '"3"', `num(${this.#one(this.#locals)})`]);
    const inner = () => this.#number(depth - 1);
    const leaf = () => this.#number(0);
    const operator = this.#one(['+', '-', '*']);
    if (this.#pick(30) === 0)
      return `(${[inner(), ...this.#several(30, () => `see(${leaf()})`)].join(this.#one([' + ', ' - ', ' and ', ' or ']))})`;
    if (this.#pick(2) === 0) return this.#otherNumber(depth, operator);
    return this.#pick(2) === 0
      ? `(${inner()}${operator} see(${leaf()}))`
      : `(see(${leaf()})${operator} ${inner()})`;
  }

  #otherNumber(depth: number, operator: string): string {
    switch (this.#pick(7)) {
      case 0:
        return `num(${this.#value(depth - 1)})`;
      case 1:
        return `count(${this.#list(depth >> 1, 9)})`;
      case 2:
        return `(o${operator} ${this.#number(depth - 1)})`;
      case 3:
        return `(- ${this.#number(depth - 1)})`;
      case 4:
        return `#(${this.#number(depth - 1)} .. "")`;
      case 5:
        return `num(o[${this.#number(depth - 1)}])`;
      default:
        return `(${this.#number(depth >> 1)}${operator} ${this.#number(depth >> 1)})`;
    }
  }

  #value(depth: number): string {
    if (depth <= 0)
      return this.#one([...this.#locals, 'nil', 'true', 'false', '"s"', '4', '...', '(...)', 't.x']);
    const inner = () => this.#value(depth - 1);
    const half = () => this.#value(depth >> 1);
    switch (this.#pick(14)) {
      case 0:
        return `see(${this.#list(depth >> 1)})`;
      case 1:
        return `(see(${inner()},1))`;
      case 2:
        return `t:m(${this.#list(depth >> 1)})`;
      case 3:
        return `(${half()} ${this.#one(['and', 'or', '==', '~='])} ${inner()})`;
      case 4:
        return `not ${inner()}`;
      case 5:
        return `unpack({${this.#list(depth >> 1)}},1,${this.#pick(4)})`;
      case 6:
        return `({k=${half()},[${this.#one(['"k2"', 'see(9)'])}]=${inner()}}).k`;
      case 7:
        return `({${half()},k=${half()},[see("j")]=see(7),see(8),${half()}})[${this.#one(['1', '3', '"k"'])}]`;
      case 8:
        return `(function(...) ${this.#functionBody(depth >> 1)} end)(${this.#list(depth >> 2)})`;
      case 9:
        return `(num(${half()})${this.#one(['<', '<=', '>', '>='])}num(${half()}))`;
      case 10:
        return `(o${this.#one(['<', '>=', '==', '~=', '..'])}p)`;
      case 11:
        return `pcall(${this.#one(['see', 'error', 'o', 'count'])},"e",0,${half()})`;
      default:
        return this.#number(depth);
    }
  }

  /** A function assigns only to its own variables: Lua reads a local operand after the calls beside it, which no manual promises. */
  #functionBody(depth: number): string {
    const [locals, isInLoop] = [this.#locals, this.#isInLoop];
    const own = this.#newName();
    this.#locals = [own];
    this.#isInLoop = false;
    const body = `local ${own}=${this.#one(locals)} ${this.block(Math.min(depth, 1))} return ${this.#list(depth)}`;
    [this.#locals, this.#isInLoop] = [locals, isInLoop];
    return body;
  }

  #newName(): string {
    return `v${this.#names++}`;
  }

  block(depth: number, declared: readonly string[] = [], isLoop = this.#isInLoop): string {
    const [locals, isInLoop] = [this.#locals, this.#isInLoop];
    this.#locals = [...locals, ...declared];
    this.#isInLoop = isLoop;
    const statements = [this.#statement(depth), ...this.#several(depth, () => this.#statement(depth))];
    [this.#locals, this.#isInLoop] = [locals, isInLoop];
    return statements.join(';\n');
  }

  #statement(depth: number): string {
    const size = depth === 0 ? this.#pick(2) : this.#pick(10);
    const value = () => this.#value(size);
    const name = this.#newName();
    const inner = (...declared: string[]) => this.block(depth - 1, declared, true);
    switch (this.#pick(depth === 0 ? 5 : 12)) {
      case 0: {
        const statement = `local ${name},${name}b=${value()},${value()}`;
        this.#locals = [...this.#locals, name, `${name}b`];
        return statement;
      }
      case 1:
        return `${this.#one(this.#locals)},t[see(${1 + this.#pick(3)})],t.y=${value()},${value()}`;
      case 2:
        return `${this.#one(this.#locals)}=${value()}`;
      case 3:
        return `if ${value()} then ${this.#isInLoop ? 'break' : 'see("no loop")'} end`;
      case 4:
        return `see(${value()})`;
      case 5: {
        const clause = () => `${value()} then ${this.block(depth - 1)}`;
        return `if ${[clause(), ...this.#several(2, clause)].join(' elseif ')} else ${this.block(depth - 1)} end`;
      }
      case 6:
        return `for ${name}=${this.#one(['1,2', '3,1,-2', 'see(1),see("2")', '1,0'])} do ${inner(name)} end`;
      case 7:
        return `for ${name},${name}b in ipairs({1,${value()}}) do ${inner(name, `${name}b`)} end`;
      case 8:
        return `local ${name}=0 while ${name}<2 and (${value()} or true) do ${name}=${name}+1 ${inner()} end`;
      case 9:
        return `local ${name}=0 repeat ${name}=${name}+1 local last=${name}>1 ${inner()} until last`;
      case 10:
        return `local ${name}={} for i=1,2 do local x=${value()} ${name}[i]=function() return x,i end end see(${name}[1]()) see(select(2,${name}[2]()))`;
      default:
        return `do ${this.block(depth - 1)} end`;
    }
  }
}

export function randomStatements(pick: Pick): string {
  const body = new Generator(pick).block(3);
  return `${PRELUDE}local function run(...)\n${body}\nend run(6,nil,"z") see(a) see(b) see(c) see(t.y) return log`;
}
