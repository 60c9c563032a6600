/** Writes random scripts that end: expressions, strings, patterns, number formats, tables and the libraries for data. */
type Pick = (bound: number) => number;

// 0 is left out: Lua merges equal constants, so -0 may become 0.
const NUMBERS = [
  '1',
  '-1',
  '2',
  '3.5',
  '-0.1',
  '10',
  '255',
  '1e15',
  '123456789012',
  '2^53',
  '1/3',
  '1e-7',
  '"7"',
  '"0x1F"',
  '" 5 "',
];
const STRINGS = [
  '""',
  '"a"',
  '"abc"',
  '"Hello World"',
  '"x=1,y=22"',
  '"%d.%s"',
  '"a.b-c"',
  '"\\0\\255"',
  '"10"',
  '("ab"):rep(5)',
  '"  trim "',
];
const PATTERNS = [
  '.',
  '%a+',
  '(%w+)=(%w+)',
  '^%s*(.-)%s*$',
  '[^,]*',
  '%d',
  'b?',
  '(a)(b)',
  '%f[%w]%w',
  '[a-c]+',
  '.-l',
  '()',
  '%W',
  'o.*$',
  '[%]%-]',
  '%u%l*',
];
const FORMATS = [
  '%d',
  '%5d',
  '%-5d|',
  '%05d',
  '%x',
  '%o',
  '%.3f',
  '%10.2f',
  '%e',
  '%g',
  '%.10g',
  '%+d',
  '%s',
  '%10s',
  '%.2s',
  '%q',
  '%i',
  '%#x',
  '%G',
  '%.0f',
  '%.17g',
];
const ARITHMETIC = ['+', '-', '*', '/', '%'];
const COMPARISONS = ['==', '~=', '<', '<=', '>', '>='];

function one(pick: Pick, from: readonly string[]): string {
  return from[pick(from.length)]!;
}

function number(pick: Pick, depth: number): string {
  if (depth === 0) return one(pick, NUMBERS);
  const inner = () => number(pick, depth - 1);
  switch (pick(12)) {
    case 0:
      return `#(${text(pick, depth - 1)})`;
    case 1:
      return `math.floor(${inner()})`;
    case 2:
      return `math.max(${inner()},${inner()})`;
    case 3:
      return `bit.${one(pick, ['band', 'bor', 'bxor', 'lshift', 'rshift'])}(${pick(1000)},${pick(40)})`;
    case 4:
      return `math.${one(pick, ['sin', 'cos', 'exp', 'atan', 'sqrt', 'ceil', 'abs'])}(${inner()})`;
    case 5:
      return `(${inner()})^${pick(4)}`;
    default:
      return `(${inner()}${one(pick, ARITHMETIC)}${inner()})`;
  }
}

function text(pick: Pick, depth: number): string {
  if (depth === 0) return one(pick, STRINGS);
  const inner = () => text(pick, depth - 1);
  const pattern = () => JSON.stringify(one(pick, PATTERNS));
  switch (pick(11)) {
    case 0:
      return `(${inner()}..${number(pick, depth - 1)})`;
    case 1:
      return `(${inner()}):sub(${pick(8) - 4},${pick(8) - 4})`;
    case 2:
      return `(${inner()}):gsub(${pattern()},"<%0>")`;
    case 3:
      return `(${inner()}):gsub(${pattern()},${one(pick, ['string.upper', '{a="1",b=false}', 'function(x) return #x end'])},${pick(4)})`;
    case 4:
      return `tostring((${inner()}):find(${pattern()},${pick(5)}))`;
    case 5:
      return `tostring((${inner()}):match(${pattern()}))`;
    case 6:
      return `string.format(${JSON.stringify(one(pick, FORMATS))},${number(pick, depth - 1)})`;
    case 7:
      return `(${inner()}):${one(pick, ['upper', 'lower', 'reverse'])}()`;
    case 8:
      return `cjson.encode({${inner()},${number(pick, 0)},{a=${inner()}}})`;
    case 9:
      return `table.concat({${inner()},${number(pick, 0)},${inner()}},",")`;
    default:
      return `tostring(${number(pick, depth - 1)})`;
  }
}

function value(pick: Pick, depth: number): string {
  switch (pick(7)) {
    case 0:
      return `${number(pick, depth)}${one(pick, COMPARISONS)}${number(pick, depth)}`;
    case 1:
      return `${text(pick, depth)}${one(pick, COMPARISONS)}${text(pick, depth)}`;
    case 2:
      return `cjson.decode(cjson.encode({${text(pick, depth)},${number(pick, 0)}}))`;
    case 3:
      return `{cmsgpack.unpack(cmsgpack.pack(${text(pick, depth)},${number(pick, depth)}))}`;
    case 4:
      return `{struct.unpack(">i4s",struct.pack(">i4s",${pick(99999)},${one(pick, STRINGS)}))}`;
    case 5:
      return `tostring(${number(pick, depth)})`;
    default:
      return text(pick, depth);
  }
}

/** Fills a table with holes, whose length follows from how it has grown, and sorts a part of it. */
function tableProgram(pick: Pick): string {
  const added = Array.from({ length: 3 + pick(8) }, () => `t[${1 + pick(12)}]=${pick(50)}`);
  const removed = Array.from({ length: pick(5) }, () => 1 + pick(12));
  // In Redis the slot of a removed key may be reused for the next one, depending on hashes.
  const steps = [...added, ...removed.map((key) => `if t[${key}] then t[${key}]=nil end`)];
  const start = one(pick, ['{}', '{1,2,3}', '{1,nil,3}', '{nil,nil,3}', '{1,2,3,4,5,n=1}']);
  return `local t=${start} ${steps.join(' ')} return {#t,table.maxn(t),#{unpack(t,1,6)}}`;
}

export function randomProgram(pick: Pick): string {
  if (pick(5) === 0) return tableProgram(pick);
  // A failure must have the same message.
  return `local a,b=${value(pick, 2)} return {a,b or "none",${value(pick, 1)}}`;
}
